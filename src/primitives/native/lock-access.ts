/** Determines which locks an etcd request can see or change. */
import { compareBytes } from '../../base/compare-bytes.ts';
import { latin1 } from '../../base/latin1.ts';
import { rangeEndOf } from '../../mvcc/layout.ts';
import type { TxnOperation } from '../../mvcc/request.ts';
import { type ByteString, endOf, toBytes } from '../byte-string.ts';
import { lockPrefix } from '../record-keys.ts';

/** As in etcd, an empty end means one key, and a zero byte no end. */
export type LockRange = readonly [key: ByteString, end: ByteString];

const first = toBytes(lockPrefix);
const afterLast = toBytes(endOf(lockPrefix));
const oneKey = new Uint8Array(0);
const none: readonly LockRange[] = [];

/** The request's keys and ranges that overlap the prefix of all locks. Most requests have none. */
export function lockRangesOf(operation: TxnOperation): readonly LockRange[] {
  if (operation.type === 'put') return lockRange(operation.key, oneKey);
  if (operation.type !== 'txn') return lockRange(operation.key, operation.rangeEnd);
  let ranges = none;
  for (const { key, rangeEnd } of operation.compare)
    ranges = both(ranges, lockRange(key, rangeEnd));
  for (const inner of operation.success) ranges = both(ranges, lockRangesOf(inner));
  for (const inner of operation.failure) ranges = both(ranges, lockRangesOf(inner));
  return ranges;
}

/** Whether a range includes any key under a lock's prefix. */
export function reaches([key, end]: LockRange, lock: ByteString): boolean {
  if (end === '') return key.startsWith(lock);
  return key < endOf(lock) && (end === '\0' || end > lock);
}

function lockRange(key: Uint8Array, rangeEnd: Uint8Array): readonly LockRange[] {
  if (compareBytes(key, afterLast) >= 0) return none;
  const end = rangeEndOf(rangeEnd);
  const isBefore =
    end === 'one key'
      ? compareBytes(key, first) < 0
      : end !== 'no end' && compareBytes(end, first) <= 0;
  return isBefore ? none : [[latin1(key), latin1(rangeEnd)]];
}

function both(a: readonly LockRange[], b: readonly LockRange[]): readonly LockRange[] {
  return b.length === 0 ? a : a.concat(b);
}
