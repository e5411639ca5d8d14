/**
 * Tells waiters when a lock is theirs. One watch per contended lock mirrors its queue, so a release
 * grants the lock to the next waiter without another request.
 */

import { CancelController, type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { latin1 } from '../../base/latin1.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { KeyEvent } from '../../mvcc/request.ts';
import { after } from '../../ports/sleep.ts';
import { type ByteString, toBytes, toText } from '../../primitives/byte-string.ts';
import { hasCode } from '../backends/calls/failures.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';
import { perStore } from '../runtime/per-store.ts';
import { ContenderQueue } from './contender-queue.ts';

/**
 * How a wait for a lock ended. `taken`: others still hold it. `gone`: the waiter's key was deleted,
 * or a signal fired.
 */
export type Turn = 'granted' | 'taken' | 'gone';

export interface Contender {
  readonly prefix: ByteString;
  readonly key: ByteString;
  readonly token: number;
}

interface Waiter extends Contender {
  /** Whether the waiter's `waitMs` has passed. */
  expired: boolean;
  settle(turn: Turn | Promise<never>): void;
}

/**
 * The reason for ending a watch whose cluster may have been restored. The lock is then read again.
 */
const readAgain = Symbol('read again');

export class LockWatches {
  readonly #client: RetryingClient;
  readonly #watches = new Map<ByteString, LockWatch>();

  constructor(client: RetryingClient) {
    this.#client = client;
  }

  has(prefix: ByteString): boolean {
    return this.#watches.has(prefix);
  }

  /** Hands a released lock to a waiter in this process without waiting for the watch event. */
  released(contender: Contender): void {
    this.#watches.get(contender.prefix)?.released(contender);
  }

  /** @throws QuorateError `access-denied` */
  turnOf(
    { prefix, key, token }: Contender,
    waitMs: number,
    signals: readonly CancelSignal[],
  ): Promise<Turn> {
    return new Promise((resolve) => {
      if (signals.some(({ aborted }) => aborted)) return resolve('gone');
      const watch = this.#watches.getOrInsertComputed(
        prefix,
        () => new LockWatch(this.#client, prefix),
      );
      const settle: Waiter['settle'] = (turn) => {
        cancel();
        unlisten();
        if (watch.remove(waiter)) this.#watches.delete(prefix);
        resolve(turn);
      };
      const waiter: Waiter = { prefix, key, token, expired: waitMs <= 0, settle };
      const unlisten = whenFired(signals, () => settle('gone'));
      const cancel = after(this.#client.clock, waitMs, () => {
        waiter.expired = true;
        watch.decide([key]);
      });
      watch.add(waiter);
    });
  }
}

class LockWatch {
  readonly #waiters = new Map<ByteString, Waiter>();
  readonly #stopped = new CancelController();
  /** The lock's holders and waiters as of `#revision`. */
  #contenders = new ContenderQueue();
  #revision = 0;

  constructor(client: RetryingClient, prefix: ByteString) {
    const task = {
      action: 'watch a lock',
      fields: { key: toText(prefix) },
      signal: this.#stopped,
      isFinal: (error: unknown) => hasCode(error, 'access-denied'),
    };
    client
      .supervise(task, async () => {
        while (!this.#stopped.aborted) await this.#follow(client, prefix);
      })
      .catch((error: unknown) => {
        for (const waiter of this.#waiters.values()) waiter.settle(Promise.reject(error));
      });
  }

  add(waiter: Waiter): void {
    this.#waiters.set(waiter.key, waiter);
    this.decide([waiter.key]);
  }

  /** Removes a waiter. Returns whether it was the last one, which stops the watch. */
  remove({ key }: Waiter): boolean {
    this.#waiters.delete(key);
    if (this.#waiters.size === 0) this.#stopped.fire(undefined);
    return this.#stopped.aborted;
  }

  released({ key, token }: Contender): void {
    if (this.#contenders.get(key) !== token) return;
    this.#contenders.delete(key);
    this.decide([]);
  }

  /** Grants the lock to the oldest contenders, and ends the waits in `keys` that cannot get it. */
  decide(keys: Iterable<ByteString>): void {
    const contenders = this.#contenders;
    for (const key of contenders.admit()) this.#grant(key);
    for (const key of keys) {
      if (contenders.isAdmitted(key)) this.#grant(key);
      const waiter = this.#waiters.get(key);
      if (waiter === undefined || waiter.token > this.#revision) continue;
      if (this.#contenders.get(key) !== waiter.token) waiter.settle('gone');
      else if (waiter.expired) waiter.settle('taken');
    }
  }

  #grant(key: ByteString): void {
    const waiter = this.#waiters.get(key);
    if (waiter !== undefined && waiter.token === this.#contenders.get(key))
      waiter.settle('granted');
  }

  async #follow(client: RetryingClient, prefix: ByteString): Promise<void> {
    const request = rangeRequest(toBytes(prefix), { prefix: true, keysOnly: true });
    const joined = [...this.#waiters.values()];
    const { kvs, revision } = await client.range(request, { signal: this.#stopped });
    const oldestFirst = kvs.toSorted((a, b) => a.createRevision - b.createRevision);
    this.#contenders = new ContenderQueue();
    for (const { key, createRevision } of oldestFirst)
      this.#contenders.set(latin1(key), createRevision);
    this.#revision = revision;
    // A token above the cluster's revision dates from before a restore, so that waiter's key is
    // gone.
    for (const waiter of joined)
      if (waiter.token > revision && this.#waiters.get(waiter.key) === waiter)
        waiter.settle('gone');
    this.decide(this.#waiters.keys());
    if (this.#stopped.aborted) return;
    const ended = new CancelController();
    const watch = client.backend.watch(
      { key: request.key, rangeEnd: request.rangeEnd, startRevision: revision + 1 },
      {
        received: (events) => ended.aborted || this.#apply(events),
        servedBy: (_, mayHaveRestarted) => {
          if (mayHaveRestarted) ended.fire(readAgain);
        },
        ended: (error) => ended.fire(error),
      },
    );
    await new Promise((resolve) => whenFired([this.#stopped, ended], resolve));
    watch.close();
    if (!this.#stopped.aborted && ended.reason !== readAgain) throw ended.reason;
  }

  /**
   * Applies all events before granting the lock: a revoked lease deletes a holder and waiters
   * together.
   */
  #apply(events: readonly KeyEvent[]): true {
    const keys = events.map(({ type, kv }) => {
      const key = latin1(kv.key);
      if (type === 'put') this.#contenders.set(key, kv.createRevision);
      else this.#contenders.delete(key);
      this.#revision = kv.modRevision;
      return key;
    });
    this.decide(keys);
    return true;
  }
}

export const lockWatchesOf = perStore(({ client }) => new LockWatches(client));
