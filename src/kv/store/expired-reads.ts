/**
 * Holds a read back until the expired keys that it covers have been removed. Hiding them instead would
 * let the next leader, a condition or a later page contradict the read.
 */
import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { latin1 } from '../../base/latin1.ts';
import { withoutAdditions } from '../../base/prototypes.ts';
import type { RangeRequest, RangeResponse } from '../../mvcc/request.ts';
import type { Clock } from '../../ports/clock.ts';
import { nextSlice, sleep } from '../../ports/sleep.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { encodeKeys, type KeySpan } from '../../primitives/native/expired-keys.ts';
import type { StoreCommand } from '../../primitives/native/store-machine.ts';
import type { CallOptions } from '../api.ts';
import type { KvMachine } from '../machine.ts';

export interface ExpiredReadsHost {
  readonly machine: KvMachine;
  readonly clock: Clock;
  /** This member's estimate of cluster time. */
  nowMs(): number;
  /** Whether the downtime before this process's start has been counted. */
  isTimeKnown(): boolean;
  /** Whether the log takes `expire` entries. Until then, a read waits for the timers. */
  canExpire(): boolean;
  propose(command: StoreCommand, options: CallOptions): Promise<unknown>;
  /** Rejects if the member is closing, has no leader, or the caller has left. */
  readIndex(options: CallOptions): Promise<void>;
  checkReadable(): void;
}

/** A wait also ends after this time, to notice a lost leader or the counted downtime. */
const recheckMs = 20;
const waitMsDefault = 10_000;

export class ExpiredReads {
  readonly #host: ExpiredReadsHost;
  /** Whether this member has applied the entry that counts the downtime. */
  #hasResumed = false;
  #nextEntry: CancelController | undefined;

  constructor(host: ExpiredReadsHost) {
    this.#host = host;
  }

  /** If false, no read needs to wait. */
  get mayWait(): boolean {
    if (!this.#host.machine.isComplete) return false;
    const nowMs = this.#hasResumed ? this.#host.nowMs() : Infinity;
    return withoutAdditions(() => this.#host.machine.store.expired.mayExist(nowMs));
  }

  /** Call it after each entry. */
  applied(): void {
    this.#nextEntry?.fire(undefined);
    this.#nextEntry = undefined;
  }

  async beforeKeys(keys: readonly ByteString[], options: CallOptions): Promise<void> {
    if (keys.length === 0) return;
    const wait = this.#waiter(options);
    await this.#remove(keys, await this.#nowMs(wait, options), wait, options);
  }

  async beforeRange(request: RangeRequest, options: CallOptions): Promise<void> {
    const [from, end] = [latin1(request.key), latin1(request.rangeEnd)];
    if (end === '') return await this.beforeKeys([from], options);
    // A later page of a listing. Its first page has waited for the whole range.
    if (request.revision > 0) return;
    const { machine, clock } = this.#host;
    const wait = this.#waiter(options);
    const nowMs = await this.#nowMs(wait, options);
    const span: KeySpan = [from, end === '\0' ? undefined : end];
    const search = machine.store.expired.candidatesIn(span, nowMs);
    for (let steps = 0; ; steps++) {
      const { done, value } = this.#inState(() => search.next());
      if (done) return;
      await this.#remove(value, nowMs, wait, options);
      if (steps > 0) await nextSlice(clock);
    }
  }

  /** A transaction reads at the revision of its first read, which can hold other keys that had expired. */
  afterRange({ rangeEnd, revision }: RangeRequest, response: RangeResponse): RangeResponse {
    const [found] = response.kvs;
    if (revision <= 0 || rangeEnd.length > 0 || found === undefined) return response;
    const isGone = this.#host.machine.store.expired.wasOverdue(found, revision);
    return isGone ? { ...response, kvs: [], count: 0 } : response;
  }

  async #nowMs(wait: () => Promise<void>, options: CallOptions): Promise<number> {
    if (!this.#hasResumed) {
      while (!this.#host.isTimeKnown()) await wait();
      await this.#host.readIndex(options);
      this.#hasResumed = true;
    }
    return this.#host.nowMs();
  }

  async #remove(
    keys: readonly ByteString[],
    nowMs: number,
    wait: () => Promise<void>,
    options: CallOptions,
  ): Promise<void> {
    const host = this.#host;
    const { store } = host.machine;
    for (let left = keys; ;) {
      left = this.#inState(() => left.filter((key) => store.expired.has(key, nowMs)));
      if (left.length === 0) return;
      // Only logged time removes a key. For the others, the leader's tick is on its way.
      const overdue = this.#inState(() =>
        left.filter((key) => store.expired.has(key, store.format!.nowMs)),
      );
      if (overdue.length === 0 || !host.canExpire()) await wait();
      else {
        const batch = encodeKeys(overdue);
        await host.propose({ type: 'store', action: 'expire', nowMs: 0, space: 0, batch }, options);
        await host.readIndex(options);
      }
    }
  }

  /** Returns a function that waits for the next entry, until the call's time is up. */
  #waiter(options: CallOptions): () => Promise<void> {
    const { clock } = this.#host;
    const untilMs = clock.monotonicMs() + (options.timeoutMs ?? waitMsDefault);
    return async () => {
      if (clock.monotonicMs() >= untilMs) {
        const text = 'the call covers expired keys that have not been removed yet: try again';
        throw new QuorateError('request-timed-out', text, { maybeApplied: false });
      }
      this.#nextEntry ??= new CancelController();
      const nextEntry = this.#nextEntry;
      await sleep(clock, recheckMs, [nextEntry]);
      if (!nextEntry.aborted || options.signal?.aborted) await this.#host.readIndex(options);
    };
  }

  #inState<Result>(read: () => Result): Result {
    this.#host.checkReadable();
    return withoutAdditions(() => {
      this.#host.machine.store.records.trim(true);
      return read();
    });
  }
}
