/**
 * An in-memory ordered byte map for the writes of one large command. Keys and values are packed
 * into large buffers and ordered by offset arrays, because 100,000 objects would cost more in
 * garbage collection than the command itself.
 *
 * Each first key byte has its own arrays. Commands mostly write a few ascending runs, such as
 * revisions and keys, so inserts become appends. Overwritten data is not reclaimed, so the table is
 * unsuitable for frequent updates.
 */
import type { Layered } from './merged-iterator.ts';
import type { TableCursor, TableRange } from './sorted-table.ts';

/** The size of a buffer. A larger entry gets a buffer of its own. */
const bufferBytes = 2 ** 20;

/** The maximum number of entries in a page before it is split. */
const pageEntriesMax = 256;

/** An entry's header: the key length, then the value length plus one, or 0 for a tombstone. */
const headBytes = 6;

/** Entry locations in key order, each encoded as buffer index × `bufferBytes` + offset. */
type Page = number[];

export class PackedTable {
  readonly #buffers: Uint8Array[] = [];
  /** The offset of the free space in the last buffer. */
  #free = bufferBytes;
  /** The pages for each first key byte. */
  readonly #rows: (Page[] | undefined)[] = [];
  /** A cached list of all pages in order, reset when a page is added. */
  #pages: Page[] | undefined;
  /** The approximate memory usage in bytes. */
  bytes = 0;
  /** The number of entries, including overwritten ones. */
  size = 0;

  /** Sets a key's value, or a tombstone for `null`. The key and value are copied. */
  set(key: Uint8Array, value: Layered): void {
    const place = this.#write(key, value);
    const row = this.#rows[key[0]!] ?? [];
    if (row.length === 0) this.#rows[key[0]!] = row;
    const last = row[row.length - 1];
    if (last === undefined || this.#compare(last[last.length - 1]!, key) < 0) {
      if (last !== undefined && last.length < pageEntriesMax) last.push(place);
      else {
        row.push([place]);
        this.#pages = undefined;
      }
      return;
    }
    const pageAt = this.#pageFor(row, key);
    const page = row[pageAt]!;
    const at = this.#lowerBound(page, key);
    if (at < page.length && this.#compare(page[at]!, key) === 0) {
      page[at] = place;
      return;
    }
    page.splice(at, 0, place);
    if (page.length <= pageEntriesMax) return;
    row.splice(pageAt + 1, 0, page.splice(page.length >>> 1));
    this.#pages = undefined;
  }

  /** Returns undefined if the table has neither a value nor a tombstone for the key. */
  get(key: Uint8Array): Layered | undefined {
    const row = this.#rows[key[0]!];
    if (row === undefined) return undefined;
    const page = row[this.#pageFor(row, key)]!;
    const place = page[this.#lowerBound(page, key)];
    return place === undefined || this.#compare(place, key) !== 0 ? undefined : this.valueAt(place);
  }

  /** Returns a cursor over the entries. The table must not change while it is in use. */
  cursor(range: TableRange = {}): TableCursor<Layered> {
    this.#pages ??= this.#rows.flatMap((row) => row ?? []);
    const pages = this.#pages;
    const placeOf = (key: Uint8Array): readonly [number, number] => {
      const pageAt = this.#pageFor(pages, key);
      return [pageAt, pages.length === 0 ? 0 : this.#lowerBound(pages[pageAt]!, key)];
    };
    return new PackedCursor(this, pages, { range, placeOf });
  }

  keyAt(place: number): Uint8Array {
    const buffer = this.#buffers[Math.floor(place / bufferBytes)]!;
    const from = (place % bufferBytes) + headBytes;
    return buffer.slice(from, from + keyLength(buffer, from));
  }

  valueAt(place: number): Layered {
    const buffer = this.#buffers[Math.floor(place / bufferBytes)]!;
    const keyFrom = (place % bufferBytes) + headBytes;
    const length = valueLength(buffer, keyFrom);
    if (length < 0) return null;
    const from = keyFrom + keyLength(buffer, keyFrom);
    return buffer.slice(from, from + length);
  }

  #write(key: Uint8Array, value: Layered): number {
    const bytes = headBytes + key.length + (value?.length ?? 0);
    if (this.#free + bytes > bufferBytes) {
      this.#buffers.push(new Uint8Array(Math.max(bufferBytes, bytes)));
      this.#free = 0;
    }
    const buffer = this.#buffers[this.#buffers.length - 1]!;
    const from = this.#free;
    const sized = value === null ? 0 : value.length + 1;
    buffer[from] = key.length;
    buffer[from + 1] = key.length >>> 8;
    buffer[from + 2] = sized;
    buffer[from + 3] = sized >>> 8;
    buffer[from + 4] = sized >>> 16;
    buffer[from + 5] = sized >>> 24;
    buffer.set(key, from + headBytes);
    if (value !== null) buffer.set(value, from + headBytes + key.length);
    this.#free += bytes;
    this.bytes += bytes + 8;
    this.size++;
    return (this.#buffers.length - 1) * bufferBytes + from;
  }

  /** The last page that begins at or before `key`; the first if all begin after it. */
  #pageFor(pages: readonly Page[], key: Uint8Array): number {
    let low = 1;
    let high = pages.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#compare(pages[middle]![0]!, key) <= 0) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** The index of the first entry whose key is at least `key`. */
  #lowerBound(page: Page, key: Uint8Array): number {
    let low = 0;
    let high = page.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#compare(page[middle]!, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Compares the key stored at `place` with `key`, like `compareBytes`. */
  #compare(place: number, key: Uint8Array): number {
    const buffer = this.#buffers[Math.floor(place / bufferBytes)]!;
    const from = (place % bufferBytes) + headBytes;
    const length = keyLength(buffer, from);
    const shared = length < key.length ? length : key.length;
    for (let at = 0; at < shared; at++) {
      const difference = buffer[from + at]! - key[at]!;
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }
}

/** @param from where the key begins */
function keyLength(buffer: Uint8Array, from: number): number {
  return buffer[from - 6]! | (buffer[from - 5]! << 8);
}

/** Returns −1 for a tombstone. */
function valueLength(buffer: Uint8Array, from: number): number {
  const low = buffer[from - 4]! | (buffer[from - 3]! << 8) | (buffer[from - 2]! << 16);
  return low + buffer[from - 1]! * 2 ** 24 - 1;
}

interface CursorInit {
  readonly range: TableRange;
  /** Returns the page index and the index in that page where a key is or would be inserted. */
  readonly placeOf: (key: Uint8Array) => readonly [number, number];
}

class PackedCursor implements TableCursor<Layered> {
  readonly #table: PackedTable;
  readonly #pages: readonly Page[];
  readonly #step: 1 | -1;
  /** The range's boundary: exclusive going forward, inclusive in reverse. */
  readonly #endPage: number;
  readonly #endAt: number;
  #pageAt: number;
  #at: number;
  #key: Uint8Array | undefined;

  constructor(table: PackedTable, pages: readonly Page[], { range, placeOf }: CursorInit) {
    const { from, to, reverse = false } = range;
    const first = from === undefined ? ([0, 0] as const) : placeOf(from);
    const end = to === undefined ? ([pages.length, 0] as const) : placeOf(to);
    this.#table = table;
    this.#pages = pages;
    this.#step = reverse ? -1 : 1;
    [this.#pageAt, this.#at] = reverse ? end : first;
    [this.#endPage, this.#endAt] = reverse ? first : end;
    if (reverse) this.#at--;
    this.#settle();
  }

  get valid(): boolean {
    const pages = this.#pageAt - this.#endPage;
    if (this.#step === 1) return pages < 0 || (pages === 0 && this.#at < this.#endAt);
    return pages > 0 || (pages === 0 && this.#at >= this.#endAt);
  }

  get key(): Uint8Array {
    this.#key ??= this.#table.keyAt(this.#pages[this.#pageAt]![this.#at]!);
    return this.#key;
  }

  get value(): Layered {
    return this.#table.valueAt(this.#pages[this.#pageAt]![this.#at]!);
  }

  advance(): void {
    this.#at += this.#step;
    this.#key = undefined;
    this.#settle();
  }

  /** Moves to the adjacent page at a page boundary. One step suffices, because no page is empty. */
  #settle(): void {
    if (this.#step === 1) {
      if (this.#at < (this.#pages[this.#pageAt]?.length ?? Number.POSITIVE_INFINITY)) return;
      this.#pageAt++;
      this.#at = 0;
    } else if (this.#at < 0) {
      this.#pageAt--;
      this.#at = (this.#pages[this.#pageAt]?.length ?? 0) - 1;
    }
  }
}
