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

/** How much the member's log has written so far. */
interface Written {
  readonly entries: number;
  readonly bytes: number;
}

interface Scheduler {
  after(delayMs: number, callback: () => void): void;
  emit(effect: { readonly type: 'turn' }): void;
}

/** Runs the next slice of paced work, and a turn that issues its effects. */
export function afterPause(context: Scheduler, resume: () => void): void {
  context.after(chunkPauseMs, () => {
    resume();
    context.emit({ type: 'turn' });
  });
}

export class SnapshotPace {
  /** Whether to pause after each chunk. */
  isSlow = false;
  readonly #limit: Written;
  #entriesAtTick: number;
  #quietTicks = 0;

  constructor(start: Written, settings: Pick<EngineSettings, 'keptEntries' | 'keptBytes'>) {
    this.#entriesAtTick = start.entries;
    this.#limit = {
      entries: start.entries + growthMax.entries * settings.keptEntries,
      bytes: start.bytes + growthMax.bytes * settings.keptBytes,
    };
  }

  tick({ entries, bytes }: Written): void {
    const hasTime = entries < this.#limit.entries && bytes < this.#limit.bytes;
    const written = entries - this.#entriesAtTick;
    this.#quietTicks = written === 0 ? this.#quietTicks + 1 : 0;
    const isBusy = this.isSlow ? this.#quietTicks < quietTicksMin : written >= busyEntriesPerTick;
    this.isSlow = hasTime && isBusy;
    this.#entriesAtTick = entries;
  }
}
