/** A backend's calls as etcd messages, which both gRPC servers and embedded members accept. */
import { create } from '@bufbuild/protobuf';
import { methodOf } from '../../../etcd/methods.ts';
import * as pb from '../../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { Method } from '../../../grpc/method.ts';
import { type AttemptLimits, type BackendCall, type CallName, dispatch } from '../backend.ts';
import { rangeMessage, rangeResult, txnMessage, txnResult } from './etcd-messages.ts';

const txn = methodOf(pb.KV.method.txn);
const range = methodOf(pb.KV.method.range);
const grant = methodOf(pb.Lease.method.leaseGrant);
/**
 * A streaming RPC, but with a single request it behaves like a unary call. An embedded member
 * replies with a grant's response, which has the same field numbers.
 */
const keepAlive = methodOf(pb.Lease.method.leaseKeepAlive);
const revoke = methodOf(pb.Lease.method.leaseRevoke);

type Send = <Request, Response>(
  name: CallName,
  method: Method<Request, Response>,
  request: Request,
  limits: AttemptLimits,
) => Promise<Response>;

export function etcdCalls(send: Send): BackendCall {
  return dispatch({
    async transact(request, limits) {
      const response = await send('transact', txn, txnMessage(request), limits);
      return txnResult(response, Number(response.header?.revision ?? 0n));
    },
    async range(request, limits) {
      const response = await send('range', range, rangeMessage(request), limits);
      return rangeResult(response, Number(response.header?.revision ?? 0n));
    },
    async grantLease(ttlSeconds, limits) {
      const request = create(pb.LeaseGrantRequestSchema, { TTL: BigInt(ttlSeconds) });
      const { ID, TTL, header } = await send('grantLease', grant, request, limits);
      return { id: ID, ttlSeconds: Number(TTL), clusterId: header?.clusterId };
    },
    async keepLease(ID, { clusterId, ...limits }) {
      const request = create(pb.LeaseKeepAliveRequestSchema, { ID });
      return renewedSeconds(await send('keepLease', keepAlive, request, limits), clusterId);
    },
    async revokeLease(ID, limits) {
      await send('revokeLease', revoke, create(pb.LeaseRevokeRequestSchema, { ID }), limits);
    },
  });
}

/**
 * A restored cluster has the backup's leases, but not the locks and claims acquired since, so such
 * a lease is treated as expired. Some proxies send no cluster id.
 */
function renewedSeconds(
  { TTL, header }: Pick<pb.LeaseKeepAliveResponse, 'TTL' | 'header'>,
  clusterId: bigint | undefined,
): number {
  return clusterId && header?.clusterId && header.clusterId !== clusterId ? 0 : Number(TTL);
}
