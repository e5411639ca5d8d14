/**
 * Serves remote store clients through an embedded member's listener. Each request is a kind byte
 * and an etcd message, and gets one response. Watches use long polling.
 */
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { QuorateError } from '../../base/errors.ts';
import { exact, rangeRequest, txnRequest } from '../../etcd/convert/requests.ts';
import { eventOf, headerOf, rangeResponse, txnResponse } from '../../etcd/convert/responses.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { Kv } from '../../kv/api.ts';
import type { KeyEvent } from '../../mvcc/request.ts';
import type { Clock } from '../../ports/clock.ts';
import type { WatchedRange } from './backend.ts';
import { type KvWatch, watchKv } from './kv-backend.ts';

/** What may be asked, by first byte. */
export const storeQuestions = {
  range: 0,
  transact: 1,
  grantLease: 2,
  keepLease: 3,
  revokeLease: 4,
  changes: 5,
  native: 6,
} as const;

/** A question about changes is answered after so long, also where there were none. */
const quietMsMax = 1_000;
const pageBytesMax = 2 ** 20;

/** Answers stores elsewhere out of this service. */
export function answerStores(
  kv: Kv,
  clock: Pick<Clock, 'after'>,
): (payload: Uint8Array) => Promise<Uint8Array> {
  return async (payload) => {
    const bytes = payload.subarray(1);
    switch (payload[0]) {
      case storeQuestions.native:
        return kv.storeRequest(bytes);
      case storeQuestions.range: {
        const response = await kv.range(rangeRequest(fromBinary(pb.RangeRequestSchema, bytes)));
        const header = headerOf(kv.header(), response.revision);
        return toBinary(pb.RangeResponseSchema, rangeResponse(response, header));
      }
      case storeQuestions.transact: {
        const response = await kv.txn(txnRequest(fromBinary(pb.TxnRequestSchema, bytes)));
        const header = headerOf(kv.header(), response.revision);
        return toBinary(pb.TxnResponseSchema, txnResponse(response, header));
      }
      case storeQuestions.grantLease: {
        const { TTL } = fromBinary(pb.LeaseGrantRequestSchema, bytes);
        const { id, ttlSeconds } = await kv.leaseGrant({ id: 0n, ttlSeconds: exact(TTL) });
        return leaseAnswer(id, ttlSeconds);
      }
      case storeQuestions.keepLease: {
        const { ID } = fromBinary(pb.LeaseKeepAliveRequestSchema, bytes);
        return leaseAnswer(ID, (await kv.leaseKeepAlive(ID)).ttlSeconds);
      }
      case storeQuestions.revokeLease: {
        await kv.leaseRevoke(fromBinary(pb.LeaseRevokeRequestSchema, bytes).ID);
        return new Uint8Array();
      }
      case storeQuestions.changes: {
        const { key, rangeEnd, startRevision } = fromBinary(pb.WatchCreateRequestSchema, bytes);
        const range = { key, rangeEnd, startRevision: exact(startRevision) };
        const { events, revision } = await nextChanges(kv, clock, range);
        const header = headerOf(kv.header(), revision);
        const response = create(pb.WatchResponseSchema, { header, events: events.map(eventOf) });
        return toBinary(pb.WatchResponseSchema, response);
      }
    }
    throw new QuorateError('malformed-message', `unknown store request kind ${payload[0]}`);
  };
}

function leaseAnswer(id: bigint, ttlSeconds: number): Uint8Array {
  const response = create(pb.LeaseGrantResponseSchema, { ID: id, TTL: BigInt(ttlSeconds) });
  return toBinary(pb.LeaseGrantResponseSchema, response);
}

interface Changes {
  readonly events: readonly KeyEvent[];
  /** All up to this one is told with it. */
  readonly revision: number;
}

/** The first changes that a watch tells, or how far it has come when it was quiet for a while. */
function nextChanges(
  kv: Pick<Kv, 'watch'>,
  clock: Pick<Clock, 'after'>,
  range: WatchedRange,
): Promise<Changes> {
  const { startRevision } = range;
  let watch: KvWatch | undefined;
  let cancel = (): void => {};
  const found = new Promise<Changes>((resolve, reject) => {
    let revision = startRevision - 1;
    cancel = clock.after(quietMsMax, () => {
      // Otherwise a quiet watch stays at its first revision until that is compacted.
      watch?.progress();
      resolve({ events: [], revision });
    });
    watch = watchKv(kv, range, {
      told(events, upTo) {
        revision = Math.max(revision, upTo);
        // From now on: the answer says when that is.
        if (events.length > 0 || startRevision === 0) resolve(firstPage({ events, revision }));
        return true;
      },
      ended: reject,
    });
  });
  return found.finally(() => {
    cancel();
    watch?.close();
  });
}

/** Cuts between revisions, so that the response fits a frame. The next request gets the rest. */
function firstPage(changes: Changes): Changes {
  const { events } = changes;
  let bytes = 0;
  for (const { kv } of events) {
    bytes += kv.key.length + kv.value.length;
    if (bytes <= pageBytesMax || kv.modRevision === events[0]!.kv.modRevision) continue;
    const revision = kv.modRevision - 1;
    return { events: events.filter((event) => event.kv.modRevision <= revision), revision };
  }
  return changes;
}
