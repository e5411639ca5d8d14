/**
 * A streaming bbolt writer. Early pages depend on later ones, so it makes two passes: one for the
 * layout and one to write. The first retains only each leaf's first key, for the branch pages.
 *
 *     0, 1  meta · 2  freelist · 3  the buckets · then each bucket's leaves and branches
 *
 * Small buckets are stored inline, as long as the bucket list fits in one page.
 */
import { assert } from '../../base/assert.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import {
  branchPage,
  bucketHeader,
  bucketHeaderBytes,
  type Child,
  type Element,
  elementBytes,
  emptyFreelistPage,
  leafPage,
  metaPage,
  pageBytes,
  pageHeaderBytes,
  pagesFor,
} from './page.ts';

/** A bucket's contents. `entries()` must yield the same entries, in key order, on every call. */
export interface BucketSource {
  readonly name: string;
  entries(): Iterable<{ readonly key: Uint8Array; readonly value: Uint8Array }>;
}

interface BucketLayout {
  readonly source: BucketSource;
  /** Whether the bucket is stored inside its parent's page. */
  readonly isInline: boolean;
  readonly firstPage: number;
  /** Branch levels, lowest first. The last holds only the root. Empty if the root is a leaf. */
  readonly levels: readonly (readonly Branch[])[];
  readonly root: number;
}

interface Branch {
  readonly page: number;
  readonly children: readonly Child[];
}

/** The page layout of a file. */
export interface FileLayout {
  readonly buckets: readonly BucketLayout[];
  readonly pages: number;
}

const ROOT_PAGE = 3;
const FIRST_FREE_PAGE = 4;
/** How many entries are processed before the writer yields to the event loop. */
const ENTRIES_A_STEP = 1000;
const usableBytes = pageBytes - pageHeaderBytes;
/** A larger bucket, including its page header, is not inlined. The limit is bbolt's. */
const inlineBytesMax = pageBytes / 4;

/** The first pass: computes the layout. Yields periodically so that the caller can pause. */
export function* layOut(sources: readonly BucketSource[]): Generator<undefined, FileLayout> {
  const sorted = [...sources].sort((a, b) => (a.name < b.name ? -1 : 1));
  let next = FIRST_FREE_PAGE;
  const buckets: BucketLayout[] = [];
  let headBytes = 0;
  for (const { name } of sorted) headBytes += elementBytes + name.length + bucketHeaderBytes;
  assert(headBytes <= usableBytes, 'there are more buckets than one page holds');
  for (const source of sorted) {
    const firstPage = next;
    let level: Child[] = [];
    let leafBytes = 0;
    for (const leaf of leaves(source)) {
      if (leaf === undefined) {
        yield;
        continue;
      }
      level.push({ key: leaf.elements[0]?.key.slice() ?? new Uint8Array(), page: next });
      next += pagesFor(leaf.bytes);
      leafBytes = pageHeaderBytes + leaf.bytes;
    }
    const fits = leafBytes <= inlineBytesMax && headBytes + leafBytes <= usableBytes;
    if (level.length === 1 && fits) {
      next = firstPage;
      headBytes += leafBytes;
      buckets.push({ source, isInline: true, firstPage, levels: [], root: 0 });
      continue;
    }
    const levels: Branch[][] = [];
    while (level.length > 1) {
      const branches = branchesOver(level, next);
      next += branches.length;
      levels.push(branches);
      level = branches.map(({ page, children }) => ({ key: children[0]!.key, page }));
    }
    buckets.push({ source, isInline: false, firstPage, levels, root: level[0]!.page });
  }
  return { buckets, pages: next };
}

/** The second pass: yields the file's bytes in order, and undefined where the caller may pause. */
export function* writeFile({ buckets, pages }: FileLayout): Generator<Uint8Array | undefined> {
  const meta = { pageBytes, root: ROOT_PAGE, freelist: 2, pages };
  yield metaPage(0, { ...meta, transaction: 0 });
  yield metaPage(1, { ...meta, transaction: 1 });
  yield emptyFreelistPage(2);
  const names: Element[] = [];
  for (const { source, root, isInline } of buckets) {
    const header = bucketHeader(root);
    const value = isInline ? joinBytes([header, inlinePage(source)]) : header;
    names.push({ key: new TextEncoder().encode(source.name), value, isBucket: true });
  }
  yield leafPage(ROOT_PAGE, names);
  for (const { source, firstPage, levels, isInline } of buckets) {
    if (isInline) continue;
    let next = firstPage;
    for (const leaf of leaves(source)) {
      if (leaf === undefined) {
        yield undefined;
        continue;
      }
      yield leafPage(next, leaf.elements);
      next += pagesFor(leaf.bytes);
    }
    for (const level of levels) {
      for (const { page, children } of level) {
        assert(
          page === next,
          () => `page ${page} was written as page ${next}: the data changed during the export`,
        );
        yield branchPage(next++, children);
      }
    }
  }
}

/** The leaf page of an inline bucket, without padding. */
function inlinePage(source: BucketSource): Uint8Array {
  const [leaf] = [...leaves(source)].filter((each) => each !== undefined);
  assert(leaf !== undefined, 'a bucket must have at least one leaf');
  return leafPage(0, leaf.elements).subarray(0, pageHeaderBytes + leaf.bytes);
}

interface Leaf {
  readonly elements: readonly Element[];
  readonly bytes: number;
}

/** Splits a bucket into one or more leaves. Yields undefined where the caller may pause. */
function* leaves(source: BucketSource): Generator<Leaf | undefined> {
  let elements: Element[] = [];
  let bytes = 0;
  let count = 0;
  let left = ENTRIES_A_STEP;
  for (const { key, value } of source.entries()) {
    const size = elementBytes + key.length + value.length;
    if (elements.length > 0 && bytes + size > usableBytes) {
      yield { elements, bytes };
      count++;
      elements = [];
      bytes = 0;
    }
    elements.push({ key, value, isBucket: false });
    bytes += size;
    left -= pagesFor(size);
    if (left <= 0) {
      left = ENTRIES_A_STEP;
      yield undefined;
    }
  }
  if (elements.length > 0 || count === 0) yield { elements, bytes };
}

function branchesOver(level: readonly Child[], firstPage: number): Branch[] {
  const branches: { page: number; children: Child[] }[] = [];
  let bytes = 0;
  for (const child of level) {
    const size = elementBytes + child.key.length;
    const last = branches.at(-1);
    if (last === undefined || (bytes + size > usableBytes && last.children.length > 1)) {
      branches.push({ page: firstPage + branches.length, children: [child] });
      bytes = size;
    } else {
      last.children.push(child);
      bytes += size;
    }
  }
  return branches;
}
