/** Tells which of etcd's requests can see or change the keys of locks. */
import { compareBytes } from '../../base/compare-bytes.ts';
import { rangeEndOf } from '../../mvcc/layout.ts';
import type { TxnOperation } from '../../mvcc/request.ts';
import { type ByteString, endOf, toBytes } from '../byte-string.ts';
import { lockPrefix } from '../record-keys.ts';

const first = toBytes(lockPrefix);
const afterLast = toBytes(endOf(lockPrefix));

export function touchesLocks(operation: TxnOperation): boolean {
  if (operation.type === 'put') return isInside(operation.key);
  if (operation.type !== 'txn') return overlaps(operation);
  const { compare, success, failure } = operation;
  return compare.some(overlaps) || success.some(touchesLocks) || failure.some(touchesLocks);
}

/** Whether a range includes the key. As in etcd, an empty end means one key, and a zero byte no end. */
export function covers(from: ByteString, end: ByteString, key: ByteString): boolean {
  return end === '' ? key === from : key >= from && (end === '\0' || key < end);
}

function isInside(key: Uint8Array): boolean {
  return compareBytes(key, first) >= 0 && compareBytes(key, afterLast) < 0;
}

function overlaps({ key, rangeEnd }: { key: Uint8Array; rangeEnd: Uint8Array }): boolean {
  const end = rangeEndOf(rangeEnd);
  if (end === 'one key') return isInside(key);
  return compareBytes(key, afterLast) < 0 && (end === 'no end' || compareBytes(end, first) > 0);
}
