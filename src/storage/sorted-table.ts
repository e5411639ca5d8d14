/**
 * An in-memory ordered map with O(1) snapshots, used as a store's write-back layer.
 *
 * It is an array of sorted pages of at most {@link pageEntriesMax} entries. Two levels perform like
 * a tree up to tens of thousands of pages, which the layer's size limit ensures. Snapshots share
 * the pages and the array, both copy-on-write.
 */
import { compareBytes } from '../base/compare-bytes.ts';

/** The maximum number of entries in a page before it is split. */
const pageEntriesMax = 128;

interface Page<V> {
  /** The copy-on-write token: only the table that holds it may modify the page in place. */
  readonly owner: object;
  readonly keys: Uint8Array[];
  readonly values: V[];
}

/** The bounds of a scan, as in the Store port. */
export interface TableRange {
  readonly from?: Uint8Array | undefined;
  readonly to?: Uint8Array | undefined;
  readonly reverse?: boolean | undefined;
}

/** A cursor over entries. Read `key` and `value` only while {@link TableCursor.valid} is true. */
export interface TableCursor<V> {
  readonly valid: boolean;
  readonly key: Uint8Array;
  readonly value: V;
  advance(): void;
}

/** The read-only interface shared by a table and its snapshots. */
export class SortedView<V> {
  protected pages: Page<V>[];
  protected entryCount: number;

  protected constructor(pages: Page<V>[], entryCount: number) {
    this.pages = pages;
    this.entryCount = entryCount;
  }

  get size(): number {
    return this.entryCount;
  }

  get(key: Uint8Array): V | undefined {
    const page = this.pages[this.pageFor(key)];
    if (page === undefined) return undefined;
    const at = lowerBound(page.keys, key);
    const found = page.keys[at];
    return found !== undefined && compareBytes(found, key) === 0 ? page.values[at] : undefined;
  }

  /** Returns a cursor. A table must not change while it is in use; use a snapshot if it may. */
  cursor(range: TableRange = {}): TableCursor<V> {
    return range.reverse === true
      ? new BackwardCursor(this.pages, range, (key) => this.pageFor(key))
      : new ForwardCursor(this.pages, range, (key) => this.pageFor(key));
  }

  /** The last page that begins at or before `key`; the first if all begin after it. */
  protected pageFor(key: Uint8Array): number {
    let low = 1;
    let high = this.pages.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareBytes(this.pages[middle]!.keys[0]!, key) <= 0) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}

/** The mutable map. Values are never undefined. */
export class SortedTable<V> extends SortedView<V> {
  /**
   * The copy-on-write token. Pages that carry it, and the page array if `#pagesOwner` equals it,
   * are not shared with a snapshot.
   */
  #owner: object = {};
  #pagesOwner: object = this.#owner;

  constructor() {
    super([], 0);
  }

  /** Sets a key's value and returns the previous one. */
  set(key: Uint8Array, value: V): V | undefined {
    this.#ownPages();
    if (this.pages.length === 0) {
      this.pages.push({ owner: this.#owner, keys: [key], values: [value] });
      this.entryCount = 1;
      return undefined;
    }
    const isLast = this.#isBehindAll(key);
    const pageAt = isLast ? this.pages.length - 1 : this.pageFor(key);
    const page = this.#ownPage(pageAt);
    const at = isLast ? page.keys.length : lowerBound(page.keys, key);
    const found = page.keys[at];
    if (found !== undefined && compareBytes(found, key) === 0) {
      const before = page.values[at]!;
      page.values[at] = value;
      return before;
    }
    this.entryCount++;
    if (at === page.keys.length) {
      page.keys.push(key);
      page.values.push(value);
    } else {
      page.keys.splice(at, 0, key);
      page.values.splice(at, 0, value);
    }
    if (page.keys.length > pageEntriesMax) this.#split(pageAt, page, at);
    return undefined;
  }

  /** Removes a key and returns its previous value. */
  remove(key: Uint8Array): V | undefined {
    if (this.pages.length === 0) return undefined;
    const pageAt = this.pageFor(key);
    const at = lowerBound(this.pages[pageAt]!.keys, key);
    const found = this.pages[pageAt]!.keys[at];
    if (found === undefined || compareBytes(found, key) !== 0) return undefined;
    this.#ownPages();
    const page = this.#ownPage(pageAt);
    const before = page.values[at];
    page.keys.splice(at, 1);
    page.values.splice(at, 1);
    this.entryCount--;
    if (page.keys.length === 0) this.pages.splice(pageAt, 1);
    return before;
  }

  /** Returns a view of the current entries that later changes do not affect. */
  snapshot(): SortedView<V> {
    this.#owner = {};
    return new Snapshot(this.pages, this.entryCount);
  }

  /** A fast path that avoids the search for ascending keys, such as revisions. */
  #isBehindAll(key: Uint8Array): boolean {
    const { keys } = this.pages[this.pages.length - 1]!;
    return compareBytes(keys[keys.length - 1]!, key) < 0;
  }

  #ownPages(): void {
    if (this.#pagesOwner === this.#owner) return;
    this.pages = this.pages.slice();
    this.#pagesOwner = this.#owner;
  }

  #ownPage(at: number): Page<V> {
    const page = this.pages[at]!;
    if (page.owner === this.#owner) return page;
    const copy = { owner: this.#owner, keys: page.keys.slice(), values: page.values.slice() };
    this.pages[at] = copy;
    return copy;
  }

  /** Splits at the end after an append, so ascending keys fill pages; otherwise in the middle. */
  #split(pageAt: number, page: Page<V>, insertedAt: number): void {
    const appended = insertedAt === page.keys.length - 1;
    const half = appended ? page.keys.length - 1 : page.keys.length >>> 1;
    this.pages.splice(pageAt + 1, 0, {
      owner: this.#owner,
      keys: page.keys.splice(half),
      values: page.values.splice(half),
    });
  }
}

class Snapshot<V> extends SortedView<V> {
  // Makes the view's protected constructor public.
  constructor(pages: Page<V>[], entryCount: number) {
    super(pages, entryCount);
  }
}

/** The index of the first key that is at least `key`. */
function lowerBound(keys: readonly Uint8Array[], key: Uint8Array): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareBytes(keys[middle]!, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

class ForwardCursor<V> implements TableCursor<V> {
  readonly #pages: readonly Page<V>[];
  readonly #to: Uint8Array | undefined;
  #pageAt: number;
  #at = 0;

  constructor(pages: readonly Page<V>[], range: TableRange, pageFor: (key: Uint8Array) => number) {
    this.#pages = pages;
    this.#to = range.to;
    this.#pageAt = range.from === undefined ? 0 : pageFor(range.from);
    const page = pages[this.#pageAt];
    if (range.from !== undefined && page !== undefined)
      this.#at = lowerBound(page.keys, range.from);
    this.#settle();
  }

  get valid(): boolean {
    return this.#pageAt < this.#pages.length;
  }

  get key(): Uint8Array {
    return this.#pages[this.#pageAt]!.keys[this.#at]!;
  }

  get value(): V {
    return this.#pages[this.#pageAt]!.values[this.#at]!;
  }

  advance(): void {
    this.#at++;
    this.#settle();
  }

  #settle(): void {
    const page = this.#pages[this.#pageAt];
    if (page === undefined) return;
    if (this.#at === page.keys.length) {
      this.#pageAt++;
      this.#at = 0;
    }
    if (this.valid && this.#to !== undefined && compareBytes(this.key, this.#to) >= 0) {
      this.#pageAt = this.#pages.length;
    }
  }
}

class BackwardCursor<V> implements TableCursor<V> {
  readonly #pages: readonly Page<V>[];
  readonly #from: Uint8Array | undefined;
  #pageAt: number;
  #at: number;

  constructor(pages: readonly Page<V>[], range: TableRange, pageFor: (key: Uint8Array) => number) {
    this.#pages = pages;
    this.#from = range.from;
    this.#pageAt = -1;
    this.#at = 0;
    if (pages.length === 0) return;
    this.#pageAt = range.to === undefined ? pages.length - 1 : pageFor(range.to);
    const { keys } = pages[this.#pageAt]!;
    this.#at = (range.to === undefined ? keys.length : lowerBound(keys, range.to)) - 1;
    this.#settle();
  }

  get valid(): boolean {
    return this.#pageAt >= 0;
  }

  get key(): Uint8Array {
    return this.#pages[this.#pageAt]!.keys[this.#at]!;
  }

  get value(): V {
    return this.#pages[this.#pageAt]!.values[this.#at]!;
  }

  advance(): void {
    this.#at--;
    this.#settle();
  }

  #settle(): void {
    if (this.#pageAt < 0) return;
    if (this.#at < 0) {
      this.#pageAt--;
      if (this.#pageAt >= 0) this.#at = this.#pages[this.#pageAt]!.keys.length - 1;
    }
    if (this.valid && this.#from !== undefined && compareBytes(this.key, this.#from) < 0) {
      this.#pageAt = -1;
    }
  }
}
