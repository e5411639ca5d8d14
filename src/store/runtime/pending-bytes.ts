/**
 * Bounds the memory of a store's pending calls, so that a burst cannot exhaust the host's heap. All of
 * them share one allowance, and each counts a fixed cost plus its data.
 */
import { QuorateError } from '../../base/errors.ts';
import { has } from '../../base/prototypes.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Changes } from '../../primitives/changes.ts';
import { sizeOf } from '../../primitives/native/entry-budget.ts';
import type { AnyRule } from '../../primitives/view.ts';
import { type Allowance, Hold, headroomBytes } from './held-bytes.ts';

/** The fixed cost of a call, and of each write in it. A queue item counts as two writes. */
export const callBytes = 1_024;
export const writeBytes = 320;
/** The fixed cost of an operation, which makes several calls or waits. */
export const operationBytes = 6 * callBytes;

export type Operation = 'lock' | 'once' | 'result' | 'transaction' | 'compareAndSet';

/** A lock uses 5.5 KiB of heap, and must leave some of its cost to the application. */
export const costOf = (kind: Operation): number =>
  kind === 'lock' || kind === 'once' ? operationBytes + callBytes : operationBytes;

/** `values` are those that transactions and `compareAndSet` hold before they commit. */
type Use = Operation | 'call' | 'values';

/**
 * The share of the allowance that each use gets even if the others have filled it. Otherwise accepted
 * operations would keep out their own calls, and callers that wait for a result or a lock would keep out
 * the work that they wait for.
 */
const guaranteedShare = 1 / 4;
/** The smallest share for `values`. A few nested transactions of the largest size fit in it. */
export const valuesBytesMin = 32 * 2 ** 20;

/**
 * When this many calls are counted as still encoding their values, schedule a reset of that count.
 */
const enteringSoonReset = 4;
/** A call has encoded its value after this many microtasks, unless its schema does I/O. */
const enteringMicrotasks = 12;

/** Set by the entry point, because this layer cannot import Node's modules. */
export const pendingBytesDefault = { max: 2 ** 30 };

export interface Sized {
  readonly rule: Pick<AnyRule, 'name' | 'isEssential'>;
  readonly args: unknown;
  readonly blobs: readonly Uint8Array[];
}

export class PendingBytes {
  readonly #clock: Clock;
  readonly max: number;
  #total = 0;
  readonly #used: Record<Use, number> = {
    call: 0,
    values: 0,
    lock: 0,
    once: 0,
    result: 0,
    transaction: 0,
    compareAndSet: 0,
  };
  /** Calls that have passed {@link PendingBytes.start}, and are still encoding their values. */
  #entering = 0;
  /**
   * All calls rejected in one turn share this error. One each, with its stack, would fill the heap
   * too.
   */
  #overload: { readonly error: QuorateError; rejection?: Promise<never> } | undefined;

  /** Whether values have stopped fitting in this turn. Further ones are rejected without being encoded. */
  #isFull = false;
  readonly #forValues: Allowance;

  constructor(clock: Clock, max: number) {
    this.#clock = clock;
    this.max = max;
    this.#forValues = {
      clock,
      count: (bytes) => this.#count('values', bytes),
      excessBytes: (bytes) => this.#excessBytes('values', bytes),
      overloaded: () => this.#overloaded().error,
    };
  }

  /**
   * Starts a frequent call, unless the store is overloaded. A synchronous loop would otherwise fill the
   * heap with suspended calls before the first of them is rejected. An exception becomes a rejection.
   * @param kind whether the call has a value to encode
   * @param start should not be an async function, whose frame would double the memory of the call
   */
  start<Result>(kind: 'plain' | 'value', start: () => Promise<Result>): Promise<Result> {
    try {
      return this.#enter(kind) ?? start();
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Counts an operation until `unreserve`, or returns its rejection. */
  reserve(kind: Operation): Promise<never> | undefined {
    // Reject before the operation encodes a value that could not be held.
    const holdsValues = kind === 'transaction' || kind === 'compareAndSet';
    if (holdsValues && this.#excessBytes('values', 0) > headroomBytes) return this.#rejection();
    if (!this.#fits(kind, costOf(kind))) return this.#rejection();
    this.#count(kind, costOf(kind));
    return undefined;
  }

  unreserve(kind: Operation): void {
    this.#count(kind, -costOf(kind));
  }

  /** Counts an operation while it runs, or rejects it. An exception becomes a rejection. */
  during<Result>(kind: Operation, start: () => Promise<Result>): Promise<Result> {
    return this.reserve(kind) ?? this.#runReserved(kind, start);
  }

  /** Starts counting the values of an operation that yields before `admit` sees them. */
  hold(): Hold {
    return new Hold(this.#forValues);
  }

  /** Counts a call and returns its size, or returns the error to reject it with. */
  admit({ rule, args, blobs }: Sized): number | QuorateError {
    if (this.#entering > 0) this.#entering--;
    const writes = blobs.length + (blobs.length > 1 ? itemsIn(args as object) : 0);
    let bytes = callBytes + writes * writeBytes + sizeOf(args);
    for (const blob of blobs) bytes += blob.length;
    if (!this.#fits('call', bytes) && !rule.isEssential?.(args)) {
      this.#isFull ||= this.#overload !== undefined || this.#total > this.max / 2;
      return this.#overloaded().error;
    }
    this.#count('call', bytes);
    return bytes;
  }

  release(bytes: number): void {
    this.#count('call', -bytes);
    this.#isFull = false;
  }

  #count(use: Use, bytes: number): void {
    this.#total += bytes;
    this.#used[use] += bytes;
  }

  /** By how much these further bytes would exceed both the allowance and the guaranteed share. */
  #excessBytes(use: Use, bytes: number): number {
    const share = Math.max(guaranteedShare * this.max, use === 'values' ? valuesBytesMin : 0);
    return bytes + Math.min(this.#total - this.max, this.#used[use] - share);
  }

  /** A single call or operation may exceed the limit, or it could never be made. */
  #fits(use: Use, bytes: number): boolean {
    return this.#used[use] === 0 || this.#excessBytes(use, bytes) <= 0;
  }

  #enter(kind: 'plain' | 'value'): Promise<never> | undefined {
    const isFirst = this.#entering === 0 && this.#used.call === 0;
    const isFull = this.#isFull && kind === 'value';
    if (!isFirst && (isFull || this.#excessBytes('call', (this.#entering + 1) * callBytes) > 0))
      return this.#rejection();
    if (++this.#entering === enteringSoonReset) void this.#resetSoon();
    return undefined;
  }

  async #runReserved<Result>(kind: Operation, start: () => Promise<Result>): Promise<Result> {
    try {
      return await start();
    } finally {
      this.unreserve(kind);
    }
  }

  #rejection(): Promise<never> {
    const overload = this.#overloaded();
    // Reject in a later turn, so that a caller that retries at once cannot starve the event loop.
    overload.rejection ??= new Promise((_, reject) =>
      this.#clock.endOfTurn(() => reject(overload.error)),
    );
    return overload.rejection;
  }

  /**
   * Resets `#entering` after a few microtasks. An invalid call throws before `admit` uncounts it,
   * and a loop that awaits such calls never reaches the end of the turn.
   */
  async #resetSoon(): Promise<void> {
    for (let left = enteringMicrotasks; left > 0; left--) await undefined;
    this.#entering = 0;
  }

  #overloaded(): { readonly error: QuorateError; rejection?: Promise<never> } {
    if (this.#overload !== undefined) return this.#overload;
    const bytes = this.#total + this.#entering * callBytes;
    this.#overload = { error: overloaded(bytes, this.max) };
    this.#clock.endOfTurn(() => {
      this.#overload = undefined;
      this.#isFull = false;
      this.#entering = 0;
    });
    return this.#overload;
  }
}

function itemsIn(args: { readonly changes?: Changes }): number {
  const changes = has(args, 'changes') ? args.changes : undefined;
  return changes !== undefined && has(changes, 'pushes') ? (changes.pushes?.length ?? 0) : 0;
}

function overloaded(pendingBytes: number, pendingBytesMax: number): QuorateError {
  const text = `the store's pending calls hold ${pendingBytes} bytes, and pendingBytesMax is ${pendingBytesMax}: await earlier calls before you make more, or raise the limit`;
  return new QuorateError('store-overloaded', text, { details: { pendingBytes, pendingBytesMax } });
}
