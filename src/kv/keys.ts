/** Reads and writes of keys. Only writes need an entry in the log. */

import { successorOf } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import { checkRequest, consumesSpace, onlyReads } from '../mvcc/check-request.ts';
import type { KeyHistoryPart, KeyHistoryRequest } from '../mvcc/key-history.ts';
import { rangeRequest } from '../mvcc/make-request.ts';
import type {
  CompactRequest,
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnOperation,
  TxnRequest,
  TxnResponse,
} from '../mvcc/request.ts';
import type { Clock } from '../ports/clock.ts';
import { Lane } from '../ports/scheduler.ts';
import { nextSlice } from '../ports/sleep.ts';
import { ownPrefix } from '../primitives/native/store-machine.ts';
import type {
  CallOptions,
  KvKeys,
  ReadOptions,
  WatchSink,
  WatchStream,
  WatchStreamOptions,
} from './api.ts';
import type { Housekeeping } from './housekeeping.ts';
import type { Logins } from './logins.ts';
import type { LongLivedCallers } from './long-lived-callers.ts';
import { LongReads } from './long-reads.ts';
import type { KvMachine } from './machine.ts';
import type { Proposer } from './proposer.ts';
import { RemainingCounts } from './remaining-counts.ts';
import type { ExpiredReads } from './store/expired-reads.ts';
import { coversRecords, withRecords } from './store/record-range.ts';
import type { WatchHub } from './watch/watch-hub.ts';

/** The number of keys in one chunk of a streamed range. */
const STREAMED_KEYS = 1000;
const unpacedReadsMax = 4;

export class Keys implements KvKeys {
  readonly #proposer: Proposer;
  readonly #machine: KvMachine;
  readonly #logins: Logins;
  readonly #callers: LongLivedCallers;
  readonly #hub: WatchHub;
  readonly #housekeeping: Housekeeping;
  readonly #operationsMax: number;
  readonly #clock: Clock;
  /** One read index releases many reads at once, so bounding each does not bound the turn. */
  readonly #scans: Lane;
  /** Separate, so that locks, elections and schedules wait for no listing of more than one key. */
  readonly #coordinationScans: Lane;
  readonly #longReads: LongReads;
  readonly #expiredReads: ExpiredReads;
  readonly #remaining = new RemainingCounts();

  constructor(init: {
    readonly proposer: Proposer;
    readonly machine: KvMachine;
    readonly logins: Logins;
    readonly callers: LongLivedCallers;
    readonly hub: WatchHub;
    readonly housekeeping: Housekeeping;
    readonly operationsMax: number;
    readonly clock: Clock;
    readonly expiredReads: ExpiredReads;
  }) {
    this.#proposer = init.proposer;
    this.#machine = init.machine;
    this.#logins = init.logins;
    this.#callers = init.callers;
    this.#hub = init.hub;
    this.#housekeeping = init.housekeeping;
    this.#operationsMax = init.operationsMax;
    this.#clock = init.clock;
    this.#expiredReads = init.expiredReads;
    this.#scans = new Lane(init.clock);
    this.#coordinationScans = new Lane(init.clock);
    this.#longReads = new LongReads(init.clock, this.#scans);
    init.machine.onReplaced(() => this.#remaining.clear());
  }

  async range(request: RangeRequest, options: ReadOptions = {}): Promise<RangeResponse> {
    checkRequest(request);
    await this.#readable(options);
    // A serializable read must work without a quorum, which a removal needs.
    if (options.serializable !== true && this.#expiredReads.mayWait) {
      this.#machine.checkOperation(options.caller, request);
      await this.#expiredReads.beforeRange(request, options);
    }
    if (!isScan(request))
      return this.#expiredReads.afterRange(request, await this.#readRange(request, options));
    const lane = coordinates(request) ? this.#coordinationScans : this.#scans;
    return await this.#paced(lane, options, () => this.#readRange(request, options));
  }

  /** Runs a scan in its turn. Meanwhile the caller may leave, or a snapshot may replace the state. */
  #paced<Response>(
    lane: Lane,
    options: ReadOptions,
    scan: () => Promise<Response>,
  ): Promise<Response> {
    return lane.run(() => {
      this.#rejectIfEnded(options);
      if (this.#machine.isComplete) return scan();
      return this.#complete(options).then(() => this.#paced(lane, options, scan));
    });
  }

  async #readRange(request: RangeRequest, options: ReadOptions): Promise<RangeResponse> {
    this.#machine.checkOperation(options.caller, request);
    if (coversRecords(this.#machine, request)) {
      while (this.#machine.saveSome()) await this.#pause(options);
      while (!this.#machine.isComplete) await this.#proposer.untilComplete(options);
    }
    const promoted = this.#promoteLocks(request, options);
    if (promoted !== undefined) await promoted;
    const { model } = this.#machine;
    if (coversRecords(this.#machine, request))
      return withRecords(this.#machine, request, model.range(request), () => this.#pause(options));
    const count = this.#remaining.take(request);
    const long = model.longRange(request, undefined, count);
    let answer = long === undefined ? model.shortRange(request, count) : undefined;
    answer ??= await this.#longReads.read(long ?? model.longRange(request, 0, count)!, () =>
      this.#rejectIfEnded(options),
    );
    if (answer === undefined) return this.range(request, options);
    this.#remaining.remember(request, answer);
    return answer;
  }

  /** Waits until local state is complete and, unless the read is serializable, up to date. */
  #readable(options: ReadOptions): Promise<void> {
    return options.serializable === true
      ? this.#complete(options)
      : this.#proposer.readIndex(options);
  }

  async #complete(options: ReadOptions): Promise<void> {
    // Wait for a snapshot that is being installed. It is at least as new as the state that it
    // replaces.
    while (!this.#machine.isComplete) await this.#proposer.untilComplete(options);
    rejectIfGone(options);
  }

  /**
   * Fast-path locks are held without a key. Writes the keys of those in this range, so that the
   * read sees them; undefined if there are none. A serializable read must work without a quorum, so
   * it skips this and misses them.
   */
  #promoteLocks(
    request: RangeRequest | TxnRequest,
    options: ReadOptions,
  ): Promise<void> | undefined {
    const promotion = options.serializable ? undefined : this.#machine.promotionFor(request);
    if (promotion === undefined) return undefined;
    const { signal, timeoutMs } = options;
    return this.#proposer
      .propose(promotion, { signal, timeoutMs, asMember: true })
      .then(() => this.#readable({ ...options, serializable: true }));
  }

  async #pause(options: ReadOptions): Promise<void> {
    await nextSlice(this.#clock);
    this.#rejectIfEnded(options);
  }

  #rejectIfEnded(options: ReadOptions): void {
    rejectIfGone(options);
    if (this.#proposer.closed)
      throw new QuorateError('server-stopped', 'the key-value service has stopped');
  }

  async *rangeStream(
    request: RangeRequest,
    options: ReadOptions = {},
  ): AsyncIterable<RangeResponse> {
    const inKeyOrder = request.sortTarget === 'key' && request.sortOrder !== 'descend';
    const filtered =
      request.minModRevision > 0 ||
      request.maxModRevision > 0 ||
      request.minCreateRevision > 0 ||
      request.maxCreateRevision > 0;
    // These queries need the whole result in memory anyway, so they are sent as one chunk.
    if (!inKeyOrder || filtered || request.countOnly || request.rangeEnd.length === 0) {
      yield await this.range(request, options);
      return;
    }
    const { signal, timeoutMs } = options;
    let { caller } = options;
    let { key } = request;
    let delivered = 0;
    let first: RangeResponse | undefined;
    for (;;) {
      const left = request.limit > 0 ? request.limit - delivered : STREAMED_KEYS;
      const limit = Math.min(left, STREAMED_KEYS);
      const revision = first?.revision ?? request.revision;
      const at = first === undefined || request.revision > 0 ? request.revision : revision;
      const serializable = first === undefined ? options.serializable : true;
      const part = await this.range(
        { ...request, key, limit, revision: at },
        { caller, signal, timeoutMs, serializable },
      );
      caller = this.#callers.lasting(caller);
      first ??= part;
      delivered += part.kvs.length;
      const last = part.kvs.at(-1);
      const done = !part.more || last === undefined || delivered === request.limit;
      yield {
        ...part,
        revision: first.revision,
        count: done ? first.count : 0,
        more: done && part.more,
      };
      if (done) return;
      key = successorOf(last.key);
    }
  }

  async keyHistory(request: KeyHistoryRequest, options: ReadOptions = {}): Promise<KeyHistoryPart> {
    const single = rangeRequest(request.key);
    checkRequest(single);
    await this.#readable(options);
    this.#machine.checkOperation(options.caller, single);
    return this.#machine.model.keyHistory(request);
  }

  put(request: PutRequest, options: CallOptions = {}): Promise<PutResponse> {
    return this.#write(request, options);
  }

  deleteRange(
    request: DeleteRangeRequest,
    options: CallOptions = {},
  ): Promise<DeleteRangeResponse> {
    return this.#write(request, options);
  }

  async txn(request: TxnRequest, options: ReadOptions = {}): Promise<TxnResponse> {
    if (!onlyReads(request)) return this.#write(request, options);
    checkRequest(request, this.#operationsMax);
    await this.#readable(options);
    if (readsFewKeys(request)) return await this.#readTxn(request, options);
    return await this.#paced(this.#scans, options, () => this.#readTxn(request, options));
  }

  async #readTxn(request: TxnRequest, options: ReadOptions): Promise<TxnResponse> {
    this.#machine.checkOperation(options.caller, request);
    const promoted = this.#promoteLocks(request, options);
    if (promoted !== undefined) await promoted;
    const { model } = this.#machine;
    const long = model.longRead(request);
    if (long === undefined) return model.read(request);
    const answer = await this.#longReads.read(long, () => this.#rejectIfEnded(options));
    return answer ?? this.txn(request, options);
  }

  async compact(
    { revision, physical }: CompactRequest & { readonly physical: boolean },
    options: CallOptions = {},
  ): Promise<{ revision: number }> {
    // Release 0.1 checks less strictly when it applies the entry, so check for root here.
    this.#logins.checkAdmin(options.caller);
    const command = { type: 'compact', revision } as const;
    const outcome = await this.#logins.propose<{ revision: number }>(command, options);
    if (physical) await this.#housekeeping.compacted();
    return { revision: outcome.revision };
  }

  watch(sink: WatchSink, options: WatchStreamOptions = {}): WatchStream {
    const { credentials } = options;
    const caller = this.#callers.lasting(options.caller);
    const identify = () => (credentials ? this.#callers.of(credentials) : caller);
    return this.#hub.open(sink, options, identify);
  }

  /** Not `async`, which would cost an extra promise per write. */
  #write<Response>(
    request: Exclude<TxnOperation, RangeRequest>,
    options: CallOptions,
  ): Promise<Response> {
    try {
      checkRequest(request, this.#operationsMax);
      // Checked again on apply. This check only keeps denied requests out of the log.
      this.#machine.checkOperation(options.caller, request);
      if (consumesSpace(request) && !this.#housekeeping.hasSpace)
        return this.#housekeeping.refuse();
      return this.#proposer.propose<Response>(request, options);
    } catch (error) {
      return Promise.reject(error);
    }
  }
}

function isScan({ rangeEnd }: { readonly rangeEnd: Uint8Array }): boolean {
  return rangeEnd.length > 0;
}

function readsFewKeys({ compare, success, failure }: TxnRequest): boolean {
  if (compare.length + success.length + failure.length > unpacedReadsMax) return false;
  return (
    !compare.some(isScan) &&
    ![...success, ...failure].some((read) => read.type === 'range' && isScan(read))
  );
}

/** etcd's locks and elections read the first or last key of a prefix. The store's read its own keys. */
function coordinates({ key, limit }: RangeRequest): boolean {
  return limit === 1 || ownPrefix.every((byte, at) => key[at] === byte);
}

function rejectIfGone({ signal }: ReadOptions): void {
  if (signal?.aborted === true) {
    throw new QuorateError('request-canceled', 'the request was aborted by the caller');
  }
}
