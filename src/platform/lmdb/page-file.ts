/**
 * An LMDB file as pages, read beside LMDB, which trusts whatever it finds and ends the process over
 * a page that makes no sense. All numbers are little-endian.
 *
 * Every page begins with 24 bytes: its number (0), the transaction that wrote it (8), flags (18), and
 * either the ends of what its directory and its entries leave free (20, 22), or the count of
 * pages that a long value takes (20).
 *
 * The first two pages are headers, written in turn; the one of the later transaction counts. Behind
 * the first 24 bytes come a magic number, the format's version, 8 bytes that do not matter, the size
 * of the map, and the two trees: that of free pages at 0x30, that of the records at 0x60. Each has
 * flags (4), depth (6), branch pages (8), leaf pages (16), pages of long values (24), entries (32)
 * and its root (40); a root of all ones is an empty tree. At 0x30 itself stands the size of a page, at
 * 0x90 the last page in use, at 0x98 the transaction.
 */
import fs from 'node:fs';
import { QuorateError } from '../../base/errors.ts';

const magic = 0xbeefc0de;
const formatVersion = 2;
const headerBytes = 0xa0;
const headerFlag = 8;
const noPage = 2n ** 64n - 1n;

/** Before the entries of a page; what a page says of places within it counts from here. */
export const pageHeadBytes = 24;

/** One of the two trees, as a header has it. */
export interface TreeHeader {
  readonly flags: number;
  readonly depth: number;
  /** All pages that it says it has. */
  readonly pages: number;
  /** Undefined: empty. */
  readonly root: number | undefined;
}

/** What the header says that counts. */
export interface FileHeader {
  readonly pageBytes: number;
  readonly free: TreeHeader;
  readonly records: TreeHeader;
  readonly lastPage: number;
  readonly transaction: number;
}

export class PageFile {
  readonly #name: string;
  readonly #descriptor: number;
  readonly sizeBytes: number;

  /** @param name of the store, for errors */
  constructor(path: string, name: string) {
    this.#name = name;
    this.#descriptor = fs.openSync(path, 'r');
    this.sizeBytes = fs.fstatSync(this.#descriptor).size;
  }

  close(): void {
    fs.closeSync(this.#descriptor);
  }

  damaged(what: string): QuorateError {
    return new QuorateError('store-damaged', `the store ${this.#name} is corrupt: ${what}`);
  }

  /** Fills `into` from `position` on. */
  read(into: Uint8Array, position: number): void {
    for (let done = 0; done < into.length; ) {
      const count = fs.readSync(this.#descriptor, into, done, into.length - done, position + done);
      if (count === 0) throw this.damaged(`it is truncated at ${this.sizeBytes} bytes`);
      done += count;
    }
  }

  /** The header that counts. @throws QuorateError `store-damaged`, `format-too-new` */
  header(): FileHeader {
    if (this.sizeBytes < headerBytes) throw this.damaged('it has no header');
    const first = this.#headerAt(0);
    const pageBytes = first.getUint32(0x30, true);
    if (pageBytes < 512 || pageBytes > 65_536 || (pageBytes & (pageBytes - 1)) !== 0) {
      throw this.damaged(`invalid page size of ${pageBytes} bytes`);
    }
    const second = this.#headerAt(pageBytes);
    const transactions = [first, second].map((header) => this.#number(header, 0x98));
    this.#checkPair(first, second, transactions);
    const header = transactions[0]! > transactions[1]! ? first : second;
    const lastPage = this.#number(header, 0x90);
    if (lastPage < 1 || lastPage * pageBytes >= 2 ** 48)
      throw this.damaged('its last page number is invalid');
    return {
      pageBytes,
      lastPage,
      free: this.#tree(header, 0x30),
      records: this.#tree(header, 0x60),
      transaction: Math.max(...transactions),
    };
  }

  /** Transactions write the headers in turn, so the two are one transaction apart. */
  #checkPair(first: DataView, second: DataView, transactions: readonly number[]): void {
    const version = first.getUint32(0x1c, true);
    if (version !== second.getUint32(0x1c, true)) throw this.damaged('its headers differ');
    if (version !== formatVersion) {
      const message = `the store ${this.#name} has the unsupported LMDB format version ${version}`;
      throw new QuorateError('format-too-new', message);
    }
    const [even, odd] = transactions as [number, number];
    const began = even === 0 && odd <= 1;
    if (!began && Math.abs(even - odd) !== 1) throw this.damaged('its headers are inconsistent');
    if (!began && (even % 2 !== 0 || odd % 2 !== 1))
      throw this.damaged('its headers are out of order');
    // The size of a page, and the flags that the file was made with.
    for (const at of [0x30, 0x34]) {
      if (first.getUint16(at, true) !== second.getUint16(at, true)) {
        throw this.damaged('its headers differ');
      }
    }
  }

  #headerAt(position: number): DataView {
    const bytes = new Uint8Array(headerBytes);
    this.read(bytes, position);
    const header = new DataView(bytes.buffer);
    if (header.getUint32(0x18, true) !== magic) throw this.damaged('it has no header');
    if ((header.getUint16(18, true) & headerFlag) === 0) throw this.damaged('it has no header');
    return header;
  }

  #tree(header: DataView, at: number): TreeHeader {
    const root = header.getBigUint64(at + 40, true);
    return {
      flags: header.getUint16(at + 4, true),
      depth: header.getUint16(at + 6, true),
      pages: [8, 16, 24].reduce((sum, each) => sum + this.#number(header, at + each), 0),
      root: root === noPage ? undefined : this.#number(header, at + 40),
    };
  }

  #number(header: DataView, at: number): number {
    const number = header.getBigUint64(at, true);
    if (number > Number.MAX_SAFE_INTEGER) throw this.damaged('its header has out-of-range values');
    return Number(number);
  }
}
