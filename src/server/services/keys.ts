/** Handlers for etcd's KV service: ranges, puts, deletes, transactions and compaction. */
import { create } from '@bufbuild/protobuf';
import {
  deleteRangeRequest,
  exact,
  isSerializable,
  putRequest,
  rangeRequest,
  txnRequest,
} from '../../etcd/convert/requests.ts';
import {
  deleteRangeResponse,
  headerOf,
  putResponse,
  rangeResponse,
  txnResponse,
} from '../../etcd/convert/responses.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { rpcError, statusOf } from '../../grpc/status.ts';
import type { CallOptions } from '../../kv/api.ts';
import { batchBytesMax } from '../../kv/watch/watch-stream.ts';
import type { PutResponse, RangeResponse } from '../../mvcc/request.ts';
import { optionsOf, reading, type ServiceHost } from './context.ts';
import type { Handlers } from './registry.ts';
import { streamHandler } from './stream-handler.ts';

/**
 * Streamed range reads support only key order and unfiltered ranges. The rules and messages are
 * etcd's.
 */
function refuseOrders(request: pb.RangeRequest): void {
  const { sortOrder, sortTarget } = request;
  const { NONE, ASCEND } = pb.RangeRequest_SortOrder;
  const inKeyOrder = sortTarget === pb.RangeRequest_SortTarget.KEY && sortOrder === ASCEND;
  if (sortOrder !== NONE && !inKeyOrder) refuse('custom sort orders');
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  if (minModRevision || maxModRevision || minCreateRevision || maxCreateRevision) {
    refuse('revision filters');
  }
}

function refuse(what: string): never {
  throw rpcError(statusOf('unimplemented', `RangeStream does not support ${what}`));
}

/** Cuts the parts of a streamed range to a size that clients accept. */
async function* inMessages(parts: AsyncIterable<RangeResponse>): AsyncIterable<RangeResponse> {
  for await (const part of parts) {
    let from = 0;
    let bytes = 0;
    for (const [at, { key, value }] of part.kvs.entries()) {
      const size = key.length + value.length;
      if (bytes + size > batchBytesMax && at > from) {
        yield { ...part, kvs: part.kvs.slice(from, at), count: 0, more: false };
        [from, bytes] = [at, 0];
      }
      bytes += size;
    }
    yield { ...part, kvs: part.kvs.slice(from) };
  }
}

export function keyHandlers(host: ServiceHost): Handlers<typeof pb.KV> {
  const { kv } = host;
  const answerPut = (response: PutResponse): pb.PutResponse =>
    putResponse(response, headerOf(kv.header(), response.revision));
  const put = (request: pb.PutRequest, options: CallOptions): Promise<pb.PutResponse> =>
    kv.put(putRequest(request), options).then(answerPut);
  return {
    async range(request, call) {
      const found = optionsOf(host, call, request.serializable ? 'serve' : 'refuse');
      const known = found instanceof Promise ? await found : found;
      const options = reading(known, request.serializable);
      const response = await kv.range(rangeRequest(request), options);
      return rangeResponse(response, headerOf(kv.header(), response.revision));
    },

    rangeStream: streamHandler(async function* (request: pb.RangeRequest, call) {
      const options = reading(await optionsOf(host, call), request.serializable);
      if (request.key.length > 0) refuseOrders(request);
      let first = true;
      for await (const part of inMessages(kv.rangeStream(rangeRequest(request), options))) {
        const whole = rangeResponse(part, headerOf(kv.header(), part.revision));
        const { kvs, more, count, header } = whole;
        const rangeResponsePart = create(pb.RangeResponseSchema, {
          kvs,
          more,
          count,
          // Put the header in the last message, like etcd, and the first, like earlier releases.
          ...((first || count > 0n) && header !== undefined ? { header } : {}),
        });
        first = false;
        yield create(pb.RangeStreamResponseSchema, { rangeResponse: rangeResponsePart });
      }
    }),

    /**
     * The hottest write path. It is not `async`, which would allocate an extra promise per call.
     */
    put(request, call) {
      try {
        const found = optionsOf(host, call);
        if (found instanceof Promise) return found.then((options) => put(request, options));
        return put(request, found);
      } catch (error) {
        return Promise.reject(error);
      }
    },

    async deleteRange(request, call) {
      const found = optionsOf(host, call);
      const options = found instanceof Promise ? await found : found;
      const response = await kv.deleteRange(deleteRangeRequest(request), options);
      return deleteRangeResponse(response, headerOf(kv.header(), response.revision));
    },

    async txn(request, call) {
      const found = optionsOf(host, call);
      const known = found instanceof Promise ? await found : found;
      const options = reading(known, isSerializable(request));
      const response = await kv.txn(txnRequest(request), options);
      return txnResponse(response, headerOf(kv.header(), response.revision));
    },

    async compact({ revision, physical }, call) {
      const options = await optionsOf(host, call);
      const request = { type: 'compact', revision: exact(revision), physical } as const;
      const response = await kv.compact(request, options);
      const header = headerOf(kv.header(), response.revision);
      return create(pb.CompactionResponseSchema, { header });
    },
  };
}
