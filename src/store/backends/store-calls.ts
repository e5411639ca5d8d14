/**
 * Serves remote store clients through an embedded member's listener. Each request is a kind byte
 * and an etcd message, and gets one response. Watches use long polling.
 */
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { QuorateError } from '../../base/errors.ts';
import { olderReleaseError } from '../../base/minimum-level.ts';
import { exact, rangeRequest, txnRequest } from '../../etcd/convert/requests.ts';
import { headerOf, rangeResponse, txnResponse } from '../../etcd/convert/responses.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { Kv } from '../../kv/api.ts';
import { WaitSessions } from '../../kv/store/wait-sessions.ts';
import { quietMsMax, type WatchClock, WatchSource } from './served-watches.ts';

/** Request kinds, sent as the first byte. Never reuse one. */
export const storeRequestKinds = {
  range: 0,
  transact: 1,
  grantLease: 2,
  keepLease: 3,
  revokeLease: 4,
  native: 6,
  watches: 7,
} as const;
const retiredWatchKind = 5;

/** Creates the handler that serves remote store clients from `kv`. */
export function serveStoreCalls(
  kv: Kv,
  clock: WatchClock,
  closed?: Promise<unknown>,
): (payload: Uint8Array) => Promise<Uint8Array> {
  const watches = new WaitSessions(clock, quietMsMax);
  const openSource = (): WatchSource => new WatchSource(kv, clock);
  void closed?.then(() => watches.endAll());
  return async (payload) => {
    const bytes = payload.subarray(1);
    switch (payload[0]) {
      case storeRequestKinds.native:
        return kv.storeRequest(bytes);
      case storeRequestKinds.range: {
        const response = await kv.range(rangeRequest(fromBinary(pb.RangeRequestSchema, bytes)));
        const header = headerOf(kv.header(), response.revision);
        return toBinary(pb.RangeResponseSchema, rangeResponse(response, header));
      }
      case storeRequestKinds.transact: {
        const response = await kv.txn(txnRequest(fromBinary(pb.TxnRequestSchema, bytes)));
        const header = headerOf(kv.header(), response.revision);
        return toBinary(pb.TxnResponseSchema, txnResponse(response, header));
      }
      case storeRequestKinds.grantLease: {
        const { TTL } = fromBinary(pb.LeaseGrantRequestSchema, bytes);
        const { id, ttlSeconds } = await kv.leaseGrant({ id: 0n, ttlSeconds: exact(TTL) });
        return leaseResult(kv, id, ttlSeconds);
      }
      case storeRequestKinds.keepLease: {
        const { ID } = fromBinary(pb.LeaseKeepAliveRequestSchema, bytes);
        return leaseResult(kv, ID, (await kv.leaseKeepAlive(ID)).ttlSeconds);
      }
      case storeRequestKinds.revokeLease: {
        await kv.leaseRevoke(fromBinary(pb.LeaseRevokeRequestSchema, bytes).ID);
        return new Uint8Array();
      }
      case storeRequestKinds.watches:
        return watches.handle(bytes, { identity: '', openSource });
      case retiredWatchKind:
        throw olderReleaseError('the client');
    }
    throw new QuorateError('malformed-message', `unknown store request kind ${payload[0]}`);
  };
}

function leaseResult(kv: Kv, id: bigint, ttlSeconds: number): Uint8Array {
  const header = headerOf(kv.header(), kv.header().revision);
  const response = create(pb.LeaseGrantResponseSchema, { header, ID: id, TTL: BigInt(ttlSeconds) });
  return toBinary(pb.LeaseGrantResponseSchema, response);
}
