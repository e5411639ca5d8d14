/**
 * Runs the store's operations ("rules") against etcd's API: read, compute, commit with compares,
 * and retry on conflict.
 */

import { CancelController } from '../../../base/cancel-signal.ts';
import { QuorateError } from '../../../base/errors.ts';
import { shortLived } from '../../../base/short-lived.ts';
import { deleteRequest, putRequest, txnRequest } from '../../../mvcc/make-request.ts';
import type { RangeRequest, RangeResponse, TxnOperation } from '../../../mvcc/request.ts';
import { endOfTurn } from '../../../ports/sleep.ts';
import { toBytes, toText } from '../../../primitives/byte-string.ts';
import type { AttemptLimits } from '../../backends/backend.ts';
import { hasCode } from '../../backends/calls/failures.ts';
import type { RetryingClient } from '../../backends/calls/retrying-client.ts';
import { Backlog } from '../backlog.ts';
import type { PendingCalls, StoreCall } from '../calls.ts';
import type { ClusterMode } from '../cluster-mode.ts';
import type { SessionKeeper } from '../session.ts';
import { ContentionBackoff } from './contention-backoff.ts';
import { HistoryCheck } from './history-check.ts';
import { type LaneSpec, laneOf } from './lanes.ts';
import { SharedLeases } from './shared-leases.ts';
import { type Hint, missing, Snapshot, SnapshotView } from './snapshot-view.ts';
import { type Retry, Writer, type Written } from './writer.ts';

export interface OptimisticInit {
  readonly client: RetryingClient;
  readonly pending: PendingCalls;
  readonly cluster: ClusterMode;
  readonly sessions: SessionKeeper;
  /** Hands calls back to be sent as native commands, because the cluster has switched to them. */
  reroute(calls: readonly StoreCall[]): void;
}

interface Lane extends LaneSpec {
  queue: StoreCall[];
  /** How many of the queued calls have already timed out or been aborted. */
  abandoned: number;
  running: boolean;
  hint?: Hint | undefined;
  readonly backoff: ContentionBackoff | undefined;
}

type Outcome =
  | { readonly ok: true; readonly value: unknown; readonly blobs: Uint8Array[] }
  | { readonly ok: false; readonly error: unknown };

const lanesMax = 10_000;
const laneBytesMax = 256 * 1024;
const readsAtOnce = 48;

export class OptimisticExecutor {
  readonly #init: OptimisticInit;
  readonly #writer: Writer;
  readonly #leases: SharedLeases;
  readonly #history: HistoryCheck;
  readonly #lanes = new Map<string, Lane>();

  constructor(init: OptimisticInit) {
    this.#init = init;
    this.#writer = new Writer(init.client, init.sessions);
    this.#leases = new SharedLeases(init.client);
    this.#history = new HistoryCheck(init.client);
  }

  add(call: StoreCall): void {
    this.#init.cluster.refresh();
    const spec = laneOf(call);
    if (spec === undefined) return void this.#run([call]);
    const lane = this.#lanes.get(spec.name) ?? this.#newLane(spec);
    lane.queue.push(call);
    call.onSettled = shortLived(() => {
      if (2 * ++lane.abandoned < lane.queue.length) return;
      lane.queue = lane.queue.filter(({ settled }) => !settled);
      lane.abandoned = 0;
    });
    if (!lane.running) void this.#drain(lane);
  }

  #newLane(spec: LaneSpec): Lane {
    if (this.#lanes.size % lanesMax === 0) {
      for (const [name, { running }] of this.#lanes) if (!running) this.#lanes.delete(name);
    }
    const backoff = spec.isRecord
      ? new ContentionBackoff(this.#init.client, toText(spec.name))
      : undefined;
    const lane = { ...spec, queue: [], abandoned: 0, running: false, backoff };
    this.#lanes.set(spec.name, lane);
    return lane;
  }

  async #drain(lane: Lane): Promise<void> {
    const { clock } = this.#init.client;
    const backlog = new Backlog(clock);
    lane.running = true;
    while (lane.queue.length > 0) {
      await (lane.backoff?.free ?? endOfTurn(clock));
      const next = lane.queue.slice(0, lane.callsMax);
      const drops = backlog.dropper(next.reduce((sum, { bytes }) => sum + bytes, 0));
      for (const call of lane.queue) if (!call.settled && !drops(call)) break;
      const waiting = lane.queue.findIndex(({ settled }) => !settled);
      lane.abandoned -= lane.queue.splice(0, waiting < 0 ? lane.queue.length : waiting).length;
      if (waiting < 0) break;
      let count = 0;
      for (let bytes = 0; count < Math.min(lane.callsMax, lane.queue.length); count++) {
        bytes += lane.queue[count]!.blobs[0]?.length ?? 0;
        if (count > 0 && bytes > laneBytesMax) break;
      }
      const calls = lane.queue.splice(0, count);
      const sentMs = clock.monotonicMs();
      await this.#run(calls, lane);
      backlog.answered(calls, sentMs);
    }
    lane.running = false;
  }

  /** Settles or reroutes all calls. */
  async #run(calls: readonly StoreCall[], lane?: Lane): Promise<void> {
    const { cluster, reroute } = this.#init;
    const retry = this.#retryWhileWanted(calls);
    try {
      await this.#transact(calls, lane, retry);
    } catch (error) {
      const open = calls.filter(({ settled }) => !settled);
      if (open.length > 0 && !open.some(({ maybeApplied }) => maybeApplied)) {
        // The write may have failed because the store has switched to native commands. If so, send
        // the calls that way. If checking for that fails too, report the first error.
        if (
          await retry((limits) => cluster.check(limits)).then(
            () => cluster.isNative,
            () => false,
          )
        )
          return reroute(open);
        // Retry the calls individually, so that one bad call does not fail the others.
        if (open.length > 1) {
          for (const call of open) await this.#run([call], lane);
          return;
        }
      }
      for (const call of open) call.reject(error);
    }
  }

  #retryWhileWanted(calls: readonly StoreCall[]): Retry {
    const { client, pending } = this.#init;
    const signal = new CancelController();
    let open = calls.filter(({ settled }) => !settled).length;
    const onSettled = (): void => {
      if (--open === 0) signal.fire(undefined);
    };
    for (const call of calls) call.onSettled = onSettled;
    return <T>(attempt: (limits: AttemptLimits) => Promise<T>) =>
      client.retry({ signal, timeoutMs: Number.POSITIVE_INFINITY }, (limits) =>
        attempt(limits).catch((error: unknown) => {
          if (!signal.aborted) pending.lastFailure = error;
          throw error;
        }),
      );
  }

  async #transact(all: readonly StoreCall[], lane: Lane | undefined, retry: Retry): Promise<void> {
    const { client, cluster, reroute } = this.#init;
    let snapshot = new Snapshot();
    // The time is fixed per snapshot. Otherwise an operation that scans by time would need a new
    // range on every run, and never finish.
    let nowMs = 0;
    for (;;) {
      const calls = all.filter(({ settled }) => !settled);
      if (calls.length === 0 || cluster.isNative) return reroute(calls);
      if (snapshot.revision === 0 || lane?.isRecord) nowMs = client.clock.wallMs();
      const view = new SnapshotView(snapshot, nowMs, lane?.hint);
      const outcomes = calls.map((call) => runRule(call, view));
      const wanted = view.wanted.size === 0 && view.writes.size === 0 ? view.guessed : view.wanted;
      if (wanted.size > 0) {
        snapshot = await this.#fetch(snapshot, wanted, retry);
        continue;
      }
      let { revision } = snapshot;
      if (view.writes.size > 0) {
        const written = await this.#commit(calls, view, lane, retry);
        if (!written?.succeeded) {
          snapshot = snapshotAfter(written, view);
          nowMs = client.clock.wallMs();
          continue;
        }
        revision = written.revision;
      } else if (calls[0]!.rule.name !== 'get' && cluster.mayHaveChanged) {
        // Check whether the store has switched to native commands. That moves counters, limits and
        // queues out of the keys, which makes a write fail but a read silently find nothing.
        await retry((limits) => cluster.check(limits));
        if (cluster.isNative) continue;
      }
      for (const [at, outcome] of outcomes.entries()) {
        calls[at]!.maybeApplied = false;
        if (outcome.ok) {
          const { value, blobs } = outcome;
          calls[at]!.resolve({ value, blobs, revision, nowMs: view.nowMs });
        } else calls[at]!.reject(outcome.error);
      }
      return;
    }
  }

  /** Returns a new, empty snapshot if the revision of this one was compacted. */
  async #fetch(
    snapshot: Snapshot,
    wanted: ReadonlyMap<string, RangeRequest>,
    retry: Retry,
  ): Promise<Snapshot> {
    const { backend } = this.#init.client;
    const reads = [...wanted].slice(0, readsAtOnce);
    const requests = reads.map(([, request]) => ({ ...request, revision: snapshot.revision }));
    try {
      const response = await retry((limits) =>
        backend.call('transact', txnRequest([], requests), limits),
      );
      snapshot.revision ||= response.revision;
      for (const [at, [id]] of reads.entries())
        snapshot.reads.set(id, response.responses[at] as RangeResponse);
      return snapshot;
    } catch (error) {
      if (hasCode(error, 'compacted')) return new Snapshot();
      throw error;
    }
  }

  /** Resolves to undefined if nothing was sent and the operations have to run again. */
  async #commit(
    calls: readonly StoreCall[],
    view: SnapshotView,
    lane: Lane | undefined,
    retry: Retry,
  ): Promise<Written | undefined> {
    const { clock } = this.#init.client;
    const backoff = lane?.backoff;
    const operations = await this.#operationsOf(view, retry);
    const reads = [...view.refetch.values()];
    const sentMs = clock.monotonicMs();
    let written: Written | undefined;
    try {
      written = await this.#writer.write(calls, retry, {
        compare: [...view.compares.values()],
        operations: backoff === undefined ? operations : [backoff.takeRequests, ...operations],
        otherwise: (session) =>
          backoff && session ? [...reads, ...backoff.yieldRequest(session)] : reads,
      });
    } catch (error) {
      const isRevoked =
        hasCode(error, 'lease-not-found') &&
        [...view.writes.values()].some(({ lifetime }) => lifetime?.keepMs !== undefined);
      if (isRevoked) this.#leases.forget();
      if (!isRevoked || calls[0]!.maybeApplied) throw error;
    }
    if (written === undefined) return undefined;
    this.#history.observe(written.revision);
    if (lane === undefined || backoff === undefined) return written;
    const value = written.succeeded ? view.writes.get(lane.name)?.value : undefined;
    lane.hint = value && { key: lane.name, value, modRevision: written.revision };
    if (written.succeeded) backoff.won(written.found[0] ?? []);
    else backoff.lost(clock.monotonicMs() - sentMs);
    return written;
  }

  async #operationsOf({ writes }: SnapshotView, retry: Retry): Promise<TxnOperation[]> {
    const { backend } = this.#init.client;
    const operations: TxnOperation[] = [];
    for (const [key, { value, end = '', lifetime = {} }] of writes) {
      const { ttlMs, keepMs } = lifetime;
      let lease = BigInt(`0x${lifetime.lease ?? 0}`);
      if (ttlMs !== undefined)
        lease = (
          await retry((limits) => backend.call('grantLease', Math.ceil(ttlMs / 1000), limits))
        ).id;
      else if (keepMs !== undefined) lease = await retry(() => this.#leases.atLeast(keepMs));
      operations.push(
        value === undefined
          ? deleteRequest(toBytes(key), { end: toBytes(end) })
          : putRequest(toBytes(key), value, { lease }),
      );
    }
    return operations;
  }
}

/**
 * Runs an operation. If it needs an unfetched key, it throws {@link missing} and lists its reads in
 * `view.wanted`.
 */
function runRule({ rule, args, blobs }: StoreCall, view: SnapshotView): Outcome {
  view.attached = [];
  try {
    return { ok: true, value: rule.run(view, args, blobs), blobs: view.attached };
  } catch (error) {
    if (error !== missing && !(error instanceof QuorateError)) throw error;
    return { ok: false, error };
  }
}

function snapshotAfter(failed: Written | undefined, view: SnapshotView): Snapshot {
  const snapshot = new Snapshot();
  if (failed === undefined) return snapshot;
  snapshot.revision = failed.revision;
  for (const [at, id] of [...view.refetch.keys()].entries()) {
    const kvs = failed.found[at]!;
    snapshot.reads.set(id, { kvs, count: kvs.length });
  }
  return snapshot;
}
