/**
 * Slows the creation of a store's snapshot while its group serves requests. With a chunk in every
 * turn, each request would wait for several chunks. The log that accumulates meanwhile must stay
 * small enough to be retained for the member that gets the snapshot, so pacing ends before that.
 */
import type { EngineSettings } from '../settings.ts';

/** About twice the time that a chunk takes. */
export const chunkPauseMs = 4;
export const busyEntriesPerTick = 10;
/** The growth of the log at which pacing ends, as multiples of `keptEntries` and `keptBytes`. */
const growthMax = { entries: 10, bytes: 1 / 8 };

/** How much the member's log has written so far. */
interface Written {
  readonly entries: number;
  readonly bytes: number;
}

export class SnapshotPace {
  /** Whether to pause after each chunk. */
  isSlow = false;
  readonly #limit: Written;
  #entriesAtTick: number;

  constructor(start: Written, settings: Pick<EngineSettings, 'keptEntries' | 'keptBytes'>) {
    this.#entriesAtTick = start.entries;
    this.#limit = {
      entries: start.entries + growthMax.entries * settings.keptEntries,
      bytes: start.bytes + growthMax.bytes * settings.keptBytes,
    };
  }

  tick({ entries, bytes }: Written): void {
    const hasTime = entries < this.#limit.entries && bytes < this.#limit.bytes;
    this.isSlow = hasTime && entries - this.#entriesAtTick >= busyEntriesPerTick;
    this.#entriesAtTick = entries;
  }
}
