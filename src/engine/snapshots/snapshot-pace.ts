/**
 * Slows the creation or transfer of a store's snapshot while its group serves requests. With a chunk
 * in every turn, each request would wait for several chunks. The log that accumulates meanwhile must
 * stay small enough to be retained for the member that gets the snapshot, so pacing ends before that.
 */
import type { EngineSettings } from '../settings.ts';

/** About twice the time that a chunk takes. */
const chunkPauseMs = 4;
export const busyEntriesPerTick = 10;
/**
 * A busy group counts as busy until it writes nothing for this long. An overloaded one writes fewer,
 * larger entries, and must not lose the pauses then.
 */
export const quietTicksMin = 4;
/** The growth of the log at which pacing ends, as multiples of `keptEntries` and `keptBytes`. */
const growthMax = { entries: 10, bytes: 1 / 8 };
/** The same for the install and the replay together. */
const installGrowthMax = { entries: 20, bytes: 1 / 4 };

type Retention = Pick<EngineSettings, 'keptEntries' | 'keptBytes'>;

/** The entries that the group has applied so far, and the bytes that the member's log has written. */
interface Written {
  readonly entries: number;
  readonly bytes: number;
}

interface Scheduler {
  after(delayMs: number, callback: () => void): void;
  emit(effect: { readonly type: 'turn' }): void;
}

/** Runs the next slice of paced work, and a turn that issues its effects. */
export function afterPause(context: Scheduler, resume: () => void, pauseMs = chunkPauseMs): void {
  context.after(pauseMs, () => {
    resume();
    context.emit({ type: 'turn' });
  });
}

export class SnapshotPace {
  /** Whether to pause after each chunk. */
  isSlow = false;
  readonly #written: () => Written;
  readonly #settings: Retention;
  readonly #start: Written;
  readonly #limit: Written;
  #entriesAtTick: number;
  #quietTicks = 0;

  constructor(written: () => Written, settings: Retention) {
    const start = written();
    this.#written = written;
    this.#settings = settings;
    this.#start = start;
    this.#entriesAtTick = start.entries;
    this.#limit = {
      entries: start.entries + growthMax.entries * settings.keptEntries,
      bytes: start.bytes + growthMax.bytes * settings.keptBytes,
    };
  }

  /**
   * For how many more entries the receiver may pause, if they are as large as those during the
   * transfer. It sees only the commit index, and does not know what this member retains.
   */
  get spareEntries(): number {
    const { keptEntries, keptBytes } = this.#settings;
    const { entries, bytes } = this.#written();
    const entriesPerByte = (entries - this.#start.entries) / Math.max(1, bytes - this.#start.bytes);
    if (entriesPerByte <= 0 || bytes >= this.#limit.bytes) return 0;
    const fitting = installGrowthMax.bytes * keptBytes * entriesPerByte;
    return Math.floor(Math.min(installGrowthMax.entries * keptEntries, fitting, 2 ** 32));
  }

  tick(): void {
    const { entries, bytes } = this.#written();
    const hasTime = entries < this.#limit.entries && bytes < this.#limit.bytes;
    const written = entries - this.#entriesAtTick;
    this.#quietTicks = written === 0 ? this.#quietTicks + 1 : 0;
    const isBusy = this.isSlow ? this.#quietTicks < quietTicksMin : written >= busyEntriesPerTick;
    this.isSlow = hasTime && isBusy;
    this.#entriesAtTick = entries;
  }
}
