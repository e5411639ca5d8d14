/**
 * Calls that wait for their result. All share one timer and one list, because a timer and two signal
 * listeners per call would cost more than the call itself.
 */
import { type Behaviour, isBehaviour } from '../../base/behaviours.ts';
import { whenFired } from '../../base/cancel-signal.ts';
import { checkNumber } from '../../base/check-number.ts';
import { has } from '../../base/prototypes.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import { after } from '../../ports/sleep.ts';
import { write } from '../../primitives/keys.ts';
import type { AnyRule } from '../../primitives/view.ts';
import { aborted, type CallLimits, storeClosed, timedOut } from '../backends/calls/deadline.ts';
import { withOutcome } from '../backends/calls/failures.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';
import type { PendingBytes } from './pending-bytes.ts';

export interface Reply<Value> {
  readonly value: Value;
  /** The store's revision after the call. */
  readonly revision: number;
  readonly blobs: readonly Uint8Array[];
  /** The store's time, on the scale of the times in `value`. */
  readonly nowMs: number;
}

/** Gets the outcome of a call. Its methods run while a response is handled, and must not throw. */
export interface Receiver<Value> {
  resolve(reply: Reply<Value>): void;
  reject(error: unknown): void;
}

/**
 * Settles a promise with one field of the reply. Picking the field with `then` would cost a second
 * promise.
 */
export class FieldReceiver<Value, Field extends keyof Reply<Value>> implements Receiver<Value> {
  readonly promise: Promise<Reply<Value>[Field]>;
  reject!: (error: unknown) => void;
  readonly #field: Field;
  #resolve!: (result: Reply<Value>[Field]) => void;

  constructor(field: Field) {
    this.#field = field;
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.reject = reject;
    });
  }

  resolve(reply: Reply<Value>): void {
    this.#resolve(reply[this.#field]);
  }
}

export class StoreCall {
  readonly rule: AnyRule;
  readonly args: unknown;
  readonly blobs: readonly Uint8Array[];
  settled = false;
  /** Whether any attempt so far may have taken effect, or may still. */
  maybeApplied = false;
  onSettled: ((call: StoreCall) => void) | undefined;
  /** The size that this call counts towards `pendingBytesMax`. */
  bytes = 0;
  tracker: PendingCalls | undefined;
  timeoutMs = 0;
  deadlineMs = 0;
  hasOwnTimeout = false;
  /** How long its result is of use, and until when. See `backlog.ts`. */
  wantedMs = Number.POSITIVE_INFINITY;
  wantedUntilMs = Number.POSITIVE_INFINITY;
  unlisten: Cancel | undefined;
  previous: { next: StoreCall | undefined } | undefined;
  next: StoreCall | undefined;
  readonly #receiver: Receiver<unknown>;

  constructor(
    rule: AnyRule,
    args: unknown,
    blobs: readonly Uint8Array[],
    receiver: Receiver<unknown>,
  ) {
    this.rule = rule;
    this.args = args;
    this.blobs = blobs;
    this.#receiver = receiver;
  }

  /** The feature that every member must support before this call is sent. */
  get feature(): Behaviour | undefined {
    const { needs, since } = this.rule;
    const needed = needs?.(this.args);
    return isBehaviour(needed) ? needed : isBehaviour(since) ? since : undefined;
  }

  /** Whether dropping it would add load. A commit is essential only because its values are counted already. */
  get finishesWork(): boolean {
    const { rule, args } = this;
    if (rule.name === write.name)
      return has(args as object, 'completion') && Object(args).completion === true;
    return rule.isEssential?.(args) === true;
  }

  resolve(reply: Reply<unknown>): void {
    if (this.#settle()) this.#receiver.resolve(reply);
  }

  reject(error: unknown): void {
    if (this.#settle()) this.#receiver.reject(withOutcome(error, this.maybeApplied));
  }

  /**
   * Rejects a call that was not admitted, without keeping its data meanwhile. It waits for the end of
   * the turn, so that a caller that retries at once cannot starve the event loop.
   */
  rejectLater(clock: Clock, error: unknown): void {
    const receiver = this.#receiver;
    clock.endOfTurn(() => receiver.reject(error));
  }

  #settle(): boolean {
    if (this.settled) return false;
    this.settled = true;
    if (this.previous !== undefined) this.previous.next = this.next;
    if (this.next !== undefined) this.next.previous = this.previous;
    this.previous = undefined;
    this.next = undefined;
    this.tracker?.untrack(this);
    this.unlisten?.();
    this.onSettled?.(this);
    return true;
  }
}

export class PendingCalls {
  /** Why the latest attempt failed, for the message of a timeout. */
  lastFailure: unknown;
  count = 0;
  /** When the latest batch of each kind was answered. */
  readonly answeredMs = { queries: Number.NEGATIVE_INFINITY, commands: Number.NEGATIVE_INFINITY };
  readonly #client: RetryingClient;
  readonly #bytes: PendingBytes;
  readonly #head: { next: StoreCall | undefined } = { next: undefined };
  #timerAtMs = Number.POSITIVE_INFINITY;
  #cancelTimer: Cancel = () => {};

  constructor(client: RetryingClient, bytes: PendingBytes) {
    this.#bytes = bytes;
    this.#client = client;
    client.closed.addEventListener('abort', () => {
      this.#cancelTimer();
      while (this.#head.next !== undefined) this.#head.next.reject(storeClosed());
    });
  }

  /** Enforces the call's limits. Returns false if they are exceeded already. */
  track(call: StoreCall, limits: CallLimits): boolean {
    const { signal, timeoutMs = this.#client.timeoutMs } = limits;
    const { clock, closed } = this.#client;
    if (!(timeoutMs > 0) || signal?.aborted || closed.aborted) {
      checkNumber('timeoutMs', timeoutMs, { min: Number.NEGATIVE_INFINITY });
      const error = signal?.aborted
        ? aborted(signal.reason)
        : closed.aborted
          ? storeClosed()
          : timedOut(timeoutMs);
      call.rejectLater(clock, withOutcome(error, false));
      return false;
    }
    const bytes = this.#bytes.admit(call);
    if (typeof bytes !== 'number') {
      call.rejectLater(clock, bytes);
      return false;
    }
    call.bytes = bytes;
    call.tracker = this;
    this.count++;
    call.timeoutMs = timeoutMs;
    call.hasOwnTimeout = limits.timeoutMs !== undefined;
    call.wantedMs = limits.wantedMs ?? timeoutMs;
    const nowMs = clock.monotonicMs();
    call.deadlineMs = nowMs + timeoutMs;
    call.wantedUntilMs = nowMs + call.wantedMs;
    call.previous = this.#head;
    call.next = this.#head.next;
    if (call.next !== undefined) call.next.previous = call;
    this.#head.next = call;
    if (signal) call.unlisten = whenFired([signal], (reason) => call.reject(aborted(reason)));
    if (call.deadlineMs < this.#timerAtMs) this.#arm(call.deadlineMs);
    return true;
  }

  untrack(call: StoreCall): void {
    this.count--;
    this.#bytes.release(call.bytes);
  }

  #arm(atMs: number): void {
    const { clock } = this.#client;
    this.#cancelTimer();
    this.#timerAtMs = atMs;
    this.#cancelTimer = after(clock, atMs - clock.monotonicMs(), () => this.#expire(atMs));
  }

  #expire(dueMs: number): void {
    const nowMs = Math.max(dueMs, this.#client.clock.monotonicMs());
    const expired: StoreCall[] = [];
    let earliestMs = Number.POSITIVE_INFINITY;
    for (let call = this.#head.next; call !== undefined; call = call.next) {
      // Its retry would go to the back of the queue, so it keeps its place for as long as the queue moves.
      if (call.deadlineMs <= nowMs && !call.hasOwnTimeout && call.finishesWork)
        call.deadlineMs =
          this.answeredMs[call.rule.query ? 'queries' : 'commands'] + call.timeoutMs;
      if (call.deadlineMs <= nowMs) expired.push(call);
      else earliestMs = Math.min(earliestMs, call.deadlineMs);
    }
    this.#arm(earliestMs);
    for (const call of expired.reverse()) {
      call.reject(this.#client.explain(timedOut(call.timeoutMs), this.lastFailure));
    }
  }
}
