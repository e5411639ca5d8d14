/**
 * Converts results of the key-value model to etcd responses.
 *
 * A header has the result's revision, or else the member's current one. Headers inside a
 * transaction have only the revision, and those of nested transactions are empty.
 */
import { create } from '@bufbuild/protobuf';
import type { HeaderFields } from '../../kv/api.ts';
import { encodedPairs } from '../../mvcc/range.ts';
import type {
  DeleteRangeResponse,
  KeyEvent,
  KeyValue,
  PutResponse,
  RangeResponse,
  TxnOperationResponse,
  TxnResponse,
} from '../../mvcc/request.ts';
import * as pb from '../proto/gen/etcdserverpb/rpc_pb.ts';
import * as mvccpb from '../proto/gen/mvccpb/kv_pb.ts';
import { keepPairs } from './encode.ts';

/** Creates a response header. The revision defaults to the member's current one. */
export function headerOf(fields: HeaderFields, revision = fields.revision): pb.ResponseHeader {
  return {
    $typeName: 'etcdserverpb.ResponseHeader',
    clusterId: fields.clusterId,
    memberId: fields.memberId,
    revision: BigInt(revision === 0 ? fields.revision : revision),
    raftTerm: BigInt(fields.raftTerm),
  };
}

/** The header of responses that do not involve keys. Its revision is 0. */
export function clusterHeader(fields: HeaderFields): pb.ResponseHeader {
  return create(pb.ResponseHeaderSchema, {
    clusterId: fields.clusterId,
    memberId: fields.memberId,
    raftTerm: BigInt(fields.raftTerm),
  });
}

function innerHeader(revision: number): pb.ResponseHeader {
  return {
    $typeName: 'etcdserverpb.ResponseHeader',
    clusterId: 0n,
    memberId: 0n,
    revision: BigInt(revision),
    raftTerm: 0n,
  };
}

export function keyValueOf(kv: KeyValue): mvccpb.KeyValue {
  // An object literal, because creating it from the schema costs more than the rest of the
  // response.
  return {
    $typeName: 'mvccpb.KeyValue',
    key: kv.key,
    value: kv.value,
    createRevision: BigInt(kv.createRevision),
    modRevision: BigInt(kv.modRevision),
    version: BigInt(kv.version),
    lease: kv.lease,
  };
}

export function eventOf({ type, kv, prevKv }: KeyEvent): mvccpb.Event {
  return {
    $typeName: 'mvccpb.Event',
    type: type === 'put' ? mvccpb.Event_EventType.PUT : mvccpb.Event_EventType.DELETE,
    kv: keyValueOf(kv),
    ...(prevKv === undefined ? {} : { prevKv: keyValueOf(prevKv) }),
  };
}

export function rangeResponse(
  response: RangeResponse,
  header: pb.ResponseHeader,
): pb.RangeResponse {
  const { more } = response;
  const count = BigInt(response.count);
  const encoded = encodedPairs(response);
  if (encoded !== undefined) {
    const message: pb.RangeResponse = {
      $typeName: 'etcdserverpb.RangeResponse',
      header,
      // The pairs are decoded only on access, which sending the pre-encoded bytes never needs.
      get kvs() {
        return response.kvs.map(keyValueOf);
      },
      more,
      count,
    };
    keepPairs(message, encoded);
    return message;
  }
  const kvs = response.kvs.map(keyValueOf);
  return { $typeName: 'etcdserverpb.RangeResponse', header, kvs, more, count };
}

export function putResponse({ prevKv }: PutResponse, header: pb.ResponseHeader): pb.PutResponse {
  return {
    $typeName: 'etcdserverpb.PutResponse',
    header,
    ...(prevKv === undefined ? {} : { prevKv: keyValueOf(prevKv) }),
  };
}

export function deleteRangeResponse(
  response: DeleteRangeResponse,
  header: pb.ResponseHeader,
): pb.DeleteRangeResponse {
  return {
    $typeName: 'etcdserverpb.DeleteRangeResponse',
    header,
    deleted: BigInt(response.deleted),
    prevKvs: response.prevKvs.map(keyValueOf),
  };
}

export function txnResponse(response: TxnResponse, header: pb.ResponseHeader): pb.TxnResponse {
  return {
    $typeName: 'etcdserverpb.TxnResponse',
    header,
    succeeded: response.succeeded,
    responses: response.responses.map(operationResponse),
  };
}

function operationResponse(inner: TxnOperationResponse): pb.ResponseOp {
  const response = ((): pb.ResponseOp['response'] => {
    switch (inner.type) {
      case 'range':
        return {
          case: 'responseRange',
          value: rangeResponse(inner, innerHeader(inner.revision)),
        };
      case 'put':
        return { case: 'responsePut', value: putResponse(inner, innerHeader(inner.revision)) };
      case 'delete-range':
        return {
          case: 'responseDeleteRange',
          value: deleteRangeResponse(inner, innerHeader(inner.revision)),
        };
      case 'txn':
        return { case: 'responseTxn', value: txnResponse(inner, innerHeader(0)) };
    }
  })();
  return { $typeName: 'etcdserverpb.ResponseOp', response };
}

/** The quota as etcd reports it. "No quota" is Infinity internally. */
export function toldQuota(quotaBytes: number): number {
  return Number.isFinite(quotaBytes) ? quotaBytes : -1;
}
