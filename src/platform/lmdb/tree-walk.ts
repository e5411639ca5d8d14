/**
 * Traverses one LMDB tree and verifies what lookups assume: every page is well formed and
 * referenced once, and its keys are sorted and within the parent's bounds.
 */

import type { Span } from '../../base/record-sum.ts';
import { type FoundValue, Page, type Pages } from './page.ts';
import type { TreeHeader } from './page-file.ts';

/** Deeper than any valid tree. */
const depthMax = 32;

/** How to compare and check the entries of a tree. */
export interface TreeKind {
  /** Returns a negative number if `a` sorts first, a positive one if `b` does, or 0. */
  compare(a: Span, b: Span): number;
  /** Receives a leaf entry, which is valid only until the next call. */
  found(key: Span, value: FoundValue): void;
}

/** A branch on the current path, with the key bounds of its subtree. */
interface Branch {
  readonly page: Page;
  next: number;
  readonly from: Span | undefined;
  readonly to: Span | undefined;
}

/**
 * Yields after each leaf and each value larger than a page, so that the caller can let other work run.
 * @param since skips the entries up to and including this key
 * @throws QuorateError `store-damaged`
 */
export function* walkTree(
  pages: Pages,
  { root, depth }: TreeHeader,
  kind: TreeKind,
  since?: Span,
): Generator<void, void> {
  const wrong = (): Error => pages.file.corruptError('a B-tree is corrupt');
  if (depth > depthMax || (depth === 0) !== (root === undefined)) throw wrong();
  if (root === undefined) return;
  const leaf = new Page(pages);
  const branches: Branch[] = [];
  let isFirstLeaf = true;
  let number = root;
  let from: Span | undefined;
  let to: Span | undefined;
  for (;;) {
    if (branches.length + 1 < depth) {
      const page = new Page(pages);
      page.read(number, false);
      branches.push({ page, next: 0, from, to });
    } else {
      leaf.read(number, true);
      const bounds = { from, to, since: isFirstLeaf ? since : undefined };
      isFirstLeaf = false;
      for (let index = 0; index < leaf.count;) {
        index = walkLeaf(leaf, index, bounds, { kind, wrong });
        yield;
      }
    }
    do {
      while (branches.at(-1)?.next === branches.at(-1)?.page.count && branches.length > 0) {
        branches.pop();
      }
      const branch = branches.at(-1);
      if (branch === undefined) return;
      const { page, next } = branch;
      branch.next++;
      number = page.below(next);
      // A branch's first entry has no key: it covers everything before the second.
      from = next === 0 ? branch.from : page.key(next);
      to = next + 1 === page.count ? branch.to : page.key(next + 1);
      if (from !== undefined && to !== undefined && kind.compare(from, to) >= 0) throw wrong();
    } while (since !== undefined && to !== undefined && kind.compare(to, since) <= 0);
  }
}

/** Checks entries from `first` until the end of the leaf or a large value. Returns the next index. */
function walkLeaf(
  page: Page,
  first: number,
  { from, to, since }: Readonly<Record<'from' | 'to' | 'since', Span | undefined>>,
  { kind, wrong }: { readonly kind: TreeKind; wrong(): Error },
): number {
  let before = first === 0 ? undefined : page.lentKey(first - 1);
  let index = first;
  for (let isLarge = false; index < page.count && !isLarge; index++) {
    const key = page.lentKey(index);
    if (before !== undefined) {
      if (kind.compare(before, key) >= 0) throw wrong();
    } else if (from !== undefined && kind.compare(from, key) > 0) throw wrong();
    before = key;
    if (since !== undefined && kind.compare(key, since) <= 0) continue;
    const value = page.value(index, key);
    kind.found(key, value);
    isLarge = value.end - value.from > page.bytes.length;
  }
  if (to !== undefined && kind.compare(before!, to) >= 0) throw wrong();
  return index;
}
