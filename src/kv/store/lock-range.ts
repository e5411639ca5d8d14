/** Shows the holders of fast-path locks to etcd's Range call, as the keys that they stand for. */
import { compareBytes } from '../../base/compare-bytes.ts';
import { latin1 } from '../../base/latin1.ts';
import { comparePairs, planOf, withinBounds, withoutValue } from '../../mvcc/range.ts';
import type { KeyValue, RangeRequest, RangeResponse } from '../../mvcc/request.ts';
import { keyValueOf } from '../../primitives/native/fast-locks.ts';
import { covers, touchesLocks } from '../../primitives/native/lock-access.ts';
import type { KvMachine } from '../machine.ts';

const none: readonly KeyValue[] = [];

/** Call it in the same turn in which the keys are read. */
export function holdersIn({ store }: KvMachine, request: RangeRequest): readonly KeyValue[] {
  if (!touchesLocks(request) || store.format === undefined) return none;
  const [from, end] = [latin1(request.key), latin1(request.rangeEnd)];
  const revision = request.revision > 0 ? request.revision : Number.POSITIVE_INFINITY;
  return store.locks
    .all()
    .filter(({ key, token }) => token <= revision && covers(from, end, key))
    .map(keyValueOf);
}

export function withHolders(
  request: RangeRequest,
  keys: RangeResponse,
  holders: readonly KeyValue[],
): RangeResponse {
  if (holders.length === 0) return keys;
  const shown = request.countOnly ? [] : holders.filter((kv) => withinBounds(request, kv));
  const order = comparePairs(planOf(request));
  const kvs = [...keys.kvs, ...(request.keysOnly ? shown.map(withoutValue) : shown)];
  kvs.sort((a, b) => order(a, b) || compareBytes(a.key, b.key));
  const isCut = request.limit > 0 && kvs.length > request.limit;
  if (isCut) kvs.length = request.limit;
  const count = keys.count + holders.length;
  return { type: 'range', revision: keys.revision, kvs, count, more: keys.more || isCut };
}
