/**
 * The state of one release's rollback window, during which a cluster does not use its formats. Pure.
 *
 *     mixed ⇄ open → ending → ended
 */
import type { UpgradeMark } from '../record/upgrade-marks.ts';

export interface WindowFacts {
  /** Whether restored data is in the release's formats. */
  readonly hasNewData: boolean;
  /** Undefined while some member's release is unknown. */
  readonly membersSupport: boolean | undefined;
  /** Whether a replica of an older release offers to become a member. */
  readonly hasOlderCandidate: boolean;
  readonly mark: Pick<UpgradeMark, 'sinceMs'> | undefined;
  /** The `rollbackWindowMs` of each replica. */
  readonly windowsMs: readonly number[];
  /** The wall clock of each member. */
  readonly clocksMs: readonly number[];
}

export type WindowState =
  /** `unknown` is `mixed` or `open`, depending on a member that has not connected. */
  | { readonly name: 'mixed' | 'unknown' | 'ending' | 'ended' }
  | { readonly name: 'open'; readonly sinceMs: number; readonly untilMs: number };

/** A start that lies further ahead of every clock was written with a wrong one. */
const skewMsMax = 3_600_000;

/** The state of a cluster that has not activated the release yet. */
export function windowState(facts: WindowFacts): WindowState {
  const { mark, membersSupport, clocksMs } = facts;
  if (membersSupport === false) return { name: 'mixed' };
  const hasEnded = facts.hasNewData || (mark !== undefined && mark.sinceMs === undefined);
  if (facts.hasOlderCandidate && !hasEnded) return { name: 'mixed' };
  if (membersSupport === undefined) return { name: 'unknown' };
  // The shortest counts, so that one deploy can end the window and use the new options.
  const windowMs = Math.min(...facts.windowsMs);
  if (hasEnded || windowMs === 0) return { name: 'ending' };
  // The window starts by the fastest clock and ends by the slowest, so a wrong one cannot shorten it.
  const latestMs = Math.max(...clocksMs);
  const markedMs = mark?.sinceMs ?? latestMs;
  const sinceMs = markedMs > latestMs + skewMsMax ? latestMs : markedMs;
  const untilMs = sinceMs + windowMs;
  return Math.min(...clocksMs) >= untilMs ? { name: 'ending' } : { name: 'open', sinceMs, untilMs };
}
