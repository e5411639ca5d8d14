/**
 * Converts etcd requests to the key-value model. 64-bit integers are clamped to 2^53, which no
 * revision, version or limit reaches.
 */
import { QuorateError } from '../../base/errors.ts';
import type {
  Compare,
  CompareOperand,
  CompareResult,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  SortOrder,
  SortTarget,
  TxnOperation,
  TxnRequest,
} from '../../mvcc/request.ts';
import type * as pb from '../proto/gen/etcdserverpb/rpc_pb.ts';

const sortOrders: readonly SortOrder[] = ['none', 'ascend', 'descend'];
const sortTargets: readonly SortTarget[] = ['key', 'version', 'create', 'mod', 'value'];
const compareResults: readonly CompareResult[] = ['equal', 'greater', 'less', 'not-equal'];

/** The maximum nesting depth of transactions. */
const depthMax = 64;

/** Converts a 64-bit integer to a number, clamped to ±(2^53 − 1). */
export function exact(value: bigint): number {
  // Most fields are unset, and converting a bigint calls into V8's runtime.
  if (value === 0n) return 0;
  return Math.min(Math.max(Number(value), Number.MIN_SAFE_INTEGER), Number.MAX_SAFE_INTEGER);
}

export function rangeRequest(request: pb.RangeRequest): RangeRequest {
  const sortOrder = sortOrders[request.sortOrder];
  const sortTarget = sortTargets[request.sortTarget];
  if (sortOrder === undefined || sortTarget === undefined) {
    throw new QuorateError('invalid-sort-option', 'invalid sort order or sort target');
  }
  return {
    type: 'range',
    key: request.key,
    rangeEnd: request.rangeEnd,
    // A limit below 1 means no limit.
    limit: Math.max(0, exact(request.limit)),
    revision: exact(request.revision),
    sortOrder,
    sortTarget,
    keysOnly: request.keysOnly,
    countOnly: request.countOnly,
    minModRevision: exact(request.minModRevision),
    maxModRevision: exact(request.maxModRevision),
    minCreateRevision: exact(request.minCreateRevision),
    maxCreateRevision: exact(request.maxCreateRevision),
  };
}

export function putRequest(request: pb.PutRequest): PutRequest {
  const { key, value, lease, prevKv, ignoreValue, ignoreLease } = request;
  return { type: 'put', key, value, lease, prevKv, ignoreValue, ignoreLease };
}

export function deleteRangeRequest(request: pb.DeleteRangeRequest): DeleteRangeRequest {
  const { key, rangeEnd, prevKv } = request;
  return { type: 'delete-range', key, rangeEnd, prevKv };
}

/** Whether a transaction may be served locally, by etcd's rule for read-only transactions. */
export function isSerializable(request: pb.TxnRequest): boolean {
  return request.success.every(isSerializableRange) && request.failure.every(isSerializableRange);
}

function isSerializableRange({ request: { case: kind, value } }: pb.RequestOp): boolean {
  return kind === 'requestRange' && value.serializable;
}

export function txnRequest(request: pb.TxnRequest, depth = 0): TxnRequest {
  if (depth > depthMax) {
    throw new QuorateError(
      'too-many-operations',
      `transactions are nested more than ${depthMax} levels deep`,
    );
  }
  const operations = (list: readonly pb.RequestOp[]): TxnOperation[] =>
    list.map((operation) => operationOf(operation, depth));
  return {
    type: 'txn',
    compare: request.compare.map(compareOf),
    success: operations(request.success),
    failure: operations(request.failure),
  };
}

function operationOf({ request }: pb.RequestOp, depth: number): TxnOperation {
  switch (request.case) {
    case 'requestRange':
      return rangeRequest(request.value);
    case 'requestPut':
      return putRequest(request.value);
    case 'requestDeleteRange':
      return deleteRangeRequest(request.value);
    case 'requestTxn':
      return txnRequest(request.value, depth + 1);
    default:
      return emptyOperation;
  }
}

/**
 * A placeholder for an empty operation. etcd rejects one with "key not found", but only when
 * validation reaches it. This one fails the same way when its key is checked.
 */
const emptyOperation: DeleteRangeRequest = {
  type: 'delete-range',
  rangeEnd: new Uint8Array(0),
  prevKv: false,
  get key(): Uint8Array {
    throw new QuorateError('key-not-found', 'a transaction contains an empty operation');
  },
};

function compareOf({ key, rangeEnd, result, target, targetUnion }: pb.Compare): Compare {
  const found = compareResults[result];
  if (found === undefined) {
    throw new QuorateError('malformed-message', `unknown comparison operator ${result}`);
  }
  return { key, rangeEnd, result: found, operand: operandOf(target, targetUnion) };
}

/** The operand of a comparison. Defaults to zero or empty if the request omits it. */
function operandOf(
  target: pb.Compare_CompareTarget | number,
  union: pb.Compare['targetUnion'],
): CompareOperand {
  const number = (kind: 'version' | 'createRevision' | 'modRevision'): number =>
    union.case === kind ? exact(union.value) : 0;
  switch (target) {
    case 0:
      return { target: 'version', version: number('version') };
    case 1:
      return { target: 'create', createRevision: number('createRevision') };
    case 2:
      return { target: 'mod', modRevision: number('modRevision') };
    case 3:
      return { target: 'value', value: union.case === 'value' ? union.value : new Uint8Array(0) };
    case 4:
      return { target: 'lease', lease: union.case === 'lease' ? union.value : 0n };
    default:
      throw new QuorateError('malformed-message', `unknown comparison target ${target}`);
  }
}
