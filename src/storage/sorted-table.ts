/** A page tree with byte keys, used as a store's write-back layer. Values are never undefined. */
import { compareBytes } from '../base/compare-bytes.ts';
import {
  PageTree,
  type TreeCursor,
  type TreeKind,
  type TreeRange,
  type TreeView,
} from '../base/page-tree.ts';

export type SortedTable<V> = PageTree<Uint8Array, V, undefined>;
export type SortedView<V> = TreeView<Uint8Array, V, undefined>;
export type TableCursor<V> = TreeCursor<Uint8Array, V>;
/** The bounds of a scan, as in the Store port. */
export type TableRange = TreeRange<Uint8Array>;

class ByteKeys implements TreeKind<Uint8Array, undefined> {
  readonly missing = undefined;
  readonly pageEntriesMax = 128;

  compare(a: Uint8Array, b: Uint8Array): number {
    return compareBytes(a, b);
  }

  after(keys: readonly Uint8Array[], key: Uint8Array): number {
    let low = 0;
    let high = keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareBytes(keys[middle]!, key) > 0) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

const kind = new ByteKeys();

export function sortedTable<V>(): SortedTable<V> {
  return new PageTree(kind);
}
