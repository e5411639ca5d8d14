/**
 * Slows a follower while it installs a store's snapshot and replays the log after it. At full speed
 * that fills its host's event loop, and competes with whatever shares the processor or the disk.
 *
 * It pauses only while the leader's commit index advances quickly, which also shows that the
 * majority does not wait for this member. Pausing must never keep it from catching up:
 *
 * - Pauses end once the log has grown by as many entries as the leader allowed with the snapshot.
 * - After a warm-up, replay pauses only while it is at least twice as fast as the group.
 */
import { busyEntriesPerTick, quietTicksMin } from './snapshot-pace.ts';

/** The commit index arrives at least with every heartbeat, so a period spans several. */
export const periodTicks = 8;
/** Replay is slow until V8 has compiled it, and compiling already takes much of a core. */
export const warmUpPeriods = 10;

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
  #isBusy = false;
  #ticks = 0;
  #commit = 0;
  #previous = { commit: 0, applied: 0 };

  /** @param spareEntries see `SnapshotPace.spareEntries` */
  constructor(spareEntries: number) {
    this.#entriesLeft = spareEntries;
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
    this.isSlow = this.#isBusy && (!isWarm || isGaining);
    return this.#entriesLeft > 0 && (isInstalling || appliedIndex < previous.commit);
  }
}
