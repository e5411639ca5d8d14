/** Converts the key-value model's requests to etcd messages, and converts the responses back. */
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import * as pb from '../../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import * as mvccpb from '../../../etcd/proto/gen/mvccpb/kv_pb.ts';
import type {
  Compare,
  KeyEvent,
  KeyValue,
  RangeRequest,
  RangeResponse,
  TxnOperation,
  TxnOperationResponse,
  TxnRequest,
  TxnResponse,
} from '../../../mvcc/request.ts';

type Shape<Schema extends Parameters<typeof create>[0]> = MessageInitShape<Schema>;

const sortOrders = { none: 0, ascend: 1, descend: 2 } as const;
const sortTargets = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const;
const compareResults = { equal: 0, greater: 1, less: 2, 'not-equal': 3 } as const;

export function rangeMessage(request: RangeRequest): pb.RangeRequest {
  return create(pb.RangeRequestSchema, rangeShape(request));
}

export function txnMessage(request: TxnRequest): pb.TxnRequest {
  return create(pb.TxnRequestSchema, txnShape(request));
}

function rangeShape(request: RangeRequest): Shape<typeof pb.RangeRequestSchema> {
  const { key, rangeEnd, keysOnly, countOnly, sortOrder, sortTarget } = request;
  return {
    key,
    rangeEnd,
    limit: BigInt(request.limit),
    revision: BigInt(request.revision),
    sortOrder: sortOrders[sortOrder],
    sortTarget: sortTargets[sortTarget],
    keysOnly,
    countOnly,
    minModRevision: BigInt(request.minModRevision),
    maxModRevision: BigInt(request.maxModRevision),
    minCreateRevision: BigInt(request.minCreateRevision),
    maxCreateRevision: BigInt(request.maxCreateRevision),
  };
}

function txnShape({ compare, success, failure }: TxnRequest): Shape<typeof pb.TxnRequestSchema> {
  return {
    compare: compare.map(compareShape),
    success: success.map(operationShape),
    failure: failure.map(operationShape),
  };
}

function compareShape({ key, rangeEnd, result, operand }: Compare): Shape<typeof pb.CompareSchema> {
  const shared = { key, rangeEnd, result: compareResults[result] };
  switch (operand.target) {
    case 'version': {
      const value = BigInt(operand.version);
      return { ...shared, target: 0, targetUnion: { case: 'version', value } };
    }
    case 'create': {
      const value = BigInt(operand.createRevision);
      return { ...shared, target: 1, targetUnion: { case: 'createRevision', value } };
    }
    case 'mod': {
      const value = BigInt(operand.modRevision);
      return { ...shared, target: 2, targetUnion: { case: 'modRevision', value } };
    }
    case 'value':
      return { ...shared, target: 3, targetUnion: { case: 'value', value: operand.value } };
    case 'lease':
      return { ...shared, target: 4, targetUnion: { case: 'lease', value: operand.lease } };
  }
}

function operationShape(operation: TxnOperation): Shape<typeof pb.RequestOpSchema> {
  switch (operation.type) {
    case 'range':
      return { request: { case: 'requestRange', value: rangeShape(operation) } };
    case 'txn':
      return { request: { case: 'requestTxn', value: txnShape(operation) } };
    case 'put': {
      const { type: _, ...value } = operation;
      return { request: { case: 'requestPut', value } };
    }
    case 'delete-range': {
      const { type: _, ...value } = operation;
      return { request: { case: 'requestDeleteRange', value } };
    }
  }
}

export function rangeResult(response: pb.RangeResponse, revision: number): RangeResponse {
  const { kvs, more, count } = response;
  return { type: 'range', revision, kvs: kvs.map(keyValue), more, count: Number(count) };
}

export function txnResult(response: pb.TxnResponse, revision: number): TxnResponse {
  const { succeeded, responses } = response;
  const answers = responses.map((each) => operationResult(each, revision));
  return { type: 'txn', revision, succeeded, responses: answers };
}

function operationResult({ response }: pb.ResponseOp, revision: number): TxnOperationResponse {
  switch (response.case) {
    case 'responseRange':
      return rangeResult(response.value, revision);
    case 'responseTxn':
      return txnResult(response.value, revision);
    case 'responseDeleteRange': {
      const { deleted, prevKvs } = response.value;
      const answer = { deleted: Number(deleted), prevKvs: prevKvs.map(keyValue) };
      return { type: 'delete-range', revision, ...answer };
    }
    default: {
      const previous = response.value?.prevKv;
      return { type: 'put', revision, prevKv: previous && keyValue(previous) };
    }
  }
}

export function eventResult({ type, kv }: mvccpb.Event): KeyEvent {
  return {
    type: type === mvccpb.Event_EventType.DELETE ? 'delete' : 'put',
    kv: keyValue(kv ?? create(mvccpb.KeyValueSchema)),
    prevKv: undefined,
  };
}

function keyValue(kv: mvccpb.KeyValue): KeyValue {
  return {
    key: kv.key,
    value: kv.value,
    createRevision: Number(kv.createRevision),
    modRevision: Number(kv.modRevision),
    version: Number(kv.version),
    lease: kv.lease,
  };
}
