/**
 * Slows a follower while it installs a store's snapshot and replays the log after it. At full speed
 * that fills its host's event loop, and competes with whatever shares the processor or the disk.
 *
 * It pauses only while the leader's commit index advances quickly, which also shows that the
 * majority does not wait for this member. Pausing must never keep it from catching up:
 *
 * - Pauses end once the log has grown by as many entries as the leader allowed with the snapshot.
 * - After a warm-up, replay must be twice as fast as the group. While it is not, its slices double,
 *   and then it stops pausing.
 */
import { busyEntriesPerTick, quietTicksMin } from './snapshot-pace.ts';

/** The commit index arrives at least with every heartbeat, so a period spans several. */
export const periodTicks = 8;
/** Replay is slow until V8 has compiled it, and compiling already takes much of a core. */
export const warmUpPeriods = 10;
/** The work between two pauses, in the units of `Machine.work`: about as long as a pause. */
const usualSliceWork = 125;
/** A slice that has doubled this often is a full turn. */
const doublingsMax = 3;

interface Installer {
  readonly isInstalling: boolean;
  readonly appliedIndex: number;
}

export class InstallPace {
  /** Whether to pause after each slice of work. */
  isSlow = false;
  /** Replay is between two slices. */
  isPaused = false;
  #entriesLeft: number;
  #replayPeriods = 0;
  #doublings = 0;
  #isBusy = false;
  #ticks = 0;
  #commit = 0;
  #previous = { commit: 0, applied: 0 };

  /** @param spareEntries see `SnapshotPace.spareEntries` */
  constructor(spareEntries: number) {
    this.#entriesLeft = spareEntries;
  }

  /** The work to replay before the next pause. It grows during the warm-up. */
  get sliceWork(): number {
    const share = Math.min(1, (this.#replayPeriods + 1) / warmUpPeriods);
    return usualSliceWork * share * 2 ** this.#doublings;
  }

  /** Notes the commit index of a leader's message, which may be far beyond the local log. */
  sawCommit(commit: number): void {
    this.#commit = Math.max(this.#commit, commit);
    this.#previous.commit ||= commit;
  }

  /** Returns false once the member has caught up, or may pause no more. */
  tick({ isInstalling, appliedIndex }: Installer): boolean {
    if (++this.#ticks % periodTicks !== 0) return true;
    const previous = this.#previous;
    const committed = this.#commit - previous.commit;
    const isGaining = appliedIndex - previous.applied >= 2 * committed;
    this.#previous = { commit: this.#commit, applied: appliedIndex };
    this.#entriesLeft -= committed;
    this.#isBusy =
      committed / periodTicks >= (this.#isBusy ? 1 / quietTicksMin : busyEntriesPerTick);
    const isWarm = !isInstalling && ++this.#replayPeriods > warmUpPeriods;
    const doublings = this.#doublings + (isWarm && !isGaining ? 1 : -1);
    this.#doublings = Math.max(0, Math.min(doublings, doublingsMax));
    this.isSlow = this.#isBusy && this.#doublings < doublingsMax;
    return this.#entriesLeft > 0 && (isInstalling || appliedIndex < previous.commit);
  }
}
