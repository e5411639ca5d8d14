/**
 * Counts the bytes of a data directory against a budget. The count is the latest measurement, plus the
 * growth since it began and the growth in flight, so the member's own files are never undercounted.
 */
import { QuorateError } from '../base/errors.ts';
import type { Answer, Done } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { Disk, Space } from '../ports/disk.ts';

/** Left for directories and small files, such as a marker, whose writes are never rejected. */
const heldBackBytes = 64 * 2 ** 10;
/** While the member is idle, only the application's files can change the size. */
const measureEveryMs = { growing: 1_000, idle: 10_000, slowest: 60_000 };
/** A directory with many foreign files is measured for at most this share of the time. */
const measuringShare = 1 / 100;
/** What the log needs to accept writes again after a full disk: a small ballast file, and new segments. */
const recovery = { bytesMax: 16 * 2 ** 20, share: 1 / 8 };

interface Spending {
  readonly path: string;
  readonly bytes: number;
  /** What must stay free afterwards. */
  readonly spareBytes?: number;
  readonly isFlush?: boolean;
}

export class DiskBudget {
  readonly #disk: Pick<Disk, 'space' | 'size'>;
  readonly #clock: Clock;
  readonly #bytesMax: number;
  #measured = { bytes: 0, atMs: Number.NEGATIVE_INFINITY, tookMs: 0 };
  /** A directory that starts out over the budget is a full volume of its size: it can reuse what it frees. */
  #ceilingBytes: number | undefined;
  #grownBytes = 0;
  #pendingBytes = 0;
  /** The part of `#pendingBytes` that is held for flushes. */
  #flushingBytes = 0;
  /** The callers that wait for the next measurement. Undefined unless one is in progress. */
  #waiting: Done[] | undefined;

  constructor(
    { disk, clock }: { disk: Pick<Disk, 'space' | 'size'>; clock: Clock },
    bytesMax: number,
  ) {
    this.#disk = disk;
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  #bytesBelow(limitBytes: number): number {
    const usedBytes = this.#measured.bytes + this.#grownBytes + this.#pendingBytes;
    return Math.max(0, limitBytes - heldBackBytes - usedBytes);
  }

  /** What writes may still spend. */
  get freeBytes(): number {
    return this.#bytesBelow(this.#ceilingBytes ?? this.#bytesMax);
  }

  /** What a write should leave if it can wait. A store's file keeps the space that it has taken. */
  get recoveryBytes(): number {
    return Math.min(recovery.bytesMax, Math.floor(recovery.share * this.#bytesMax));
  }

  space(answer: Answer<Space>): void {
    const report = (): void =>
      this.#disk.space((space) => {
        if (space instanceof QuorateError) return answer(space);
        const freeBelow = (limitBytes: number): number =>
          Math.min(space.freeBytes, this.#bytesBelow(limitBytes));
        const freeBytes = freeBelow(this.#bytesMax);
        answer({
          freeBytes,
          totalBytes: Math.min(space.totalBytes, this.#bytesMax),
          flushingBytes: freeBelow(this.#bytesMax + this.#flushingBytes) - freeBytes,
        });
      });
    const { atMs, tookMs } = this.#measured;
    const everyMs = measureEveryMs[this.#grownBytes > 0 ? 'growing' : 'idle'];
    const restMs = Math.min(tookMs / measuringShare, measureEveryMs.slowest);
    if (this.#clock.monotonicMs() - atMs < Math.max(everyMs, restMs)) report();
    else this.measure((error) => (error === null ? report() : answer(error)));
  }

  /**
   * Runs a write that needs `bytes`, or fails it with `disk-full`.
   * @param write reports its result, and the actual growth if that differs
   */
  spend(
    { path, bytes, spareBytes = 0, isFlush = false }: Spending,
    done: Done,
    write: (ended: (error: QuorateError | null, grownBytes?: number) => void) => void,
  ): void {
    const freeBytes = Math.max(0, this.freeBytes - spareBytes);
    if (bytes > freeBytes) {
      const text = `writing ${path} needs ${bytes} bytes, but \`diskBytesMax\` of ${this.#bytesMax} leaves ${freeBytes}`;
      this.#clock.after(0, () => done(new QuorateError('disk-full', text, { details: { path } })));
      return;
    }
    this.#pendingBytes += bytes;
    if (isFlush) this.#flushingBytes += bytes;
    write((error, grownBytes = bytes) => {
      this.#pendingBytes -= bytes;
      if (isFlush) this.#flushingBytes -= bytes;
      this.#grownBytes += grownBytes;
      done(error);
    });
  }

  /** Delays `done` until the space that its operation has freed is available. */
  freeing(done: Done): Done {
    // If the measurement fails, the count stays too high, and `space` reports the error later.
    return (error) => this.measure(() => done(error));
  }

  /** Calls `done` after a measurement that began after this call. */
  measure(done: Done): void {
    if (this.#waiting === undefined) this.#measureFor([done]);
    else this.#waiting.push(done);
  }

  #measureFor(callers: readonly Done[]): void {
    const waiting: Done[] = [];
    const grownBefore = this.#grownBytes;
    const sinceMs = this.#clock.monotonicMs();
    this.#waiting = waiting;
    this.#disk.size!((bytes) => {
      const error = bytes instanceof QuorateError ? bytes : null;
      if (typeof bytes === 'number') {
        const atMs = this.#clock.monotonicMs();
        // The measurement may include any part of the growth that is still counted separately.
        const overlapBytes = this.#pendingBytes + this.#grownBytes - grownBefore;
        const surplusBytes = Math.max(0, bytes - this.#measured.bytes - grownBefore);
        const settledBytes = bytes - Math.min(overlapBytes, surplusBytes);
        this.#measured = { bytes: settledBytes, atMs, tookMs: atMs - sinceMs };
        this.#ceilingBytes ??= Math.max(this.#bytesMax, bytes);
        this.#grownBytes -= grownBefore;
      }
      this.#waiting = undefined;
      if (waiting.length > 0) this.#measureFor(waiting);
      for (const done of callers) done(error);
    });
  }
}
