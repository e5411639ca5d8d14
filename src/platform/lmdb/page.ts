/**
 * A B+tree page of an LMDB file. The 24-byte header is followed by two-byte entry offsets in key
 * order. Entries fill the page from its end.
 *
 * An entry starts with four 16-bit numbers. In a leaf they are the value length (two numbers),
 * flags and key length. In a branch the first three are the child page number. The only valid flag
 * means that the entry holds a reference to overflow pages instead of the value.
 */
import type { Span } from '../../base/record-sum.ts';
import { type PageFile, pageHeadBytes } from './page-file.ts';

const branchFlag = 1;
const leafFlag = 2;
const longValueFlag = 4;
const entryHeadBytes = 8;
/** The size of an overflow reference: first page number, transaction id and page count. */
const longValueBytes = 24;

/** The file metadata and state of a traversal. */
export interface Pages {
  readonly file: PageFile;
  readonly pageBytes: number;
  readonly lastPage: number;
  readonly transaction: number;
  /** Marks a page as visited. Returns false if it already was. */
  visit(page: number): boolean;
}

/** The location of a value. */
export interface FoundValue {
  readonly view: DataView;
  readonly from: number;
  readonly end: number;
}

/** Marks pages as used. @throws QuorateError `store-damaged` if already marked or out of range */
export function meet({ file, lastPage, visit }: Pages, first: number, count = 1): void {
  if (first < 2 || count < 1 || first + count - 1 > lastPage) {
    throw file.corruptError(`invalid reference to page ${first}`);
  }
  for (let number = first; number < first + count; number++) {
    if (!visit(number)) throw file.corruptError(`page ${number} is in use twice`);
  }
}

export class Page {
  readonly bytes: Uint8Array;
  readonly #view: DataView;
  /** Reused objects: allocating one per record would cost as much as verifying its checksum. */
  readonly #lentKeys: readonly { readonly bytes: Uint8Array; from: number; end: number }[];
  readonly #lentValue: { readonly view: DataView; from: number; end: number };
  readonly #pages: Pages;
  count = 0;

  constructor(pages: Pages) {
    this.#pages = pages;
    this.bytes = new Uint8Array(pages.pageBytes);
    this.#view = new DataView(this.bytes.buffer);
    this.#lentKeys = [0, 1].map(() => ({ bytes: this.bytes, from: 0, end: 0 }));
    this.#lentValue = { view: this.#view, from: 0, end: 0 };
  }

  /** @throws QuorateError `store-damaged` if the page is not a valid leaf or branch, as expected */
  read(number: number, isLeaf: boolean): void {
    const { file, pageBytes } = this.#pages;
    meet(this.#pages, number);
    file.read(this.bytes, number * pageBytes);
    this.#checkHead(number, isLeaf ? leafFlag : branchFlag);
    const view = this.#view;
    const directoryBytes = view.getUint16(20, true);
    const free = pageHeadBytes + view.getUint16(22, true);
    this.count = directoryBytes / 2;
    let used = 0;
    for (let index = 0; index < this.count; index++) {
      const at = this.#entry(index);
      if (at < free || at % 2 !== 0 || at + entryHeadBytes > pageBytes) throw this.#wrong(number);
      const bytes = this.#entryBytes(at, isLeaf);
      if (at + bytes > pageBytes) throw this.#wrong(number);
      used += bytes + (bytes % 2);
    }
    const fits = directoryBytes % 2 === 0 && pageHeadBytes + directoryBytes <= free;
    // Entries cannot overlap if their sizes add up to the used space.
    if (!fits || this.count < (isLeaf ? 1 : 2) || free + used !== pageBytes)
      throw this.#wrong(number);
  }

  key(index: number): Span {
    const from = this.#entry(index) + entryHeadBytes;
    return { bytes: this.bytes, from, end: from + this.#view.getUint16(from - 2, true) };
  }

  /** Like `key`, but alternates between two reused objects, so the previous key stays valid. */
  lentKey(index: number): Span {
    const key = this.#lentKeys[index & 1]!;
    key.from = this.#entry(index) + entryHeadBytes;
    key.end = key.from + this.#view.getUint16(key.from - 2, true);
    return key;
  }

  /** Returns the child page of a branch entry. */
  below(index: number): number {
    const at = this.#entry(index);
    return this.#view.getUint32(at, true) + this.#view.getUint16(at + 4, true) * 2 ** 32;
  }

  /** Returns the value of a leaf entry. It is valid until the next call. */
  value(index: number, { end }: Span): FoundValue {
    const at = this.#entry(index);
    const length = this.#view.getUint32(at, true);
    if (this.#view.getUint16(at + 4, true) === 0) {
      this.#lentValue.from = end;
      this.#lentValue.end = end + length;
      return this.#lentValue;
    }
    // The reference holds the first page number, a transaction id and the page count.
    return this.#longValue(this.#number(end), this.#number(end + 16), length);
  }

  #longValue(first: number, count: number, length: number): FoundValue {
    const { file, pageBytes } = this.#pages;
    meet(this.#pages, first, count);
    const end = pageHeadBytes + length;
    // Spare pages are valid: a value that shrinks within one transaction keeps all its pages.
    if (end > count * pageBytes) throw this.#wrong(first);
    const long = new Page({ ...this.#pages, pageBytes: end });
    file.read(long.bytes, first * pageBytes);
    long.#checkHead(first, longValueFlag);
    if (long.#view.getUint32(20, true) !== count) throw this.#wrong(first);
    return { view: long.#view, from: pageHeadBytes, end };
  }

  #checkHead(number: number, flags: number): void {
    const right =
      this.#number(0) === number &&
      this.#number(8) <= this.#pages.transaction &&
      this.#view.getUint16(18, true) === flags;
    if (!right) throw this.#wrong(number);
  }

  #entry(index: number): number {
    const place = pageHeadBytes + 2 * index;
    // An offset table that runs past the page yields 0, which fails validation.
    return place + 2 > this.bytes.length ? 0 : pageHeadBytes + this.#view.getUint16(place, true);
  }

  #entryBytes(at: number, isLeaf: boolean): number {
    const view = this.#view;
    const bytes = entryHeadBytes + view.getUint16(at + 6, true);
    if (!isLeaf) return bytes;
    const flags = view.getUint16(at + 4, true);
    if (flags === 0) return bytes + view.getUint32(at, true);
    return flags === 1 ? bytes + longValueBytes : Number.POSITIVE_INFINITY;
  }

  #number(at: number): number {
    return this.#view.getUint32(at, true) + this.#view.getUint32(at + 4, true) * 2 ** 32;
  }

  #wrong(number: number): Error {
    return this.#pages.file.corruptError(`page ${number} is corrupt`);
  }
}
