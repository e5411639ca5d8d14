/** What a replica can tell about the minimum level before its member runs. */
import {
  isAtMost,
  minimumLevel,
  oldestPeerRelease,
  releaseNumber,
  releases,
} from '../../base/features.ts';
import type { Verdict } from '../messages.ts';
import { marksOf, type UpgradeFields } from '../record/upgrade-marks.ts';

const lowLevels = [undefined, ...releases.filter((each) => !isAtMost(minimumLevel, each))].map(
  releaseNumber,
);

/**
 * `held` while a rollback window keeps the level too low. A cluster that has just started from its
 * bucket is `rising` for a moment, and so is one that waits for a member.
 */
export function levelState({ status }: Verdict): 'usable' | 'rising' | 'held' {
  if (!lowLevels.some((level) => level === status?.release)) return 'usable';
  return status?.rollback?.untilMs === undefined ? 'rising' : 'held';
}

/** Whether the record shows that the data has reached the minimum level. If so, the next one keeps its window. */
export function hasMinimumLevel(record: UpgradeFields | undefined): boolean {
  const marks = marksOf(record ?? {});
  const own = marks.find(({ release }) => release === minimumLevel);
  // A store that began at that level has no mark for it until it is sealed.
  return own
    ? own.sinceMs === undefined
    : marks.some(({ release }) => release === oldestPeerRelease);
}
