/**
 * A shared cache's counters, as rows in binary pages. A write changes one page, and nothing needs compacting.
 *
 * A key's **address** is its slot (`cache-keys.ts`), followed by more bits of its hash. A page has the rows of 64
 * slots. Each write takes the next **order**, so the lowest one is the oldest. Three levels of summary pages
 * have a row for each page below, with its lowest order and expiry. They lead to the row to evict.
 *
 * A load may store its value only if the key was not written meanwhile, even if its row is gone again. So
 * further pages keep the orders of about 25,000 recently removed keys, and the totals a bound for all others.
 */
import type { ByteString } from './byte-string.ts';
import { cacheHeadPrefix, counterPrefix } from './record-keys.ts';
import { Composite, type Records } from './records/records.ts';
import type { NativeView } from './view.ts';

export const cacheKeysPrefix = '#cache/';
export const slotsMax = 2 ** 24;
const addressesPerSlot = 2 ** 29;
const fanOut = 64;
const topLevel = 3;
/** A full cache has 73 rows in a page, so only keys that were chosen to collide reach it. */
const pageRowsMax = 256;
/** The pages of removed keys have a level of their own, without summaries. */
const removed = { level: 4, pages: 256, rowsMax: 128 } as const;
const rowBytes = 32;
/** Where a row has each number. `expiry` is Infinity without a TTL. */
const fields = { address: 0, writeId: 8, order: 16, expiry: 24 } as const;

/** @param id the key's `wideTextHash()` */
export const addressOf = (slot: number, id: string): number =>
  (slot % slotsMax) * addressesPerSlot + (Number.parseInt(id.slice(0, 6), 36) % addressesPerSlot);
export const slotOf = (address: number): number => Math.floor(address / addressesPerSlot);
const pageOf = (address: number): number => Math.floor(slotOf(address) / fanOut);

/** Like the others here, it takes the common prefix of the cache's counters. */
export const headOf = (cache: ByteString): ByteString =>
  cacheHeadPrefix + cache.slice(counterPrefix.length);
export const slotKey = (cache: ByteString, slot: number): ByteString =>
  `${cache}k${slot.toString(36)}`;
export const tagKey = (cache: ByteString, slot: number): ByteString =>
  `${cache}t${slot.toString(36)}`;
export const recordOf = (key: ByteString): ByteString =>
  cacheKeysPrefix + key.slice(counterPrefix.length);

class Page extends Composite {
  length: number;
  #data: DataView;

  constructor(body: Uint8Array = new Uint8Array()) {
    super();
    this.length = (body.length / rowBytes) | 0;
    this.#data = withRoom(body);
  }

  get parts(): readonly Uint8Array[] {
    return [new Uint8Array(this.#data.buffer, 0, this.length * rowBytes)];
  }

  override isolate(): void {}

  toJSON(): number {
    return this.length;
  }

  get(at: number, field: number): number {
    return this.#data.getFloat64(at * rowBytes + field, true);
  }

  /** The row's position, or -1. */
  find(address: number): number {
    let at = this.length - 1;
    while (at >= 0 && this.get(at, fields.address) !== address) at--;
    return at;
  }

  /** The position of the row in which this field is lowest. */
  lowest(field: number): number {
    let found = 0;
    for (let at = 1, least = this.get(0, field); at < this.length; at++) {
      const value = this.get(at, field);
      if (value >= least) continue;
      least = value;
      found = at;
    }
    return found;
  }

  /** @param at -1 adds a row */
  put(at: number, address: number, writeId: number, order: number, expiresMs: number): void {
    if (at < 0 && this.length * rowBytes === this.#data.byteLength)
      this.#data = withRoom(this.parts[0]!);
    const from = (at < 0 ? this.length++ : at) * rowBytes;
    this.#data.setFloat64(from + fields.address, address, true);
    this.#data.setFloat64(from + fields.writeId, writeId, true);
    this.#data.setFloat64(from + fields.order, order, true);
    this.#data.setFloat64(from + fields.expiry, expiresMs, true);
  }

  remove(at: number): void {
    const last = --this.length * rowBytes;
    new Uint8Array(this.#data.buffer).copyWithin(at * rowBytes, last, last + rowBytes);
  }
}

/** A copy with space for more rows. */
function withRoom(rows: Uint8Array): DataView {
  const bytes = new Uint8Array(rows.length + Math.min(rows.length + rowBytes, 16 * rowBytes));
  bytes.set(rows);
  return new DataView(bytes.buffer);
}

/** It is never deleted, so that no order repeats. */
interface Totals {
  size: number;
  lastOrder: number;
  /** At least the order of every write that no page has any more. */
  forgotten: number;
  /** At least `forgotten`. It rises in few, large steps, because clients of 0.9 share a load only while it is unchanged. */
  forgottenRoughly: number;
  /** Whether the latest write found the store full. A query cannot ask that. */
  wasFull: boolean;
}

/**
 * The keys of pages, by cache and page. Building and hashing one costs more than the search in its page.
 * It is emptied at `pageKeysLengthMax` characters, which is enough for ten caches.
 */
const pageKeys = { byRoot: new Map<ByteString, Map<number, ByteString>>(), length: 0 };
const pageKeysLengthMax = 2 ** 20;

type Freed = readonly [address: number, order: number];

export class CacheRows {
  readonly totals: Totals;
  readonly #records: Records;
  readonly #root: ByteString;
  readonly #keys: Map<number, ByteString>;

  private constructor(records: Records, root: ByteString, totals: Totals) {
    this.#records = records;
    this.#root = root;
    this.totals = totals;
    if (pageKeys.length > pageKeysLengthMax) {
      pageKeys.byRoot.clear();
      pageKeys.length = 0;
    }
    this.#keys = pageKeys.byRoot.getOrInsertComputed(root, () => {
      pageKeys.length += root.length;
      return new Map();
    });
  }

  /** Undefined until the cache's first write at the level. From then on, only the rows count. */
  static toRead(records: Records, cache: ByteString): CacheRows | undefined {
    const root = `${recordOf(cache)}rows`;
    const totals = records.get<Totals>(root);
    return totals && new CacheRows(records, root, totals);
  }

  /** Undefined if the cache has no head, and so no valid value to remove. */
  static toWrite(view: NativeView, cache: ByteString): CacheRows | undefined {
    const { records } = view;
    const root = `${recordOf(cache)}rows`;
    if (records.get(root) === undefined) {
      if (!view.exists(headOf(cache))) return undefined;
      // A load that began in a cluster that has since been recreated must not find its order again.
      const order = Math.min(Math.floor(view.nowMs) * 1_024, 2 ** 52);
      const orders = { lastOrder: order, forgotten: order, forgottenRoughly: order };
      records.set<Totals>(root, { size: 0, ...orders, wasFull: false });
    }
    const totals = records.edit<Totals>(root);
    totals.wasFull = view.isFull;
    return new CacheRows(records, root, totals);
  }

  /** `lastWrite` is at least the order of the key's latest write, and never falls. */
  get(address: number): readonly [writeId: number, expiresMs: number, lastWrite: number] {
    const page = this.#page(0, pageOf(address));
    const at = page?.find(address) ?? -1;
    if (page === undefined || at < 0)
      return [0, Number.POSITIVE_INFINITY, this.#removedAt(address)];
    return [page.get(at, fields.writeId), page.get(at, fields.expiry), page.get(at, fields.order)];
  }

  set(address: number, writeId: number, expiresMs: number): void {
    const index = pageOf(address);
    const page = this.#page(0, index) ?? this.#create(0, index);
    const at = page.find(address);
    if (at < 0 && page.length === pageRowsMax)
      this.#remember(...this.#free(index, page.lowest(fields.order)));
    if (at < 0) this.totals.size++;
    page.put(at, address, writeId, ++this.totals.lastOrder, expiresMs);
    this.#changed(0, index, page, at < 0 ? rowBytes : 0);
  }

  delete(address: number): void {
    const index = pageOf(address);
    const at = this.#page(0, index)?.find(address) ?? -1;
    if (at >= 0) this.#free(index, at);
    this.#remember(address, ++this.totals.lastOrder);
  }

  deleteSlot(slot: number): void {
    const index = Math.floor(slot / fanOut);
    const page = this.#page(0, index);
    for (let at = (page?.length ?? 0) - 1; at >= 0; at--)
      if (slotOf(page!.get(at, fields.address)) === slot) this.#free(index, at);
    this.#forget(++this.totals.lastOrder);
  }

  /** Frees an expired row, or else the oldest. */
  evict(nowMs: number): void {
    const expired = this.#freeLowest(fields.expiry, nowMs);
    if (expired === undefined) this.#freeOldest();
    else this.#remember(...expired);
  }

  /** Frees up to `count` rows that had expired by that time, which is long ago. */
  freeExpired(byMs: number, count: number): void {
    for (let left = count; left > 0; left--) {
      const expired = this.#freeLowest(fields.expiry, byMs);
      if (expired === undefined) return;
      this.#forget(expired[1]);
    }
  }

  /** Frees up to `count` rows, and returns whether any are left. With the last, all but the totals goes. */
  drop(count: number): boolean {
    for (let left = count; left > 0 && this.totals.size > 0; left--) this.#freeOldest();
    if (this.totals.size > 0) return true;
    this.#forget(this.totals.lastOrder);
    for (let index = 0; index < removed.pages; index++) {
      const key = this.#keyOf(removed.level, index);
      if (this.#records.find(key) !== undefined) this.#records.delete(key);
    }
    return false;
  }

  #removedAt(address: number): number {
    const page = this.#page(removed.level, address % removed.pages);
    const at = page?.find(address) ?? -1;
    return Math.max(this.totals.forgotten, at < 0 ? 0 : page!.get(at, fields.order));
  }

  /** Keeps the order of a key that has no row, unless that takes space from a full store. */
  #remember(address: number, order: number): void {
    if (this.totals.wasFull) return this.#forget(order);
    const index = address % removed.pages;
    const page = this.#page(removed.level, index) ?? this.#create(removed.level, index);
    let at = page.find(address);
    if (at < 0 && page.length === removed.rowsMax) {
      at = page.lowest(fields.order);
      this.#forget(page.get(at, fields.order));
    }
    page.put(at, address, 0, order, 0);
    this.#records.edit(this.#keyOf(removed.level, index), at < 0 ? rowBytes : 0);
  }

  #forget(order: number): void {
    const { totals } = this;
    totals.forgotten = Math.max(totals.forgotten, order);
    if (order > totals.forgottenRoughly)
      totals.forgottenRoughly = order + Math.floor((totals.lastOrder - order) / 8);
  }

  #freeOldest(): void {
    const oldest = this.#freeLowest(fields.order, Number.POSITIVE_INFINITY);
    if (oldest !== undefined) this.#forget(oldest[1]);
  }

  /** Frees the row in which this field is lowest, unless it exceeds the limit. */
  #freeLowest(field: number, limit: number): Freed | undefined {
    for (let level = topLevel, index = 0; ; level--) {
      const page = this.#page(level, index);
      const at = page?.lowest(field) ?? -1;
      if (page === undefined || page.get(at, field) > limit) return undefined;
      if (level === 0) return this.#free(index, at);
      index = page.get(at, fields.address);
    }
  }

  #free(index: number, at: number): Freed {
    const page = this.#page(0, index)!;
    const freed = [page.get(at, fields.address), page.get(at, fields.order)] as const;
    page.remove(at);
    this.totals.size--;
    this.#changed(0, index, page, -rowBytes);
    return freed;
  }

  /** Saves a page, or deletes an empty one, and corrects the summaries above it. */
  #changed(level: number, index: number, page: Page, addedBytes: number): void {
    if (page.length > 0) this.#records.edit(this.#keyOf(level, index), addedBytes);
    else this.#records.delete(this.#keyOf(level, index));
    if (level === topLevel) return;
    const above = Math.floor(index / fanOut);
    const summary = this.#page(level + 1, above) ?? this.#create(level + 1, above);
    const at = summary.find(index);
    if (page.length === 0) {
      summary.remove(at);
      return this.#changed(level + 1, above, summary, -rowBytes);
    }
    const order = page.get(page.lowest(fields.order), fields.order);
    const expiresMs = page.get(page.lowest(fields.expiry), fields.expiry);
    const isSame =
      at >= 0 &&
      summary.get(at, fields.order) === order &&
      summary.get(at, fields.expiry) === expiresMs;
    if (isSame) return;
    summary.put(at, index, 0, order, expiresMs);
    this.#changed(level + 1, above, summary, at < 0 ? rowBytes : 0);
  }

  #page(level: number, index: number): Page | undefined {
    const records = this.#records;
    const key = this.#keyOf(level, index);
    const page = records.get<Page | number>(key);
    return typeof page === 'number' ? records.revive(key, new Page(records.body(key))) : page;
  }

  #create(level: number, index: number): Page {
    return this.#records.create(this.#keyOf(level, index), new Page());
  }

  #keyOf(level: number, index: number): ByteString {
    const id = 8 * index + level;
    let key = this.#keys.get(id);
    if (key !== undefined) return key;
    key = `${this.#root}${level}/${index}`;
    this.#keys.set(id, key);
    pageKeys.length += key.length;
    return key;
  }
}
