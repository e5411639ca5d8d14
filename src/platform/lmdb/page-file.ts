/**
 * Reads an LMDB file's pages directly, because LMDB trusts its file and crashes the process on an
 * invalid page. All numbers are little-endian.
 *
 * Every page has a 24-byte header (byte offsets in parentheses):
 * page number (0), transaction (8), flags (18), and either the bounds of its free space (20, 22)
 * or the overflow page count (20).
 *
 * The first two pages are meta pages, written alternately; the later transaction wins. After the
 * header come the magic number, the format version, 8 ignored bytes, the map size, and two trees:
 * the free list at 0x30 and the records at 0x60. Each tree has flags (4), depth (6), branch pages
 * (8), leaf pages (16), overflow pages (24), entries (32) and root (40); a root of all ones means
 * empty. The page size is at 0x30, the last used page at 0x90 and the transaction at 0x98.
 */
import fs from 'node:fs';
import { QuorateError } from '../../base/errors.ts';

const magic = 0xbeefc0de;
const formatVersion = 2;
const headerBytes = 0xa0;
const headerFlag = 8;
const noPage = 2n ** 64n - 1n;

/** The size of a page header. Offsets within a page count from the end of the header. */
export const pageHeadBytes = 24;

/** A meta page's description of one of the two trees. */
export interface TreeHeader {
  readonly flags: number;
  readonly depth: number;
  /** The total page count that the header records. */
  readonly pages: number;
  /** Undefined if the tree is empty. */
  readonly root: number | undefined;
}

/** The contents of the current meta page. */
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

  /** @param name the store's name, for error messages */
  constructor(path: string, name: string) {
    this.#name = name;
    this.#descriptor = fs.openSync(path, 'r');
    this.sizeBytes = fs.fstatSync(this.#descriptor).size;
  }

  close(): void {
    fs.closeSync(this.#descriptor);
  }

  corruptError(what: string): QuorateError {
    return new QuorateError('store-damaged', `the store ${this.#name} is corrupt: ${what}`);
  }

  /** Fills `into` from `position` on. */
  read(into: Uint8Array, position: number): void {
    for (let done = 0; done < into.length;) {
      const count = fs.readSync(this.#descriptor, into, done, into.length - done, position + done);
      if (count === 0) throw this.corruptError(`it is truncated at ${this.sizeBytes} bytes`);
      done += count;
    }
  }

  /** Reads the current meta page. @throws QuorateError `store-damaged`, `format-too-new` */
  header(): FileHeader {
    if (this.sizeBytes < headerBytes) throw this.corruptError('it has no header');
    const first = this.#headerAt(0);
    const pageBytes = first.getUint32(0x30, true);
    if (pageBytes < 512 || pageBytes > 65_536 || (pageBytes & (pageBytes - 1)) !== 0) {
      throw this.corruptError(`invalid page size of ${pageBytes} bytes`);
    }
    const second = this.#headerAt(pageBytes);
    const transactions = [first, second].map((header) => this.#number(header, 0x98));
    this.#checkPair(first, second, transactions);
    const header = transactions[0]! > transactions[1]! ? first : second;
    const lastPage = this.#number(header, 0x90);
    if (lastPage < 1 || lastPage * pageBytes >= 2 ** 48)
      throw this.corruptError('its last page number is invalid');
    return {
      pageBytes,
      lastPage,
      free: this.#tree(header, 0x30),
      records: this.#tree(header, 0x60),
      transaction: Math.max(...transactions),
    };
  }

  /** Commits alternate between the two meta pages, so their transaction ids must differ by one. */
  #checkPair(first: DataView, second: DataView, transactions: readonly number[]): void {
    const version = first.getUint32(0x1c, true);
    if (version !== second.getUint32(0x1c, true)) throw this.corruptError('its headers differ');
    if (version !== formatVersion) {
      const message = `the store ${this.#name} has the unsupported LMDB format version ${version}`;
      throw new QuorateError('format-too-new', message);
    }
    const [even, odd] = transactions as [number, number];
    const began = even === 0 && odd <= 1;
    if (!began && Math.abs(even - odd) !== 1)
      throw this.corruptError('its headers are inconsistent');
    if (!began && (even % 2 !== 0 || odd % 2 !== 1))
      throw this.corruptError('its headers are out of order');
    // Both meta pages must agree on the page size and on the flags that the file was created with.
    for (const at of [0x30, 0x34]) {
      if (first.getUint16(at, true) !== second.getUint16(at, true)) {
        throw this.corruptError('its headers differ');
      }
    }
  }

  #headerAt(position: number): DataView {
    const bytes = new Uint8Array(headerBytes);
    this.read(bytes, position);
    const header = new DataView(bytes.buffer);
    if (header.getUint32(0x18, true) !== magic) throw this.corruptError('it has no header');
    if ((header.getUint16(18, true) & headerFlag) === 0)
      throw this.corruptError('it has no header');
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
    if (number > Number.MAX_SAFE_INTEGER)
      throw this.corruptError('its header has out-of-range values');
    return Number(number);
  }
}
