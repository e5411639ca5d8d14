/** The backend of an embedded store, which calls the local key-value service directly. */

import { QuorateError } from '../../base/errors.ts';
import { requestFlush } from '../../cluster/backup/flush-client.ts';
import type { CallOptions, Kv, WatchResponse } from '../../kv/api.ts';
import type { BoardMemory } from '../../kv/store/read-leases/board.ts';
import type { LeaseHolder } from '../../kv/store/read-leases/holder.ts';
import { watchRequest } from '../../kv/watch/watch-request.ts';
import type { Member } from '../../member/member.ts';
import type { Registry } from '../../member/monitoring/prometheus.ts';
import { onBeat } from '../../ports/beats.ts';
import type { Clock } from '../../ports/clock.ts';
import { whenResolved } from '../../ports/when-resolved.ts';
import {
  type AttemptLimits,
  type Backend,
  type BackendCall,
  type BackendPorts,
  type BackendWatch,
  clusterFault,
  dispatch,
  type MemberFault,
  type Served,
  type StoreMember,
  type WatchedRange,
  type WatchReceiver,
} from './backend.ts';
import { type VirtualClock, withDefaults } from './defaults.ts';
import { withSpaceMetrics } from './space-metrics.ts';

/** The backend's dependencies. Closing the backend closes `kv` and `member`. */
export interface KvBackendInit extends BackendPorts {
  readonly kv: Kv;
  readonly member: Member;
  /** Absent if the member must hold no read lease. */
  readonly leaseHolder?: LeaseHolder | undefined;
  /**
   * Connects to the remaining members once this one has been removed; until then returns undefined.
   */
  readonly connectSuccessors?: (() => Backend | undefined) | undefined;
}

export class KvBackend
  extends withDefaults<
    | VirtualClock
    | 'pollMs'
    | 'user'
    | 'clusterStatus'
    | 'alarm'
    | 'consoleHost'
    | 'renewInBackground'
    | 'retire'
    | 'farewellMs'
  >()
  implements Backend
{
  readonly #served: Served;
  readonly #localCall: BackendCall;
  readonly #kv: Kv;
  readonly #member: Member;
  readonly #leaseHolder: LeaseHolder | undefined;
  #registry: Registry | undefined;
  #connectSuccessors: KvBackendInit['connectSuccessors'];
  #successors: Backend | undefined;
  #leaderChanges = 0;
  /** Whether this member has caught up with its current leader. */
  #isCurrent = false;

  constructor(init: KvBackendInit) {
    super(init);
    const { kv, member } = init;
    this.#connectSuccessors = init.connectSuccessors;
    this.#leaseHolder = init.leaseHolder;
    this.#served = { kv, member };
    this.#localCall = kvCalls(kv);
    this.#kv = kv;
    this.#member = member;
    kv.onLeadership(({ leaderId }) => {
      const changes = ++this.#leaderChanges;
      this.#isCurrent = false;
      if (leaderId === 0n) return;
      void kv.health({ excludeAlarms: true }).then((health) => {
        if (changes === this.#leaderChanges) this.#isCurrent = health === 'healthy';
      });
    });
  }

  /** After this member's removal, the store finishes its work through the remaining members. */
  #remote(): Backend | undefined {
    this.#successors ??= this.#connectSuccessors?.();
    return this.#successors;
  }

  get served(): Served {
    return this.#served;
  }

  get currentRevision(): number | undefined {
    return this.#isCurrent && !this.#member.isClosing ? this.#kv.header().revision : undefined;
  }

  native(request: Uint8Array, limits: AttemptLimits): Promise<Uint8Array> {
    return this.#remote()?.native(request, limits) ?? this.#kv.storeRequest(request, limits);
  }

  readonly call: BackendCall = (name, input, { signal, timeoutMs }) =>
    (this.#remote()?.call ?? this.#localCall)(name, input, { signal, timeoutMs });

  watch(range: WatchedRange, receiver: WatchReceiver): BackendWatch {
    const remote = this.#remote();
    if (remote !== undefined) return remote.watch(range, receiver);
    let reported: number | undefined;
    // A report wakes the main thread, so an idle store sends none.
    const stop = keepProgressing(this.clock, () => {
      if (this.#kv.header().revision !== reported) watch.progress();
    });
    let watch: KvWatch;
    try {
      watch = watchKv(this.#kv, range, {
        received: (events, revision) => {
          reported = revision;
          return receiver.received(events, revision);
        },
        ended: (error) => {
          stop();
          receiver.ended(error);
        },
      });
    } catch (error) {
      stop();
      throw error;
    }
    return {
      resume: watch.resume,
      progress: watch.progress,
      close: () => {
        stop();
        watch.close();
      },
    };
  }

  async fault(): Promise<MemberFault | undefined> {
    const { quarantines, split } = this.#member.engine;
    if (quarantines.length > 0) {
      const message = `${quarantines.join(', ')} on this member, because its state has diverged: open it with repair: true, or replace it`;
      return { status: 'corrupt', message };
    }
    if (split !== undefined) return { status: 'error', message: split };
    return clusterFault(this.#member.manager ?? {});
  }

  get memberName(): string {
    return this.#member.name;
  }

  get obstacle(): string {
    return this.#member.isClosing ? '' : this.#member.engine.obstacle;
  }

  async members(limits: CallOptions): Promise<readonly StoreMember[]> {
    const members = await this.#kv.memberList({ ...limits, linearizable: true });
    const { leader, members: states = [] } = await this.#kv.status(limits);
    return members.map(({ id, name }) => {
      const { reachable = false, voter = false } = states.find((each) => each.id === id) ?? {};
      return { id: id.toString(16), name, reachable, leader: id === leader, voter };
    });
  }

  get metricsRegistry(): Registry {
    this.#registry ??= withSpaceMetrics(this.#member, this.#kv);
    return this.#registry;
  }

  backup(): AsyncIterable<Uint8Array> {
    return this.#member.backup();
  }

  async flush({ signal }: AttemptLimits, canWait: boolean): Promise<boolean> {
    const { manager } = this.#member;
    if (manager === undefined) return false;
    return requestFlush((request) => manager.answer(request.subarray(1)), signal, canWait);
  }

  async isNeeded(): Promise<boolean> {
    return this.#member.manager?.isNeeded === true;
  }

  async leaseReads(board: BoardMemory): Promise<number> {
    return (await this.#leaseHolder?.renew(board)) ?? 0;
  }

  onEnd(listener: (error: QuorateError) => void): () => void {
    return whenResolved(this.#member.closed, (error) =>
      listener(error ?? new QuorateError('closing', 'the member has closed')),
    );
  }

  async close(): Promise<void> {
    this.#connectSuccessors = undefined;
    await this.#successors?.close();
    await this.#kv.close();
    await this.#member.close();
  }
}

export function kvCalls(kv: Kv): BackendCall<CallOptions> {
  return dispatch({
    transact: (request, options) => kv.txn(request, options),
    range: (request, options) => kv.range(request, options),
    grantLease: async (ttlSeconds, options) => kv.leaseGrant({ id: 0n, ttlSeconds }, options),
    keepLease: async (id, options) => (await kv.leaseKeepAlive(id, options)).ttlSeconds,
    revokeLease: async (id, options) => void (await kv.leaseRevoke(id, options)),
  });
}

export interface KvWatch extends BackendWatch {
  /** Reports the current revision to the receiver, at once unless events are outstanding. */
  progress(): void;
}

const progressEveryMs = 1_000;

/**
 * Requests progress periodically, so that an idle watch can resume after a compaction. Returns a
 * function that stops the requests.
 */
export function keepProgressing(clock: Clock, requestProgress: () => void): () => void {
  const tick = (): void => {
    cancel = onBeat(clock, progressEveryMs, tick);
    requestProgress();
  };
  let cancel = onBeat(clock, progressEveryMs, tick);
  return () => cancel();
}

/** Opens a single watch on a key-value service. */
export function watchKv(
  kv: Pick<Kv, 'watch'>,
  { key, rangeEnd, startRevision }: WatchedRange,
  receiver: WatchReceiver,
): KvWatch {
  let over = false;
  const end = (error: QuorateError): void => {
    if (over) return;
    over = true;
    receiver.ended(error);
  };
  const send = (response: WatchResponse): boolean => {
    const { events, revision, created, canceled, compactRevision, cancelReason } = response;
    if (over) return true;
    if (canceled) {
      const broken = cancelReason ?? new QuorateError('watch-canceled', 'the watch was canceled');
      end(compactRevision === 0 ? broken : historyGone(compactRevision));
      return true;
    }
    // The creation response carries the current revision, which is ahead of a watch on history.
    if (created && startRevision > 0) return receiver.received([], startRevision - 1);
    return receiver.received(events, events.at(-1)?.kv.modRevision ?? revision);
  };
  const stream = kv.watch({ send, ended: end }, { requireLeader: true });
  stream.create(watchRequest({ key, rangeEnd, startRevision, progressNotify: true }));
  return {
    progress: () => stream.progress(),
    resume: () => stream.resume(),
    close: () => {
      over = true;
      stream.close();
    },
  };
}

/** The error for a watch whose start revision has been compacted. */
export function historyGone(compactRevision: number): QuorateError {
  const text = `changes before revision ${compactRevision} were compacted: read the current state, and resume from its revision`;
  return new QuorateError('compacted', text, { details: { compactRevision } });
}
