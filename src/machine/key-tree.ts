/** A page tree with collection keys. */
import { PageTree, type TreeKind, type TreeView } from '../base/page-tree.ts';
import { compareKeys, type Key } from './key.ts';

/** Marks a missing entry, since undefined is a valid value. */
export const absent = Symbol('absent');
export type Absent = typeof absent;

/** An iteration range: `from` is inclusive and `to` is exclusive. */
export interface ScanRange {
  readonly from?: Key | undefined;
  readonly to?: Key | undefined;
  /** Iterates in descending order. */
  readonly reverse?: boolean | undefined;
}

export type KeyTreeView<Value> = TreeView<Key, Value, Absent>;

class CollectionKeys implements TreeKind<Key, Absent> {
  readonly missing: Absent = absent;
  readonly pageEntriesMax = 64;

  compare(a: Key, b: Key): number {
    return compareKeys(a, b);
  }

  after(keys: readonly Key[], key: Key): number {
    let low = 0;
    let high = keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const other = keys[middle]!;
      let isAfter: boolean;
      // Fast paths: keys are usually all numbers or all strings, and V8 specializes each `>`.
      if (typeof key === 'number' && typeof other === 'number') isAfter = other > key;
      else if (typeof key === 'string' && typeof other === 'string') isAfter = other > key;
      else isAfter = compareKeys(other, key) > 0;
      if (isAfter) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

const kind = new CollectionKeys();

export function keyTree<Value>(): PageTree<Key, Value, Absent> {
  return new PageTree(kind);
}
