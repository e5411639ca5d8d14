/**
 * Locks and elections, compatible with etcd's v3lock and v3election. Each contender creates a key
 * under the name that includes its lease id, and the oldest key wins. Each waiter watches its
 * predecessor, so a release wakes only one.
 *
 * The key's create revision increases with each holder. Protected resources must check it as a
 * fencing token, because a paused holder cannot know that its lease has expired.
 */

import { equalBytes, prefixEnd } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import { joinBytes } from '../base/join-bytes.ts';
import {
  compareOf,
  deleteRequest,
  putRequest,
  rangeRequest,
  txnRequest,
} from '../mvcc/make-request.ts';
import type { KeyValue, PutRequest, RangeRequest, TxnResponse } from '../mvcc/request.ts';
import { AsyncQueue } from '../ports/async-queue.ts';
import type {
  CallOptions,
  KvElections,
  KvKeys,
  KvLeases,
  LeaderKey,
  LockResponse,
  WatchResponse,
  WatchStreamOptions,
} from './api.ts';
import type { LongLivedCallers } from './long-lived-callers.ts';
import { watchRequest } from './watch/watch-request.ts';

const nothing = new Uint8Array();
/** The number of responses buffered for a slow observer before its watch is paused. */
const OBSERVED_MAX = 1024;

type LastingOptions = CallOptions & Pick<WatchStreamOptions, 'requireLeader'>;

export class Elections implements KvElections {
  readonly #keys: KvKeys;
  readonly #leases: KvLeases;
  readonly #callers: LongLivedCallers;

  constructor(keys: KvKeys, leases: KvLeases, callers: LongLivedCallers) {
    this.#keys = keys;
    this.#leases = leases;
    this.#callers = callers;
  }

  async lock(
    { name, lease }: { readonly name: Uint8Array; readonly lease: bigint },
    given: CallOptions = {},
  ): Promise<LockResponse> {
    const options = this.#lasting(given);
    const held = await this.#stand({ name, lease, value: nothing }, options);
    const { revision, kv } = await this.#own(held.key, options);
    if (kv === undefined) {
      throw new QuorateError(
        'lock-session-expired',
        'the lease expired or was revoked while waiting for the lock',
      );
    }
    return { key: held.key, fencingToken: held.createRevision, revision };
  }

  async unlock(key: Uint8Array, options: CallOptions = {}): Promise<{ revision: number }> {
    const { revision } = await this.#keys.deleteRange(deleteRequest(key), options);
    return { revision };
  }

  async campaign(
    request: { readonly name: Uint8Array; readonly lease: bigint; readonly value: Uint8Array },
    given: CallOptions = {},
  ): Promise<{ leader: LeaderKey; revision: number }> {
    const options = this.#lasting(given);
    const { name, lease } = request;
    // As in etcd, the response has the revision at which the campaign began, not at which it won.
    const { key, createRevision, revision } = await this.#stand(request, options);
    return { leader: { name, key, revision: createRevision, lease }, revision };
  }

  async proclaim(
    { leader, value }: { readonly leader: LeaderKey | undefined; readonly value: Uint8Array },
    options: CallOptions = {},
  ): Promise<{ revision: number }> {
    if (leader === undefined) throw leaderMissing();
    const answer = await this.#keys.txn(
      txnRequest(
        [createdAt(leader.key, leader.revision)],
        [putOf(leader.key, value, leader.lease)],
      ),
      options,
    );
    if (!answer.succeeded) {
      throw new QuorateError(
        'election-not-leader',
        'the caller is no longer the leader of this election',
      );
    }
    return { revision: answer.revision };
  }

  async leader(
    name: Uint8Array,
    options: CallOptions = {},
  ): Promise<{ kv: KeyValue; revision: number }> {
    const { kvs, revision } = await this.#keys.range(firstBelow(name), options);
    const kv = kvs[0];
    if (kv === undefined)
      throw new QuorateError('election-no-leader', 'the election has no leader');
    return { kv, revision };
  }

  async *observe(
    name: Uint8Array,
    given: LastingOptions = {},
  ): AsyncIterable<{ kv: KeyValue; revision: number }> {
    const options = this.#lasting(given);
    const from = await this.#keys.range(firstBelow(name), options);
    let leader = from.kvs[0];
    let { revision } = from;
    if (leader !== undefined) yield { kv: leader, revision };
    for await (const response of this.#watch(below(name), revision + 1, options)) {
      for (const { type, kv } of response.events) {
        ({ revision } = response);
        const same = leader !== undefined && equalBytes(kv.key, leader.key);
        if (type === 'delete' && same) {
          leader = await this.#firstAt(name, kv.modRevision, options);
        } else if (type === 'put' && (same || leader === undefined)) leader = kv;
        else continue;
        if (leader !== undefined) yield { kv: leader, revision };
      }
    }
  }

  async resign(
    leader: LeaderKey | undefined,
    options: CallOptions = {},
  ): Promise<{ revision: number }> {
    if (leader === undefined) throw leaderMissing();
    const { revision } = await this.#keys.txn(
      txnRequest([createdAt(leader.key, leader.revision)], [deleteRequest(leader.key)]),
      options,
    );
    return { revision };
  }

  /**
   * The options for a long wait, with a caller that stays valid when unrelated access rules change.
   */
  #lasting(options: LastingOptions): LastingOptions {
    const { credentials, signal, timeoutMs, requireLeader } = options;
    const caller = credentials
      ? this.#callers.of(credentials)
      : this.#callers.lasting(options.caller);
    return { caller, signal, timeoutMs, requireLeader };
  }

  /** Creates the contender's key under the name, and waits until it is the oldest. */
  async #stand(
    request: { readonly name: Uint8Array; readonly lease: bigint; readonly value: Uint8Array },
    options: CallOptions,
  ): Promise<{ key: Uint8Array; createRevision: number; revision: number }> {
    let { lease } = request;
    // Without a lease, etcd grants one for 60 seconds that is never renewed.
    if (lease === 0n)
      ({ id: lease } = await this.#leases.leaseGrant({ id: 0n, ttlSeconds: 60 }, options));
    const prefix = below(request.name);
    const key = joinBytes([prefix, text(lease.toString(16))]);
    const answer = await this.#keys.txn(
      txnRequest(
        [createdAt(key, 0)],
        [putOf(key, request.value, lease), rangeRequest(key)],
        [rangeRequest(key)],
      ),
      options,
    );
    const kv = kvOf(answer);
    const createRevision = answer.succeeded ? answer.revision : kv!.createRevision;
    if (!answer.succeeded && !equalBytes(kv!.value, request.value)) {
      const leader = { name: request.name, key, revision: createRevision, lease };
      await this.proclaim({ leader, value: request.value }, options);
    }
    try {
      await this.#waitForOlder(prefix, createRevision, options);
    } catch (error) {
      // A canceled waiter must not block those queued after it.
      if (options.signal?.aborted === true) await this.#withdraw(key, options);
      throw error;
    }
    return { key, createRevision, revision: answer.revision };
  }

  async #waitForOlder(prefix: Uint8Array, created: number, options: CallOptions): Promise<void> {
    for (;;) {
      const request = {
        ...last(prefix),
        sortTarget: 'create' as const,
        maxCreateRevision: created - 1,
      };
      const { kvs, revision } = await this.#keys.range(request, options);
      const before = kvs[0];
      if (before === undefined) return;
      await this.#untilDeleted(before.key, revision + 1, options);
    }
  }

  async #untilDeleted(key: Uint8Array, from: number, options: CallOptions): Promise<void> {
    for await (const { events } of this.#watch(key, from, options, true)) {
      if (events.some(({ type }) => type === 'delete')) return;
    }
  }

  async #withdraw(key: Uint8Array, { caller }: CallOptions): Promise<void> {
    await this.#keys.deleteRange(deleteRequest(key), { caller }).catch(() => {});
  }

  async #own(
    key: Uint8Array,
    options: CallOptions,
  ): Promise<{ revision: number; kv: KeyValue | undefined }> {
    const { revision, kvs } = await this.#keys.range(rangeRequest(key), options);
    return { revision, kv: kvs[0] };
  }

  async #firstAt(
    name: Uint8Array,
    revision: number,
    options: CallOptions,
  ): Promise<KeyValue | undefined> {
    const { kvs } = await this.#keys.range({ ...firstBelow(name), revision }, options);
    return kvs[0];
  }

  /** Watches a prefix, or one key if `single`, and yields the responses that have events. */
  async *#watch(
    key: Uint8Array,
    startRevision: number,
    { caller, signal, requireLeader }: LastingOptions,
    single = false,
  ): AsyncIterable<WatchResponse> {
    const queue = new AsyncQueue<WatchResponse>({
      limit: OBSERVED_MAX,
      onDrain: () => stream.resume(),
    });
    const stream = this.#keys.watch(
      { send: (response) => queue.push(response), ended: (error) => queue.end({ error }) },
      { caller, requireLeader },
    );
    const abort = (): void => {
      queue.end({
        error: new QuorateError('request-canceled', 'the request was aborted by the caller'),
      });
    };
    if (signal?.aborted === true) abort();
    signal?.addEventListener('abort', abort, { once: true });
    const rangeEnd = single ? nothing : prefixEnd(key)!;
    stream.create(watchRequest({ key, rangeEnd, startRevision }));
    try {
      for await (const response of queue) {
        if (response.compactRevision > 0)
          throw new QuorateError('compacted', 'the election observer fell too far behind');
        if (response.canceled) {
          throw response.cancelReason ?? new QuorateError('watch-canceled', 'canceled');
        }
        if (response.events.length > 0) yield response;
      }
    } finally {
      signal?.removeEventListener('abort', abort);
      stream.close();
    }
  }
}

function leaderMissing(): QuorateError {
  return new QuorateError('election-leader-missing', 'the request has no leader key');
}

/** The key prefix of a lock or election. */
function below(name: Uint8Array): Uint8Array {
  return joinBytes([name, text('/')]);
}

function text(value: string): Uint8Array {
  return new TextEncoder().encode(value);
}

function createdAt(key: Uint8Array, createRevision: number) {
  return compareOf(key, 'equal', { target: 'create', createRevision });
}

function putOf(key: Uint8Array, value: Uint8Array, lease: bigint): PutRequest {
  return putRequest(key, value, { lease });
}

/** A request for the most recently created key with this prefix. */
function last(prefix: Uint8Array): RangeRequest {
  const newest = { limit: 1, sortOrder: 'descend', sortTarget: 'create' } as const;
  return rangeRequest(prefix, { prefix: true, ...newest });
}

/** A request for the oldest key under a name, which is the current holder's. */
function firstBelow(name: Uint8Array): RangeRequest {
  return { ...last(below(name)), sortOrder: 'ascend' };
}

function kvOf({ responses }: TxnResponse): KeyValue | undefined {
  const answer = responses.at(-1);
  return answer?.type === 'range' ? answer.kvs[0] : undefined;
}
