/**
 * Shows records to etcd's Range call, so that `etcdctl get quorate/…` lists counters, rate limits
 * and queue items. Records have no history: they always appear as they are now, at the current
 * revision.
 */
import { compareBytes } from '../../base/compare-bytes.ts';
import { latin1 } from '../../base/latin1.ts';
import { comparePairs, planOf } from '../../mvcc/range.ts';
import { sizeCost } from '../../mvcc/read-cost.ts';
import type { KeyValue, RangeRequest, RangeResponse } from '../../mvcc/request.ts';
import type { StoreView } from '../../ports/store.ts';
import { endOf, toBytes } from '../../primitives/byte-string.ts';
import { packBounds, unpack } from '../../primitives/queue/item-table.ts';
import { isCacheCounter, recordPrefixes } from '../../primitives/record-keys.ts';
import { scanRows } from '../../primitives/records/record-table.ts';
import type { KvMachine } from '../machine.ts';

const firstByte = 'q'.charCodeAt(0);
const rowsPerTurn = 500;
/** How many records beyond the limit are counted. Counting all on every page would be quadratic. */
const countedBeyondLimit = 10_000;
const nothing = new Uint8Array(0);

/** Only ranges inside `quorate` qualify, so that scans of the application's keys stay cheap. */
export function coversRecords(machine: KvMachine, request: RangeRequest): boolean {
  if (request.key[0] !== firstByte) return false;
  const [from, to] = boundsOf(request);
  return (
    from.startsWith('quorate') &&
    from < to &&
    to <= 'quoratf' &&
    recordPrefixes.some((prefix) => from < endOf(prefix) && to > prefix) &&
    machine.store.format !== undefined
  );
}

/** @param pause yields to the event loop, and throws if the caller is gone */
export async function withRecords(
  machine: KvMachine,
  request: RangeRequest,
  keys: RangeResponse,
  pause: () => Promise<void>,
): Promise<RangeResponse> {
  const { revision } = keys;
  const plan = planOf(request);
  const limit = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
  const kvs: KeyValue[] = [...keys.kvs];
  let count = 0;
  let cost = 0;
  const [from, to] = boundsOf(request);
  // A shared cache's counters would drown a listing, so only a range that starts among them has them.
  const showsCaches = isCacheCounter(from);
  const snapshot = machine.recordSnapshot();
  try {
    for (const [key, stored] of documentedRows(snapshot, from, to, plan.reverse)) {
      cost += 1 + sizeCost(stored);
      if (cost >= rowsPerTurn) {
        cost = 0;
        await pause();
      }
      if (!showsCaches && isCacheCounter(key)) continue;
      count++;
      if (request.countOnly) continue;
      if (count > limit + countedBeyondLimit) break;
      if (count > limit) continue;
      const value = request.keysOnly ? nothing : stored;
      kvs.push({
        key: toBytes(key),
        value,
        createRevision: revision,
        modRevision: revision,
        version: 1,
        lease: 0n,
      });
    }
  } finally {
    snapshot.close();
  }
  const order = comparePairs(plan);
  kvs.sort((a, b) => order(a, b) || compareBytes(a.key, b.key));
  const more = !request.countOnly && (keys.more || keys.kvs.length + count > limit);
  return { type: 'range', revision, kvs: kvs.slice(0, limit), count: keys.count + count, more };
}

type Row = readonly [key: string, value: Uint8Array];

/** Merges the records stored one per row with the queue items that are packed several to a row. */
function* documentedRows(
  store: StoreView,
  from: string,
  to: string,
  reverse: boolean,
): Generator<Row> {
  const packed = packedRows(store, from, to, reverse);
  try {
    let next = packed.next();
    for (const row of scanRows(store, from, to, reverse)) {
      for (; !next.done && next.value[0] < row[0] !== reverse; next = packed.next())
        yield next.value;
      yield row;
    }
    for (; !next.done; next = packed.next()) yield next.value;
  } finally {
    packed.return(undefined);
  }
}

function* packedRows(store: StoreView, from: string, to: string, reverse: boolean): Generator<Row> {
  for (const [key, row] of scanRows(store, ...packBounds(from, to), reverse)) {
    const items = unpack(key, row).filter(([item]) => item >= from && item < to);
    yield* reverse ? items.reverse() : items;
  }
}

function boundsOf({ key, rangeEnd }: RangeRequest): [from: string, to: string] {
  const from = latin1(key);
  return [from, rangeEnd.length === 0 ? `${from}\0` : latin1(rangeEnd)];
}
