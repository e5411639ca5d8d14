/**
 * Stateless request validation, completed before anything is proposed or written. The rules and
 * their order follow etcd.
 *
 * One rule is stricter: etcd misses that an open-ended delete (`rangeEnd` of one zero byte)
 * overlaps a put. Here that is a duplicate key.
 */
import { compareBytes } from '../base/compare-bytes.ts';
import { type ErrorCode, QuorateError } from '../base/errors.ts';
import { latin1 } from '../base/latin1.ts';
import { rangeEndOf } from './layout.ts';
import type {
  DeleteRangeRequest,
  LeaseRevokeRequest,
  PutRequest,
  RangeRequest,
  TxnOperation,
  TxnRequest,
} from './request.ts';

/**
 * The limit for each of a transaction's three lists: comparisons, success and failure operations.
 */
export const transactionOperationsMax = 128;

/**
 * @param operationsMax the limit for a transaction; nested ones get the remainder.
 * @throws QuorateError `key-not-provided`, `value-provided`, `lease-provided`,
 * `invalid-sort-option`, `too-many-operations`, `duplicate-key`
 */
export function checkRequest(
  request: TxnOperation,
  operationsMax: number = transactionOperationsMax,
): void {
  checkOperation(request, operationsMax);
  if (request.type !== 'txn') return;
  // Look for duplicate keys last, because the earlier checks bound the number of operations.
  if (areSeveral(request.success)) findDuplicates(request.success);
  if (areSeveral(request.failure)) findDuplicates(request.failure);
}

/** Most branches have a single operation, which cannot conflict with another. */
function areSeveral(operations: readonly TxnOperation[]): boolean {
  return operations.length > 1 || operations[0]?.type === 'txn';
}

/** Whether a transaction is read-only. As in etcd, a nested transaction counts as a write. */
export function onlyReads({ success, failure }: TxnRequest): boolean {
  return success.every(isRange) && failure.every(isRange);
}

const isRange = ({ type }: TxnOperation): boolean => type === 'range';

function checkOperation(request: TxnOperation, operationsMax: number): void {
  switch (request.type) {
    case 'range':
      return checkRange(request);
    case 'put':
      return checkPut(request);
    case 'delete-range':
      if (request.key.length === 0) throw refusal('key-not-provided');
      return;
    case 'txn':
      return checkTransaction(request, operationsMax);
  }
}

function checkRange({ key, sortOrder, sortTarget }: RangeRequest): void {
  if (key.length === 0) throw refusal('key-not-provided');
  if (!sortOrders.has(sortOrder) || !sortTargets.has(sortTarget)) {
    throw refusal('invalid-sort-option');
  }
}

const sortOrders: ReadonlySet<string> = new Set(['none', 'ascend', 'descend']);
const sortTargets: ReadonlySet<string> = new Set(['key', 'version', 'create', 'mod', 'value']);

function checkPut({ key, value, lease, ignoreLease, ignoreValue }: PutRequest): void {
  if (key.length === 0) throw refusal('key-not-provided');
  if (ignoreValue && value.length > 0) throw refusal('value-provided');
  if (ignoreLease && lease !== 0n) throw refusal('lease-provided');
}

function checkTransaction({ compare, success, failure }: TxnRequest, operationsMax: number): void {
  const most = Math.max(compare.length, success.length, failure.length);
  if (most > operationsMax) throw refusal('too-many-operations');
  for (const { key } of compare) if (key.length === 0) throw refusal('key-not-provided');
  for (const operation of success) checkOperation(operation, operationsMax - most);
  for (const operation of failure) checkOperation(operation, operationsMax - most);
}

/** What some operations write: keys that are put, and ranges that are deleted. */
interface Written {
  readonly puts: Map<string, Uint8Array>;
  readonly deletions: DeleteRangeRequest[];
}

/**
 * Rejects a key that is put twice, or put and deleted, on one path through the operations. A
 * transaction's two branches are mutually exclusive, so they may overlap; deletions always may.
 */
function findDuplicates(operations: readonly TxnOperation[]): Written {
  const puts = new Map<string, Uint8Array>();
  const deletions = operations.filter((operation) => operation.type === 'delete-range');
  const add = (key: Uint8Array, text: string, allowed: ReadonlyMap<string, unknown>): void => {
    if (puts.has(text) && !allowed.has(text)) throw refusal('duplicate-key');
    if (deletions.some((deletion) => covers(deletion, key))) throw refusal('duplicate-key');
    puts.set(text, key);
  };
  for (const operation of operations) {
    if (operation.type !== 'txn') continue;
    const whenTrue = findDuplicates(operation.success);
    const whenFalse = findDuplicates(operation.failure);
    for (const [text, key] of whenTrue.puts) add(key, text, none);
    for (const [text, key] of whenFalse.puts) add(key, text, whenTrue.puts);
    deletions.push(...whenTrue.deletions, ...whenFalse.deletions);
  }
  for (const operation of operations) {
    if (operation.type === 'put') add(operation.key, latin1(operation.key), none);
  }
  return { puts, deletions };
}

const none: ReadonlyMap<string, unknown> = new Map();

function covers({ key: from, rangeEnd }: DeleteRangeRequest, key: Uint8Array): boolean {
  const end = rangeEndOf(rangeEnd);
  const order = compareBytes(key, from);
  if (end === 'one key') return order === 0;
  return order >= 0 && (end === 'no end' || compareBytes(key, end) < 0);
}

function refusal(code: ErrorCode): QuorateError {
  return new QuorateError(code, `invalid request: ${code}`);
}

/** Whether a request may consume storage space, in either branch of a transaction. */
export function consumesSpace(request: TxnOperation | LeaseRevokeRequest): boolean {
  if (request.type !== 'txn') return request.type === 'put';
  return request.success.some(consumesSpace) || request.failure.some(consumesSpace);
}
