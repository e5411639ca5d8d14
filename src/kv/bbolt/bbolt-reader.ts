/**
 * A streaming reader of untrusted bbolt files (see `page.ts`). For any input it terminates, holds
 * one bounded page at a time, and rejects invalid structure with `snapshot-damaged`:
 *
 * - Every offset and count is checked against the file, the page or the page count.
 * - No page is visited twice, which detects cycles.
 * - Keys must be strictly ascending.
 *
 * Other corruption, such as a changed byte in a value, is left to the snapshot's trailing checksum.
 */
import { compareBytes } from '../../base/compare-bytes.ts';
import { QuorateError } from '../../base/errors.ts';
import { viewOf } from '../../base/xxhash32.ts';
import {
  bucketHeaderBytes,
  bucketLeafFlag,
  type Element,
  elementBytes,
  type Meta,
  metaBytes,
  pageFlags,
  pageHeaderBytes,
  readMeta,
} from './page.ts';

/** A random-access file. */
export interface ByteSource {
  readonly sizeBytes: number;
  /** Returns exactly `bytes` bytes. The range must be within the file. */
  read(position: number, bytes: number): Uint8Array;
}

/** The limit for a page including its overflow. etcd's values are a few MiB at most. */
const fullPageBytesMax = 64 * 2 ** 20;
/** No valid tree is this deep, since each branch has at least two children. */
const depthMax = 48;
const pageBytesMin = 512;
const pageBytesMax = 64 * 1024;

/** Reads a database as of its newest valid meta page. */
export class BboltReader {
  readonly #source: ByteSource;
  readonly #meta: Meta;

  /** @throws QuorateError `snapshot-damaged` if the file is not in bbolt format, or is truncated */
  constructor(source: ByteSource) {
    this.#source = source;
    this.#meta = findMeta(source);
  }

  /** The names of the buckets in order. @throws QuorateError `snapshot-damaged` */
  names(): string[] {
    const visited = new Uint8Array(Math.ceil(this.#meta.pages / 8));
    const names: string[] = [];
    for (const { key, isBucket } of this.#walk(this.#meta.root, visited)) {
      if (isBucket) names.push(new TextDecoder().decode(key));
    }
    return names;
  }

  /**
   * Yields a bucket's entries in key order; none if the bucket does not exist.
   * @throws QuorateError `snapshot-damaged`, possibly during iteration
   */
  *bucket(name: string): Generator<Element, void> {
    const wanted = new TextEncoder().encode(name);
    const visited = new Uint8Array(Math.ceil(this.#meta.pages / 8));
    let found: Uint8Array | undefined;
    for (const { key, value, isBucket } of this.#walk(this.#meta.root, visited)) {
      if (isBucket && compareBytes(key, wanted) === 0) found = value;
    }
    if (found === undefined) return;
    if (found.length < bucketHeaderBytes) throw damaged('a bucket has no root');
    const root = Number(viewOf(found).getBigUint64(0, true));
    if (root === 0) yield* inlineEntries(found.subarray(bucketHeaderBytes));
    else yield* this.#walk(root, visited);
  }

  /** Yields the entries of a subtree, checking that the keys are strictly ascending. */
  *#walk(root: number, visited: Uint8Array): Generator<Element, void> {
    let before: Uint8Array | undefined;
    for (const element of this.#below(root, visited, 0)) {
      if (before !== undefined && compareBytes(before, element.key) >= 0) {
        throw damaged('its keys are not in order');
      }
      before = element.key;
      yield element;
    }
  }

  *#below(id: number, visited: Uint8Array, depth: number): Generator<Element, void> {
    if (depth > depthMax) throw damaged('its tree is too deep');
    const page = this.#page(id, visited);
    const { flags } = page;
    if (flags === pageFlags.leaf) yield* leafElements(page);
    else if (flags === pageFlags.branch) {
      for (const child of branchChildren(page)) yield* this.#below(child, visited, depth + 1);
    } else throw damaged(`page ${id} has an unexpected type`);
  }

  /** Reads a page with its overflow pages. Throws if it was already visited. */
  #page(id: number, visited: Uint8Array): Page {
    const { pageBytes, pages } = this.#meta;
    if (!(id >= 2 && id < pages)) throw damaged(`page ${id} does not exist`);
    const bit = 1 << (id & 7);
    if ((visited[id >>> 3]! & bit) !== 0) throw damaged(`page ${id} is referenced twice`);
    visited[id >>> 3]! |= bit;
    const head = viewOf(this.#source.read(id * pageBytes, pageHeaderBytes));
    const overflow = head.getUint32(12, true);
    const bytes = (overflow + 1) * pageBytes;
    if (head.getBigUint64(0, true) !== BigInt(id)) throw damaged(`page ${id} has a mismatched id`);
    if (id + overflow >= pages || bytes > fullPageBytesMax) throw damaged(`page ${id} is too long`);
    return pageOf(this.#source.read(id * pageBytes, bytes));
  }
}

interface Page {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly flags: number;
  readonly count: number;
}

function pageOf(bytes: Uint8Array): Page {
  if (bytes.length < pageHeaderBytes) throw damaged('a page has no header');
  const view = viewOf(bytes);
  const count = view.getUint16(10, true);
  if (pageHeaderBytes + count * elementBytes > bytes.length) {
    throw damaged("a page's element count exceeds its size");
  }
  return { bytes, view, flags: view.getUint16(8, true), count };
}

/** Reads a small bucket, which is stored as a leaf page inside its parent. */
function* inlineEntries(bytes: Uint8Array): Generator<Element, void> {
  const page = pageOf(bytes);
  if (page.flags !== pageFlags.leaf) throw damaged('an inline bucket is not a leaf page');
  let before: Uint8Array | undefined;
  for (const element of leafElements(page)) {
    if (before !== undefined && compareBytes(before, element.key) >= 0) {
      throw damaged('its keys are not in order');
    }
    before = element.key;
    yield element;
  }
}

function* leafElements({ bytes, view, count }: Page): Generator<Element, void> {
  for (let i = 0; i < count; i++) {
    const at = pageHeaderBytes + i * elementBytes;
    const flags = view.getUint32(at, true);
    const from = at + view.getUint32(at + 4, true);
    const middle = from + view.getUint32(at + 8, true);
    const to = middle + view.getUint32(at + 12, true);
    if (to > bytes.length) throw damaged('an element extends beyond its page');
    yield {
      key: bytes.subarray(from, middle),
      value: bytes.subarray(middle, to),
      isBucket: (flags & bucketLeafFlag) !== 0,
    };
  }
}

function* branchChildren({ view, count }: Page): Generator<number, void> {
  if (count === 0) throw damaged('a branch has no children');
  for (let i = 0; i < count; i++) {
    yield Number(view.getBigUint64(pageHeaderBytes + i * elementBytes + 8, true));
  }
}

/** Finds the newest valid meta page. The second is one page in, so each page size is tried. */
function findMeta(source: ByteSource): Meta {
  const found: Meta[] = [];
  const at = (position: number): void => {
    if (position + pageHeaderBytes + metaBytes > source.sizeBytes) return;
    const meta = readMeta(source.read(position, pageHeaderBytes + metaBytes));
    if (meta !== undefined && isPossible(meta)) found.push(meta);
  };
  at(0);
  for (let bytes = pageBytesMin; bytes <= pageBytesMax; bytes *= 2) {
    const before = found.length;
    at(bytes);
    if (found.length > before && found.at(-1)!.pageBytes !== bytes) found.pop();
  }
  const [first, ...others] = found;
  if (first === undefined) throw damaged('not a bbolt file');
  let newest = first;
  for (const meta of others) if (meta.transaction > newest.transaction) newest = meta;
  if (newest.pages * newest.pageBytes > source.sizeBytes) throw damaged('the file is truncated');
  return newest;
}

function isPossible({ pageBytes, pages }: Meta): boolean {
  const isPower = (pageBytes & (pageBytes - 1)) === 0;
  return isPower && pageBytes >= pageBytesMin && pageBytes <= pageBytesMax && pages <= 2 ** 31;
}

function damaged(what: string): QuorateError {
  return new QuorateError('snapshot-damaged', `the etcd snapshot cannot be read: ${what}`);
}
