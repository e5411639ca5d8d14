/** The backend of a store whose keys are in an etcd cluster, or one of `quorate serve`. */

import { create } from '@bufbuild/protobuf';
import { QuorateError } from '../../base/errors.ts';
import { codeOfText } from '../../etcd/errors.ts';
import { methodOf } from '../../etcd/methods.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { Store, StoreMessageSchema } from '../../etcd/proto/gen/quoratepb/store_pb.ts';
import type { ClientStream } from '../../grpc/client.ts';
import type { RangeRequest, RangeResponse, TxnRequest, TxnResponse } from '../../mvcc/request.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Random } from '../../ports/random.ts';
import type {
  AttemptLimits,
  Backend,
  BackendWatch,
  Lease,
  StoreMember,
  WatchedRange,
  WatchReceiver,
} from './backend.ts';
import { EtcdConnections, type EtcdPorts, type EtcdTarget } from './etcd-connections.ts';
import { probeMembers } from './etcd-members.ts';
import { eventAnswer, rangeAnswer, rangeMessage, txnAnswer, txnMessage } from './etcd-messages.ts';
import { historyGone } from './kv-backend.ts';

/** Etcd ends a call after 7 s by itself; nothing is gained by waiting much longer. */
const attemptMsMax = 10_000;

const methods = {
  native: methodOf(Store.method.call),
  range: methodOf(pb.KV.method.range),
  txn: methodOf(pb.KV.method.txn),
  watch: methodOf(pb.Watch.method.watch),
  leaseGrant: methodOf(pb.Lease.method.leaseGrant),
  leaseKeepAlive: methodOf(pb.Lease.method.leaseKeepAlive),
  leaseRevoke: methodOf(pb.Lease.method.leaseRevoke),
  memberList: methodOf(pb.Cluster.method.memberList),
};

export class EtcdBackend implements Backend {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly #connections: EtcdConnections;

  constructor(
    ports: EtcdPorts & { readonly random: Random; readonly logger: Logger },
    target: EtcdTarget,
  ) {
    this.clock = ports.clock;
    this.random = ports.random;
    this.logger = ports.logger;
    this.#connections = new EtcdConnections(ports, target);
  }

  async native(payload: Uint8Array, limits: AttemptLimits): Promise<Uint8Array> {
    const request = create(StoreMessageSchema, { payload });
    return (await this.#connections.unary(methods.native, request, callOf(limits))).payload;
  }

  async transact(request: TxnRequest, limits: AttemptLimits): Promise<TxnResponse> {
    const answer = await this.#connections.unary(methods.txn, txnMessage(request), callOf(limits));
    return txnAnswer(answer, revisionOf(answer));
  }

  async range(request: RangeRequest, limits: AttemptLimits): Promise<RangeResponse> {
    const message = rangeMessage(request);
    const answer = await this.#connections.unary(methods.range, message, callOf(limits));
    return rangeAnswer(answer, revisionOf(answer));
  }

  watch(range: WatchedRange, receiver: WatchReceiver): BackendWatch {
    let over = false;
    let call: ClientStream<pb.WatchRequest> | undefined;
    const end = (error: QuorateError): void => {
      if (over) return;
      over = true;
      receiver.ended(error);
      call?.cancel();
    };
    const received = (response: pb.WatchResponse): void => {
      if (over) return;
      if (response.canceled) return end(canceled(response));
      if (!told(range, response, receiver)) call?.pause();
    };
    this.#connections.stream(methods.watch, { received, ended: end }).then(
      (opened) => {
        call = opened;
        if (over) return opened.cancel();
        opened.send(createRequest(range));
      },
      (error: unknown) => {
        if (error instanceof QuorateError) end(error);
        else end(new QuorateError('rpc-failed', String(error), { cause: error }));
      },
    );
    return {
      resume: () => call?.resume(),
      close: () => {
        over = true;
        call?.cancel();
      },
    };
  }

  async grantLease(ttlSeconds: number, limits: AttemptLimits): Promise<Lease> {
    const request = create(pb.LeaseGrantRequestSchema, { TTL: BigInt(ttlSeconds) });
    const { ID, TTL } = await this.#connections.unary(methods.leaseGrant, request, callOf(limits));
    return { id: ID, ttlSeconds: Number(TTL) };
  }

  async keepLease(id: bigint, limits: AttemptLimits): Promise<number> {
    const request = create(pb.LeaseKeepAliveRequestSchema, { ID: id });
    const method = methods.leaseKeepAlive;
    // A stream of one question: its end, once it is answered, is the server's as in any other call.
    return Number((await this.#connections.unary(method, request, callOf(limits))).TTL);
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

function createRequest({ key, rangeEnd, startRevision }: WatchedRange): pb.WatchRequest {
  const value = { key, rangeEnd, startRevision: BigInt(startRevision), progressNotify: true };
  return create(pb.WatchRequestSchema, { requestUnion: { case: 'createRequest', value } });
}

function told(range: WatchedRange, response: pb.WatchResponse, receiver: WatchReceiver): boolean {
  const { startRevision } = range;
  // The answer to the creation may be ahead of what a watch of the past has been told.
  if (response.created && startRevision > 0) return receiver.told([], startRevision - 1);
  const events = response.events.map(eventAnswer);
  return receiver.told(events, events.at(-1)?.kv.modRevision ?? revisionOf(response));
}

function canceled({ compactRevision, cancelReason }: pb.WatchResponse): QuorateError {
  if (compactRevision > 0n) return historyGone(Number(compactRevision));
  const text = cancelReason === '' ? 'the watch was canceled' : cancelReason;
  return new QuorateError(codeOfText(text) ?? 'watch-canceled', text);
}
