/**
 * A shared cache's counters at level 0.9, up to a limit. A counter holds a write id, and a missing one
 * counts as 0, so freeing it only causes a miss.
 *
 * Release 0.8 gives a key only a slot, whose counter it shares with other keys. The counters here are
 * grouped by that slot, and a write of either kind removes the slot's counters of the other kind. So
 * clients need not agree on which kind they use.
 *
 * From level 0.10 on, the counters are rows (`cache-rows.ts`). The reads here then find no value, and the
 * writes only remove the key's row.
 */
import { type ByteString, leadingNumber, sortable, sortableLength } from './byte-string.ts';
import { addressOf, CacheRows, recordOf } from './cache-rows.ts';
import { counterPrefix, internalMark } from './record-keys.ts';
import type { Records } from './records/records.ts';
import { SortedSet } from './records/sorted-set.ts';
import * as is from './shape.ts';
import { type NativeView, native, rule } from './view.ts';

/** `order` rises with each write of the cache. `expiresMs` is 0 without a TTL. */
type Counter = readonly [id: string, writeId: number, order: number, expiresMs: number];

export const droppedPerCall = 500;
const aliasesMax = 8;
/** Only keys that were chosen to collide fill a slot. */
const slotCountersMax = 32;
/** More than a write adds, so that a cache can shrink. */
export const freedPerWrite = 2;
/** Unless the space is needed, an expired counter stays this long, because a load may rely on it. */
export const lingerMs = 600_000;

const cachePattern = `^${counterPrefix}[^/\\u0100-\\uffff]{1,3000}${internalMark}`;
export const cacheShape = is.matching(new RegExp(`${cachePattern}$`));
export const isKeySlot = is.matching(new RegExp(`${cachePattern}k[0-9a-z]{1,5}$`));
const idShape = is.matching(/^[0-9a-z]{1,16}$/);

const keyShape = is.tuple(isKeySlot, idShape);
const aliasesShape = (value: unknown): value is readonly is.Infer<typeof keyShape>[] =>
  is.list(keyShape)(value) && value.length <= aliasesMax;

const cacheOf = (slot: ByteString): ByteString => slot.slice(0, slot.lastIndexOf('!') + 1);
const nameOf = (slot: ByteString): string => slot.slice(slot.lastIndexOf('!') + 1);
const numberOf = (slot: ByteString): number => Number.parseInt(nameOf(slot).slice(1), 36);

/** Whether rows have replaced the counters of the slot's cache. A query cannot ask for the level. */
export const hasRows = (records: Records, slot: ByteString): boolean =>
  CacheRows.toRead(records, cacheOf(slot)) !== undefined;

export const getCacheKey = rule({
  name: 'cache-get',
  since: 'cache-keys',
  query: true,
  args: keyShape,
  run(view, [slot, id]): readonly [writeId: number, leftMs?: number] {
    view.authorize('read', slot);
    const { records } = native(view, 'a shared cache');
    const rows = CacheRows.toRead(records, cacheOf(slot));
    if (rows !== undefined) {
      const [, , lastWrite] = rows.get(addressOf(numberOf(slot), id));
      // A client takes a negative number for that of a load: it misses, and shares its loads until the number changes.
      return [-1 - Math.max(lastWrite, rows.totals.forgottenRoughly)];
    }
    const [, writeId, , expiresMs] = counterOf(records, slot, id);
    return expiresMs === 0 ? [writeId] : [writeId, expiresMs - view.nowMs];
  },
});

/**
 * Sets a key's write id, or frees its counter for 0, and frees those of its aliases. It changes nothing unless the
 * key has the `expected` write id. A full store frees the counter instead.
 */
export const setCacheKey = rule({
  name: 'cache-set',
  since: 'cache-keys',
  args: is.tuple(
    isKeySlot,
    idShape,
    is.integer,
    is.duration,
    is.count,
    is.nullable(is.integer),
    aliasesShape,
  ),
  run(
    anyView,
    [slot, id, writeId, ttlMs, countersMax, expected, aliases],
  ): 'done' | 'changed' | 'full' {
    const view = native(anyView, 'a shared cache');
    view.authorize('read', slot);
    view.authorize('write', slot);
    for (const alias of aliases) view.authorize('write', alias[0]);
    const { records, nowMs } = view;
    if (view.has('cache-rows')) {
      CacheRows.toWrite(view, cacheOf(slot));
      // A load replaces nothing, so it need not remove what newer clients have stored.
      if (expected !== null) return 'changed';
      for (const key of [[slot, id] as const, ...aliases]) deleteRow(view, ...key);
      return 'done';
    }
    if (expected !== null && expected !== counterOf(records, slot, id)[1]) return 'changed';
    free(records, slot, id);
    for (const alias of aliases) free(records, alias[0], alias[1]);
    if (writeId === 0) return 'done';
    const table = new Table(records, cacheOf(slot));
    if (!view.isFull) table.add(nameOf(slot), id, writeId, ttlMs && nowMs + ttlMs);
    // A full store gets its space back at the rate of the writes.
    for (let left = freedPerWrite; left > 0; left--) {
      if (view.isFull || table.size > countersMax) {
        if (!table.freeExpired(nowMs)) table.freeOldest();
      } else if (!table.freeExpired(nowMs - lingerMs)) break;
    }
    return view.isFull ? 'full' : 'done';
  },
});

/** Frees the oldest counters of a cache, and returns whether any are left. */
export const dropCacheKeys = rule({
  name: 'cache-drop',
  since: 'cache-keys',
  args: cacheShape,
  run(anyView, cache): boolean {
    const view = native(anyView, 'a shared cache');
    view.authorize('write', `${cache}k`, `${cache}l`);
    const { records } = view;
    if (freeOldCounters(records, cache, droppedPerCall)) return true;
    const rows = CacheRows.toRead(records, cache) && CacheRows.toWrite(view, cache);
    return rows?.drop(droppedPerCall) ?? false;
  },
});

/** Frees up to `count` counters of level 0.9, the oldest first, and returns whether any are left. */
export function freeOldCounters(records: Records, cache: ByteString, count: number): boolean {
  const table = new Table(records, cache);
  for (let left = count; left > 0 && table.size > 0; left--) table.freeOldest();
  return table.size > 0;
}

/** A write of the slot's shared counter. Its client would not notice the other kind in a full store, so it never fails. */
export function setSlot(view: NativeView, slot: ByteString, writeId: number): void {
  new Table(view.records, cacheOf(slot)).remove(nameOf(slot), () => true);
  const usesRows = view.has('cache-rows');
  if (usesRows) CacheRows.toWrite(view, cacheOf(slot))?.deleteSlot(numberOf(slot));
  view.setRecord(slot, writeId === 0 || view.isFull || usesRows ? undefined : writeId);
}

function deleteRow(view: NativeView, slot: ByteString, id: string): void {
  free(view.records, slot, id);
  CacheRows.toWrite(view, cacheOf(slot))?.delete(addressOf(numberOf(slot), id));
}

function free(records: Records, slot: ByteString, id: string): void {
  if (records.get(recordOf(slot)) !== undefined)
    new Table(records, cacheOf(slot)).remove(nameOf(slot), (counter) => counter[0] === id);
  if (records.get(slot) !== undefined) records.delete(slot);
}

/** The key's own counter, or else the slot's shared one. */
function counterOf(records: Records, slot: ByteString, id: string): Counter {
  const counters = records.get<Counter[]>(recordOf(slot));
  const shared = counters === undefined ? records.get(slot) : 0;
  return counters?.find((each) => each[0] === id) ?? [id, is.integer(shared) ? shared : 0, 0, 0];
}

/** One cache's counters by slot, with an index by age and one by expiry. */
class Table {
  readonly #records: Records;
  readonly #root: ByteString;
  readonly #byAge: SortedSet;
  readonly #byExpiry: SortedSet;

  constructor(records: Records, cache: ByteString) {
    this.#records = records;
    this.#root = recordOf(cache);
    this.#byAge = new SortedSet(records, `${this.#root}age`);
    this.#byExpiry = new SortedSet(records, `${this.#root}expiry`);
  }

  get size(): number {
    return this.#totals[0];
  }

  get #totals(): readonly [size: number, lastOrder: number] {
    return this.#records.get(this.#root) ?? [0, 0];
  }

  add(slot: string, id: string, writeId: number, expiresMs: number): void {
    const record = this.#root + slot;
    const first = this.#countersIn(record).at(-slotCountersMax);
    if (first !== undefined) this.remove(slot, (counter) => counter === first);
    const [size, lastOrder] = this.#totals;
    const order = lastOrder + 1;
    this.#records.set(this.#root, [size + 1, order]);
    this.#records.set(record, [...this.#countersIn(record), [id, writeId, order, expiresMs]]);
    this.#byAge.add(sortable(order) + slot);
    if (expiresMs > 0) this.#byExpiry.add(sortable(expiresMs) + sortable(order) + slot);
  }

  remove(slot: string, isRemoved: (counter: Counter) => boolean): void {
    const record = this.#root + slot;
    const counters = this.#countersIn(record);
    const removed = counters.filter(isRemoved);
    if (removed.length === 0) return;
    for (const [, , order, expiresMs] of removed) {
      this.#byAge.delete(sortable(order) + slot);
      if (expiresMs > 0) this.#byExpiry.delete(sortable(expiresMs) + sortable(order) + slot);
    }
    const kept = counters.filter((counter) => !removed.includes(counter));
    const [size, lastOrder] = this.#totals;
    const left = size - removed.length;
    this.#records.set(record, kept.length > 0 ? kept : undefined);
    this.#records.set(this.#root, left > 0 ? [left, lastOrder] : undefined);
  }

  /** Frees one counter that had expired by that time, and returns whether there was one. */
  freeExpired(byMs: number): boolean {
    const first = this.#byExpiry.first();
    if (first === undefined || leadingNumber(first) > byMs) return false;
    this.#free(first.slice(sortableLength));
    return true;
  }

  freeOldest(): void {
    const first = this.#byAge.first();
    if (first !== undefined) this.#free(first);
  }

  #free(place: string): void {
    const order = leadingNumber(place);
    this.remove(place.slice(sortableLength), (counter) => counter[2] === order);
  }

  #countersIn(record: ByteString): readonly Counter[] {
    return this.#records.get(record) ?? [];
  }
}
