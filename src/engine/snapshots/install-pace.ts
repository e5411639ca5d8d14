/**
 * Slows a follower while it installs a store's snapshot and replays the log after it. At full speed
 * that fills its host's event loop, and competes with whatever shares the processor or the disk.
 *
 * It pauses only while the leader's commit index advances quickly, which also shows that the
 * majority does not wait for this member. Pausing must never keep it from catching up:
 *
 * - Pauses end once the log has grown by a fraction of what the leader retains.
 * - Replay pauses only while it is at least twice as fast as the group.
 * - If it needs another snapshot all the same, that one is installed at full speed.
 */
import { busyEntriesPerTick, quietTicksMin } from './snapshot-pace.ts';

/** The commit index arrives at least with every heartbeat, so a period spans several. */
export const periodTicks = 8;
/** With fewer entries left to replay, the member counts as caught up. */
export const backlogMin = 1_000;
/** The growth of the log at which pausing ends, as a multiple of `keptEntries`. */
const growthMax = 20;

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
  #isBusy = false;
  #ticks = 0;
  #commit = 0;
  #previous = { commit: 0, applied: 0 };

  constructor(keptEntries: number) {
    this.#entriesLeft = growthMax * keptEntries;
  }

  /** Notes the commit index of a leader's message, which may be far beyond the local log. */
  sawCommit(commit: number): void {
    this.#commit = Math.max(this.#commit, commit);
    this.#previous.commit ||= commit;
  }

  /** Ends all pauses until the member has caught up. */
  hurry(): void {
    this.#entriesLeft = 0;
    this.isSlow = false;
  }

  /** Returns false once the member has caught up. */
  tick({ isInstalling, appliedIndex }: Installer): boolean {
    if (++this.#ticks % periodTicks !== 0) return true;
    const committed = this.#commit - this.#previous.commit;
    const applied = appliedIndex - this.#previous.applied;
    this.#previous = { commit: this.#commit, applied: appliedIndex };
    this.#entriesLeft -= committed;
    this.#isBusy =
      committed / periodTicks >= (this.#isBusy ? 1 / quietTicksMin : busyEntriesPerTick);
    this.isSlow =
      this.#entriesLeft > 0 && this.#isBusy && (isInstalling || applied >= 2 * committed);
    return isInstalling || this.#commit - appliedIndex >= backlogMin;
  }
}
