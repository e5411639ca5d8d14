/**
 * Totally ordered timestamps for shared values.
 *
 * A timestamp comes from a hybrid logical clock (Kulkarni and others, "Logical Physical Clocks", 2014):
 * the writer's wall clock, a counter for when that clock has not advanced, and the writer's name. A
 * clock never falls behind a timestamp that it has seen, so overwriting a value after reading it yields
 * a greater timestamp despite clock skew.
 *
 * Invariants: {@link compareTimestamps} is a total order; a write's timestamp exceeds the one it replaces.
 * A clock ignores timestamps beyond the allowed drift, its own included, so a faulty wall clock cannot
 * push it or the others into the future.
 */
import { assert } from '../../base/assert.ts';

/** The greatest wall time a timestamp can carry: 48 bits of milliseconds, the year 10889. */
export const wallMsMax = 2 ** 48 - 1;

/** The greatest counter a timestamp can carry. */
export const counterMax = 2 ** 32 - 1;

/** One reading of a hybrid logical clock. */
export interface Timestamp {
  /** Milliseconds since 1970 on the writer's clock, or later; in 0 … 2^48 − 1. */
  readonly wallMs: number;
  /** Orders writes within one `wallMs`; in 0 … 2^32 − 1. */
  readonly counter: number;
  /** The writer's name; makes the order total between members. */
  readonly writer: string;
}

/** Negative if `a` is older than `b`, positive if it is newer, 0 only if they are the same. */
export function compareTimestamps(a: Timestamp, b: Timestamp): number {
  if (a.wallMs !== b.wallMs) return a.wallMs - b.wallMs;
  if (a.counter !== b.counter) return a.counter - b.counter;
  // Compare by UTF-16 code units, which unlike locale order is the same on every machine.
  return a.writer < b.writer ? -1 : a.writer > b.writer ? 1 : 0;
}

/** Options of a {@link HybridClock}. */
export interface HybridClockOptions {
  /** The name put into this clock's timestamps. */
  readonly writer: string;
  /** The wall clock, in milliseconds since 1970; it may jump. */
  readonly wallMs: () => number;
  /** How far ahead of the wall clock a timestamp may be, in milliseconds. */
  readonly driftMaxMs: number;
}

/** A hybrid logical clock, which issues timestamps and observes those of other members. */
export class HybridClock {
  readonly #writer: string;
  readonly #wallMs: () => number;
  readonly #driftMaxMs: number;
  /** The greatest time issued or observed, within the allowed drift. */
  #lastWallMs = 0;
  #lastCounter = 0;

  constructor(options: HybridClockOptions) {
    this.#writer = options.writer;
    this.#wallMs = options.wallMs;
    this.#driftMaxMs = options.driftMaxMs;
  }

  /** Returns the wall time as an integer within a timestamp's range. */
  nowMs(): number {
    return Math.min(wallMsMax, Math.max(0, Math.floor(this.#wallMs())));
  }

  /** The latest wall time that an acceptable timestamp has now. */
  acceptsUntilMs(): number {
    return Math.floor(this.nowMs() + this.#driftMaxMs);
  }

  /** Returns a timestamp greater than `replaced`, and than any acceptable one issued or observed. */
  next(replaced: Timestamp | undefined): Timestamp {
    const nowMs = this.nowMs();
    const isUsable = this.#lastWallMs >= nowMs && this.#lastWallMs <= this.acceptsUntilMs();
    const timestamp = isUsable
      ? this.#after({ wallMs: this.#lastWallMs, counter: this.#lastCounter })
      : { wallMs: nowMs, counter: 0, writer: this.#writer };
    this.#lastWallMs = timestamp.wallMs;
    this.#lastCounter = timestamp.counter;
    const isNewest = replaced === undefined || compareTimestamps(timestamp, replaced) > 0;
    return isNewest ? timestamp : this.#after(replaced);
  }

  /**
   * Observes another member's timestamp.
   *
   * @returns false, with nothing changed, if it is further ahead than the allowed drift.
   */
  witness(timestamp: Timestamp): boolean {
    if (timestamp.wallMs > this.acceptsUntilMs()) return false;
    if (timestamp.wallMs > this.#lastWallMs) {
      this.#lastWallMs = timestamp.wallMs;
      this.#lastCounter = timestamp.counter;
    } else if (timestamp.wallMs === this.#lastWallMs && timestamp.counter > this.#lastCounter) {
      this.#lastCounter = timestamp.counter;
    }
    return true;
  }

  #after({ wallMs, counter }: Omit<Timestamp, 'writer'>): Timestamp {
    if (counter < counterMax) return { wallMs, counter: counter + 1, writer: this.#writer };
    assert(wallMs < wallMsMax, 'the hybrid clock overflowed');
    return { wallMs: wallMs + 1, counter: 0, writer: this.#writer };
  }
}
