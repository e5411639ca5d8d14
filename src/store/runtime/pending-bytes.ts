/** Bounds the memory of a store's pending calls, so that a burst cannot exhaust the host's heap. */
import { QuorateError } from '../../base/errors.ts';
import { has } from '../../base/prototypes.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Changes } from '../../primitives/changes.ts';
import { getKey } from '../../primitives/keys.ts';
import { openSession, releaseLock } from '../../primitives/lock.ts';
import { sizeOf } from '../../primitives/native/entry-budget.ts';
import { awaitItems, stopAwaiting } from '../../primitives/queue/awaiting.ts';
import { subscribeHook } from '../../primitives/queue/hooks.ts';
import { claimStatus } from '../../primitives/queue/inspect.ts';
import { configureQueue } from '../../primitives/queue/manage.ts';
import {
  readSteps,
  recordResult,
  recordStep,
  resumeItem,
  suspendItem,
} from '../../primitives/queue/steps.ts';
import {
  claimItems,
  completeItem,
  extendClaim,
  failItem,
  releaseItem,
  reportProgress,
} from '../../primitives/queue/work.ts';
import {
  checkWorkflows,
  failStep,
  invokeChild,
  startStep,
  stopStep,
} from '../../primitives/queue/workflow-steps.ts';
import { lastOffset } from '../../primitives/topic.ts';
import { type HeldBytes, Hold, headroomBytes, heldBytesFloor } from './held-bytes.ts';

/**
 * The size charged per call in addition to its data. A call uses about two thirds of that on the
 * heap, which leaves space for the application when the limit is close to the heap's.
 */
export const callOverheadBytes = 1_024;
/** The same for a call that has a value to encode. */
export const valueCallOverheadBytes = 1_408;
/** The same for each further value of a call, and what being a queue item adds to that. */
export const valueOverheadBytes = 320;
export const itemOverheadBytes = 256;
/** The same for operations that make several calls or wait, including one pending call. */
export const operationBytes = {
  lock: 7_168,
  once: 7_168,
  transaction: 6_144,
  result: 5_120,
  compareAndSet: 3_072,
  setting: 3_072,
};
type Operation = keyof typeof operationBytes;
const holdsValues: ReadonlySet<Operation> = new Set(['transaction', 'compareAndSet', 'setting']);
/**
 * The share of the limit that each operation may always use. Otherwise callers that wait for a result
 * or lock would keep out the transactions that they wait for.
 */
const guaranteedShare = 1 / 8;

/**
 * When this many calls are counted as still encoding their values, schedule a reset of that count.
 */
const enteringSoonReset = 4;
/** A call has encoded its value after this many microtasks, unless its schema does I/O. */
const enteringMicrotasks = 12;

/** Set by the entry point, because this layer cannot import Node's modules. */
export const pendingBytesDefault = { max: 2 ** 30 };

/** Reads a key for work that has already started. */
export const getKeyDespiteOverload = { ...getKey };

/**
 * Calls that are never rejected for overload: they finish or release work, so rejecting them would
 * add load. Their number is bounded by the running handlers, held locks and waiting callers.
 */
const essentialRules: ReadonlySet<unknown> = new Set<unknown>([
  ...[openSession, releaseLock, getKeyDespiteOverload],
  // Retried later, these would miss a message, a result or a hook's item.
  ...[lastOffset, awaitItems, stopAwaiting, subscribeHook],
  ...[claimItems, claimStatus, completeItem, extendClaim, failItem, releaseItem],
  ...[readSteps, recordStep, recordResult, suspendItem, resumeItem],
  ...[startStep, failStep, stopStep, invokeChild],
  // Pushes that were already accepted depend on these two operations.
  ...[configureQueue, checkWorkflows],
]);

export interface Sized {
  readonly rule: { readonly name: string };
  readonly args: unknown;
  readonly blobs: readonly Uint8Array[];
}

export class PendingBytes {
  readonly #clock: Clock;
  readonly #max: number;
  #bytes = 0;
  /** Counted apart from `#bytes`, so that accepted operations leave room for their own calls. */
  #reservedBytes = 0;
  readonly #reservedBy = {
    lock: 0,
    once: 0,
    transaction: 0,
    result: 0,
    compareAndSet: 0,
    setting: 0,
  };
  /** Calls that have passed {@link PendingBytes.guard}, and are still encoding their values. */
  #entering = 0;
  /**
   * The size assumed for each call that is still encoding: the largest that any of them declared.
   */
  #enteringBytes = 0;
  /**
   * All calls rejected in one turn share this error. One each, with its stack, would fill the heap
   * too.
   */
  #overload: { readonly error: QuorateError; rejection?: Promise<never> } | undefined;

  /** Whether values have stopped fitting in this turn. Further ones are rejected without being encoded. */
  #isFull = false;
  readonly #held: HeldBytes;

  constructor(clock: Clock, max: number) {
    this.#clock = clock;
    this.#max = max;
    this.#held = {
      total: 0,
      max: Math.max(max, heldBytesFloor),
      clock,
      overloaded: (bytes) => this.#overloaded(bytes).error,
    };
  }

  /**
   * Starts a frequent call, unless the store is overloaded. A synchronous loop would otherwise fill the
   * heap with suspended calls before the first of them is rejected. An exception becomes a rejection.
   * @param start should not be an async function, whose frame would double the memory of the call
   */
  guard<Result>(overheadBytes: number, start: () => Promise<Result>): Promise<Result> {
    try {
      return this.#enter(overheadBytes) ?? start();
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Counts an operation until `unreserve`, or returns its rejection. */
  reserve(kind: Operation): Promise<never> | undefined {
    const { total, max } = this.#held;
    // Reject before the operation encodes a value that could not be held.
    if (total > max + headroomBytes && holdsValues.has(kind)) return this.#rejection(total);
    const bytes = operationBytes[kind];
    const hasShare = this.#reservedBy[kind] >= guaranteedShare * this.#max;
    if (hasShare && this.#reservedBytes + bytes > this.#max)
      return this.#rejection(this.#reservedBytes);
    this.#reservedBytes += bytes;
    this.#reservedBy[kind] += bytes;
    return undefined;
  }

  unreserve(kind: Operation): void {
    this.#reservedBytes -= operationBytes[kind];
    this.#reservedBy[kind] -= operationBytes[kind];
  }

  /** Counts an operation while it runs, or rejects it. An exception becomes a rejection. */
  during<Result>(kind: Operation, start: () => Promise<Result>): Promise<Result> {
    return this.reserve(kind) ?? this.#runReserved(kind, start);
  }

  /** Starts counting the values of an operation that yields before `admit` sees them. */
  hold(): Hold {
    return new Hold(this.#held);
  }

  /** Counts a call and returns its size, or returns the error to reject it with. */
  admit({ rule, args, blobs }: Sized): number | QuorateError {
    if (this.#entering > 0) this.#entering--;
    let bytes = (blobs.length > 0 ? valueCallOverheadBytes : callOverheadBytes) + sizeOf(args);
    for (const blob of blobs) bytes += blob.length;
    if (blobs.length > 1)
      bytes +=
        (blobs.length - 1) * valueOverheadBytes + itemsIn(args as object) * itemOverheadBytes;
    // A single call may exceed the limit, or it could never be made.
    if (this.#bytes + bytes > this.#max && this.#bytes > 0 && !isEssential(rule, args)) {
      this.#isFull ||= this.#overload !== undefined || this.#bytes > this.#max / 2;
      return this.#overloaded(this.#bytes).error;
    }
    this.#bytes += bytes;
    return bytes;
  }

  release(bytes: number): void {
    this.#bytes -= bytes;
    this.#isFull = false;
  }

  #enter(overheadBytes: number): Promise<never> | undefined {
    const bytes = this.#bytes + this.#entering * this.#enteringBytes;
    const mayFit = !this.#isFull || overheadBytes < valueCallOverheadBytes;
    if (bytes === 0 || (mayFit && bytes + overheadBytes <= this.#max)) {
      if (this.#entering === 0 || overheadBytes > this.#enteringBytes)
        this.#enteringBytes = overheadBytes;
      if (++this.#entering === enteringSoonReset) void this.#resetSoon();
      return undefined;
    }
    return this.#rejection(bytes);
  }

  async #runReserved<Result>(kind: Operation, start: () => Promise<Result>): Promise<Result> {
    try {
      return await start();
    } finally {
      this.unreserve(kind);
    }
  }

  #rejection(bytes: number): Promise<never> {
    const overload = this.#overloaded(bytes);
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

  #overloaded(bytes: number): { readonly error: QuorateError; rejection?: Promise<never> } {
    if (this.#overload !== undefined) return this.#overload;
    this.#overload = { error: overloaded(bytes, this.#max) };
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

function isEssential(rule: Sized['rule'], args: unknown): boolean {
  if (essentialRules.has(rule)) return true;
  // Without a `progress` field, this is the worker renewing its claim. A handler's `progress()`
  // always sets the field, even to undefined.
  if (rule === reportProgress) return !Object.hasOwn(args as object, 'progress');
  // Records the end of a `once` or a scheduled run.
  return rule.name === 'write' && (args as { completion?: boolean }).completion === true;
}

function overloaded(pendingBytes: number, pendingBytesMax: number): QuorateError {
  const text = `the store's pending calls hold ${pendingBytes} bytes, and pendingBytesMax is ${pendingBytesMax}: await earlier calls before you make more, or raise the limit`;
  return new QuorateError('store-overloaded', text, { details: { pendingBytes, pendingBytesMax } });
}
