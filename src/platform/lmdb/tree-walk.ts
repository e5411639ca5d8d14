/**
 * Traverses one LMDB tree and verifies what lookups assume: every page is well formed and
 * referenced once, and its keys are sorted and within the parent's bounds.
 */

import { type FoundValue, Page, type Pages } from './page.ts';
import type { TreeHeader } from './page-file.ts';
import type { Span } from './record-form.ts';

/** More than any tree has. */
const depthMax = 32;

/** What a tree is of. */
export interface TreeKind {
  /** Below 0, 0 or above 0 as one key comes before, is equal to or comes after the other. */
  compare(a: Span, b: Span): number;
  /** Takes what a leaf has, lent until the next is found. */
  found(key: Span, value: FoundValue): void;
}

/** A branch on the way down, and the bounds of what is below it. */
interface Branch {
  readonly page: Page;
  next: number;
  readonly from: Span | undefined;
  readonly to: Span | undefined;
}

/**
 * Yields after each leaf, so that others may have a turn.
 * @param since leaves whose keys all come before this one are passed over
 * @throws QuorateError `store-damaged`
 */
export function* walkTree(
  pages: Pages,
  { root, depth }: TreeHeader,
  kind: TreeKind,
  since?: Span,
): Generator<void, void> {
  const wrong = (): Error => pages.file.damaged('a B-tree is corrupt');
  if (depth > depthMax || (depth === 0) !== (root === undefined)) throw wrong();
  if (root === undefined) return;
  const leaf = new Page(pages);
  const branches: Branch[] = [];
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
      walkLeaf(leaf, { from, to }, kind, wrong);
      yield;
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
      // The first entry of a branch has no key: everything before the second is below it.
      from = next === 0 ? branch.from : page.key(next);
      to = next + 1 === page.count ? branch.to : page.key(next + 1);
      if (from !== undefined && to !== undefined && kind.compare(from, to) >= 0) throw wrong();
    } while (since !== undefined && to !== undefined && kind.compare(to, since) <= 0);
  }
}

function walkLeaf(
  page: Page,
  { from, to }: { readonly from: Span | undefined; readonly to: Span | undefined },
  kind: TreeKind,
  wrong: () => Error,
): void {
  let before: Span | undefined;
  for (let index = 0; index < page.count; index++) {
    const key = page.lentKey(index);
    if (before !== undefined) {
      if (kind.compare(before, key) >= 0) throw wrong();
    } else if (from !== undefined && kind.compare(from, key) > 0) throw wrong();
    kind.found(key, page.value(index, key));
    before = key;
  }
  if (to !== undefined && kind.compare(before!, to) >= 0) throw wrong();
}
