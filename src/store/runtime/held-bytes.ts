/**
 * Counts the encoded values that a transaction or `compareAndSet` holds until it ends.
 *
 * An operation never waits for space. It is rejected only if the others exceed the limit without it,
 * and then releases everything at once. So a lone operation always fits, and rejections free no space
 * for callers that retry: only an operation that finishes does.
 */
import type { QuorateError } from '../../base/errors.ts';
import type { Clock } from '../../ports/clock.ts';

/**
 * Space beyond the limit, which a transaction's callback may use only until the end of the turn.
 * Otherwise callbacks that wait would keep out the operations that they wait for.
 */
export const headroomBytes = 16 * 2 ** 20;

/** The store's allowance, as far as held values need it. */
export interface Allowance {
  readonly clock: Clock;
  count(bytes: number): void;
  /** By how much the count would exceed the limit if it changed by `bytes`. */
  excessBytes(bytes: number): number;
  overloaded(): QuorateError;
}

/** One operation's part of the count. Its owner must call {@link Hold.end} on every path. */
export class Hold {
  /** Discards the values and fails the operation. Set while it waits for the application's code. */
  evict: ((error: QuorateError) => void) | undefined;
  readonly #allowance: Allowance;
  #bytes = 0;
  #isOver = false;
  #isCheckDue = false;
  #error: QuorateError | undefined;

  constructor(allowance: Allowance) {
    this.#allowance = allowance;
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
    this.#allowance.count(bytes);
    return true;
  }

  throwIfRejected(): void {
    if (this.#error !== undefined) throw this.#error;
  }

  end(): void {
    this.#allowance.count(-this.#bytes);
    this.#bytes = 0;
    this.#isOver = true;
    this.evict = undefined;
  }

  /** Rejects with `error`: after an overload in a later turn, so retries cannot starve the event loop. */
  fail(error: unknown): Promise<never> {
    if (this.#error === undefined) return Promise.reject(error);
    return new Promise((_, reject) => this.#allowance.clock.endOfTurn(() => reject(error)));
  }

  /** How far the other operations exceed the limit. */
  get #excessBytes(): number {
    return this.#allowance.excessBytes(-this.#bytes);
  }

  #checkSpace(): void {
    if (this.#excessBytes > headroomBytes) this.#reject();
    if (this.#excessBytes <= 0 || this.evict === undefined || this.#isCheckDue) return;
    this.#isCheckDue = true;
    this.#allowance.clock.endOfTurn(() => {
      this.#isCheckDue = false;
      if (this.evict !== undefined && this.#excessBytes > 0) this.#reject();
    });
  }

  #reject(): void {
    this.#error = this.#allowance.overloaded();
    this.evict?.(this.#error);
    this.end();
  }
}
