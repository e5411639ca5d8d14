/**
 * Bounds the encoded values that transactions, `compareAndSet` and settings hold until they end.
 *
 * An operation never waits for space. It is rejected only if the others exceed the limit without it,
 * and then releases everything at once. So a lone operation always fits, and rejections free no space
 * for callers that retry: only an operation that finishes does.
 */
import type { QuorateError } from '../../base/errors.ts';
import type { Clock } from '../../ports/clock.ts';

/** The lowest limit. A few nested transactions of the largest size fit in it. */
export const heldBytesFloor = 32 * 2 ** 20;
/**
 * Space beyond the limit, which a transaction's callback may use only until the end of the turn.
 * Otherwise callbacks that wait would keep out the operations that they wait for.
 */
export const headroomBytes = 16 * 2 ** 20;

/** The count that all operations of a store share. */
export interface HeldBytes {
  total: number;
  readonly max: number;
  readonly clock: Clock;
  overloaded(bytes: number): QuorateError;
}

/** One operation's part of the count. Its owner must call {@link Hold.end} on every path. */
export class Hold {
  /** Discards the values and fails the operation. Set while it waits for the application's code. */
  evict: ((error: QuorateError) => void) | undefined;
  readonly #held: HeldBytes;
  #bytes = 0;
  #isOver = false;
  #isCheckDue = false;
  #error: QuorateError | undefined;

  constructor(held: HeldBytes) {
    this.#held = held;
  }

  /** The `store-overloaded` error, once the operation has been rejected. */
  get error(): QuorateError | undefined {
    return this.#error;
  }

  /**
   * Changes the count by `bytes`, which may be negative. Returns false if the operation is rejected. It
   * does not throw, because a transaction may write from a timer or an event listener.
   */
  add(bytes: number): boolean {
    if (bytes > 0 && !this.#isOver) this.#checkSpace();
    if (this.#isOver) return this.#error === undefined;
    this.#bytes += bytes;
    this.#held.total += bytes;
    return true;
  }

  throwIfRejected(): void {
    if (this.#error !== undefined) throw this.#error;
  }

  end(): void {
    this.#held.total -= this.#bytes;
    this.#bytes = 0;
    this.#isOver = true;
    this.evict = undefined;
  }

  /** Rejects with `error`: after an overload in a later turn, so retries cannot starve the event loop. */
  fail(error: unknown): Promise<never> {
    if (this.#error === undefined) return Promise.reject(error);
    return new Promise((_, reject) => this.#held.clock.endOfTurn(() => reject(error)));
  }

  /** How far the other operations exceed the limit. */
  get #excessBytes(): number {
    return this.#held.total - this.#bytes - this.#held.max;
  }

  #checkSpace(): void {
    if (this.#excessBytes > headroomBytes) this.#reject();
    if (this.#excessBytes <= 0 || this.evict === undefined || this.#isCheckDue) return;
    this.#isCheckDue = true;
    this.#held.clock.endOfTurn(() => {
      this.#isCheckDue = false;
      if (this.evict !== undefined && this.#excessBytes > 0) this.#reject();
    });
  }

  #reject(): void {
    this.#error = this.#held.overloaded(this.#held.total);
    this.evict?.(this.#error);
    this.end();
  }
}
