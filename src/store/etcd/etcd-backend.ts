/** The backend of a store on an etcd or `quorate serve` cluster. */

import { create } from '@bufbuild/protobuf';
import { methodOf } from '../../etcd/methods.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { Store, StoreMessageSchema } from '../../etcd/proto/gen/quoratepb/store_pb.ts';
import type { RangeRequest, RangeResponse, TxnRequest, TxnResponse } from '../../mvcc/request.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Random } from '../../ports/random.ts';
import { isLongPoll } from '../../primitives/native/protocol.ts';
import type {
  AttemptLimits,
  Backend,
  BackendWatch,
  Lease,
  StoreMember,
  WatchedRange,
  WatchReceiver,
} from '../backends/backend.ts';
import { EtcdConnections, type EtcdPorts, type EtcdTarget } from './etcd-connections.ts';
import { probeMembers } from './etcd-members.ts';
import {
  rangeMessage,
  rangeResult,
  renewedSeconds,
  txnMessage,
  txnResult,
} from './etcd-messages.ts';
import { etcdSnapshot } from './etcd-snapshot.ts';
import { EtcdWatch } from './etcd-watch.ts';
import { WatchStreams } from './etcd-watch-streams.ts';

/** etcd times out requests after 7 s, so there is no point in waiting much longer. */
const attemptMsMax = 10_000;

const methods = {
  native: methodOf(Store.method.call),
  poll: methodOf(Store.method.poll),
  range: methodOf(pb.KV.method.range),
  txn: methodOf(pb.KV.method.txn),
  leaseGrant: methodOf(pb.Lease.method.leaseGrant),
  leaseKeepAlive: methodOf(pb.Lease.method.leaseKeepAlive),
  leaseRevoke: methodOf(pb.Lease.method.leaseRevoke),
  alarm: methodOf(pb.Maintenance.method.alarm),
  memberList: methodOf(pb.Cluster.method.memberList),
};

export class EtcdBackend implements Backend {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly #connections: EtcdConnections;
  readonly #watchStreams: WatchStreams;
  #isQuorate = false;

  constructor(
    ports: EtcdPorts & { readonly random: Random; readonly logger: Logger },
    target: EtcdTarget,
  ) {
    this.clock = ports.clock;
    this.random = ports.random;
    this.logger = ports.logger;
    this.#connections = new EtcdConnections(ports, target);
    this.#watchStreams = new WatchStreams({ connections: this.#connections, clock: ports.clock });
  }

  async native(payload: Uint8Array, limits: AttemptLimits): Promise<Uint8Array> {
    const request = create(StoreMessageSchema, { payload });
    const method = isLongPoll(payload) ? methods.poll : methods.native;
    const response = await this.#connections.unary(method, request, callOf(limits));
    this.#isQuorate = true;
    return response.payload;
  }

  async transact(request: TxnRequest, limits: AttemptLimits): Promise<TxnResponse> {
    const answer = await this.#connections.unary(methods.txn, txnMessage(request), callOf(limits));
    return txnResult(answer, revisionOf(answer));
  }

  async range(request: RangeRequest, limits: AttemptLimits): Promise<RangeResponse> {
    const message = rangeMessage(request);
    const answer = await this.#connections.unary(methods.range, message, callOf(limits));
    return rangeResult(answer, revisionOf(answer));
  }

  watch(range: WatchedRange, receiver: WatchReceiver): BackendWatch {
    const source = { streams: this.#watchStreams, isQuorate: () => this.#isQuorate };
    return new EtcdWatch(source, range, receiver);
  }

  async grantLease(ttlSeconds: number, limits: AttemptLimits): Promise<Lease> {
    const request = create(pb.LeaseGrantRequestSchema, { TTL: BigInt(ttlSeconds) });
    const { ID, TTL, header } = await this.#connections.unary(
      methods.leaseGrant,
      request,
      callOf(limits),
    );
    return { id: ID, ttlSeconds: Number(TTL), clusterId: header?.clusterId };
  }

  async keepLease(id: bigint, limits: AttemptLimits, clusterId?: bigint): Promise<number> {
    const request = create(pb.LeaseKeepAliveRequestSchema, { ID: id });
    const method = methods.leaseKeepAlive;
    // KeepAlive is a streaming RPC, but with a single request it behaves like a unary call.
    return renewedSeconds(
      await this.#connections.unary(method, request, callOf(limits)),
      clusterId,
    );
  }

  async revokeLease(id: bigint, limits: AttemptLimits): Promise<void> {
    const request = create(pb.LeaseRevokeRequestSchema, { ID: id });
    await this.#connections.unary(methods.leaseRevoke, request, callOf(limits));
  }

  async members(limits: AttemptLimits): Promise<readonly StoreMember[]> {
    const request = create(pb.MemberListRequestSchema);
    const list = await this.#connections.unary(methods.memberList, request, callOf(limits));
    const probed = await probeMembers(this.#connections, list, this.logger);
    return probed.map(({ member, reachable, leader, voter }) => ({
      id: member.ID.toString(16),
      name: member.name,
      reachable,
      leader,
      voter,
    }));
  }

  async alarm(limits: AttemptLimits): Promise<'no-space' | 'corrupt' | undefined> {
    const request = create(pb.AlarmRequestSchema);
    const { alarms } = await this.#connections.unary(methods.alarm, request, callOf(limits));
    if (alarms.length === 0) return undefined;
    return alarms.some(({ alarm }) => alarm === pb.AlarmType.CORRUPT) ? 'corrupt' : 'no-space';
  }

  backup(): AsyncIterable<Uint8Array> {
    return etcdSnapshot(this.#connections);
  }

  onEnd(): () => void {
    return () => {};
  }

  async close(): Promise<void> {
    this.#connections.close();
  }
}

function callOf({ signal, timeoutMs }: AttemptLimits) {
  return { signal, timeoutMs: Math.max(1, Math.min(timeoutMs, attemptMsMax)) };
}

function revisionOf({ header }: { readonly header?: pb.ResponseHeader | undefined }): number {
  return Number(header?.revision ?? 0n);
}
