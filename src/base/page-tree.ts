/**
 * An in-memory ordered map with O(1) snapshots: a copy-on-write B+ tree.
 *
 * Each page records the epoch in which it was created. A snapshot shares the root and starts a new
 * epoch. Pages of earlier epochs may be shared with a snapshot and are copied before a write, at
 * most once per snapshot.
 *
 * Pages hold up to `pageEntriesMax` entries. A page that shrinks below a quarter of that is
 * merged or rebalanced with a neighbour, so only the root can be empty. The rightmost page splits
 * near its end, so that sequential inserts fill pages.
 *
 * A store's write path often runs before V8 has optimized it, so `get`, `set` and the cursor make
 * few calls.
 */
import { assert } from './assert.ts';

/**
 * What a tree needs to know about its keys, and how it reports that one has no entry. Implement it
 * as a class: V8 inlines the methods of several classes at one call site, but not plain functions.
 */
export interface TreeKind<Key, Missing> {
  /** Returns a negative number if `a` sorts first, a positive one if `b` does, or 0. */
  compare(a: Key, b: Key): number;
  /**
   * The first index whose key is greater than `key`. Each kind has its own binary search, because
   * a shared one would make an extra call per step.
   */
  after(keys: readonly Key[], key: Key): number;
  readonly missing: Missing;
  /** A multiple of 4, at least 8. Larger pages split less often, but cost more to copy. */
  readonly pageEntriesMax: number;
}

interface Leaf<Key, Value> {
  readonly leaf: true;
  readonly epoch: number;
  readonly keys: Key[];
  readonly values: Value[];
}

interface Branch<Key, Value> {
  readonly leaf: false;
  readonly epoch: number;
  /** Key i is greater than all keys in child i, and at most the first key in child i + 1. */
  readonly keys: Key[];
  readonly children: Page<Key, Value>[];
}

type Page<Key, Value> = Leaf<Key, Value> | Branch<Key, Value>;

/** An iteration range: `from` is inclusive and `to` is exclusive. */
export interface TreeRange<Key> {
  readonly from?: Key | undefined;
  readonly to?: Key | undefined;
  /** Iterates in descending order. */
  readonly reverse?: boolean | undefined;
}

/** Unlike `{}`, it inherits no bound that the host has added to `Object.prototype`. */
export const wholeRange = { from: undefined, to: undefined, reverse: false } as const;

/** A cursor over entries. Read `key` and `value` only while `valid` is true. */
export interface TreeCursor<Key, Value> {
  readonly valid: boolean;
  readonly key: Key;
  readonly value: Value;
  advance(): void;
}

/** The read-only interface shared by a tree and its snapshots. */
export type TreeView<Key, Value, Missing> = Pick<
  PageTree<Key, Value, Missing>,
  'size' | 'get' | 'cursor' | 'entries'
>;

export class PageTree<Key, Value, Missing> {
  readonly #kind: TreeKind<Key, Missing>;
  #root: Page<Key, Value>;
  #size = 0;
  #epoch = 0;
  /** Counts operations that may move entries, so that iterators know to seek again. */
  #moves = 0;
  /** Caches the leaf of the last {@link get}, since a `set` or `get` of that key often follows. */
  #found: Leaf<Key, Value> | undefined;
  #foundAt = 0;
  /** Caches the rightmost leaf unless empty, so that ascending keys need no search. */
  #tail: Leaf<Key, Value> | undefined;

  constructor(kind: TreeKind<Key, Missing>) {
    this.#kind = kind;
    this.#root = { leaf: true, epoch: 0, keys: [], values: [] };
  }

  get size(): number {
    return this.#size;
  }

  get(key: Key): Value | Missing {
    const found = this.#found;
    if (found !== undefined && found.keys[this.#foundAt] === key) {
      return found.values[this.#foundAt]!;
    }
    const kind = this.#kind;
    let page = this.#root;
    while (!page.leaf) page = page.children[kind.after(page.keys, key)]!;
    const at = kind.after(page.keys, key) - 1;
    if (at < 0 || kind.compare(page.keys[at]!, key) !== 0) return kind.missing;
    this.#found = page;
    this.#foundAt = at;
    return page.values[at]!;
  }

  /** Returns the previous value. */
  set(key: Key, value: Value): Value | Missing {
    const epoch = this.#epoch;
    const found = this.#found;
    // A leaf of the current epoch is unshared, as are its ancestors, so it is written in place.
    if (found !== undefined && found.epoch === epoch && found.keys[this.#foundAt] === key) {
      const before = found.values[this.#foundAt]!;
      found.values[this.#foundAt] = value;
      return before;
    }
    this.#found = undefined;
    const kind = this.#kind;
    let leaf = this.#tail;
    if (leaf?.epoch === epoch && kind.compare(leaf.keys[leaf.keys.length - 1]!, key) < 0) {
      leaf.keys.push(key);
      leaf.values.push(value);
    } else {
      leaf = this.#ownLeaf(key);
      const { keys, values } = leaf;
      const at = kind.after(keys, key);
      if (at > 0 && kind.compare(keys[at - 1]!, key) === 0) {
        const before = values[at - 1]!;
        values[at - 1] = value;
        return before;
      }
      if (at === keys.length) {
        keys.push(key);
        values.push(value);
      } else {
        keys.splice(at, 0, key);
        values.splice(at, 0, value);
      }
    }
    this.#size++;
    this.#moves++;
    if (leaf.keys.length > kind.pageEntriesMax) this.#splitPath(key, leaf === this.#tail);
    return kind.missing;
  }

  /** Returns the deleted value. */
  delete(key: Key): Value | Missing {
    this.#found = undefined;
    const kind = this.#kind;
    const { keys, values } = this.#ownLeaf(key);
    const at = kind.after(keys, key) - 1;
    if (at < 0 || kind.compare(keys[at]!, key) !== 0) return kind.missing;
    const before = values[at]!;
    if (at === 0) {
      keys.shift();
      values.shift();
    } else {
      keys.splice(at, 1);
      values.splice(at, 1);
    }
    this.#size--;
    this.#moves++;
    if (keys.length < kind.pageEntriesMax / 4) this.#mergePath(key);
    return before;
  }

  /** Returns a view of the current entries that later changes do not affect. */
  snapshot(): TreeView<Key, Value, Missing> {
    this.#epoch++;
    const view = new PageTree<Key, Value, Missing>(this.#kind);
    view.#root = this.#root;
    view.#size = this.#size;
    return view;
  }

  /** Reverts to a snapshot of this same tree, in O(1). */
  revert(snapshot: TreeView<Key, Value, Missing>): void {
    const view = snapshot as PageTree<Key, Value, Missing>;
    this.#epoch++;
    this.#replace(view.#root, view.#size);
  }

  /** Removes all entries, in O(1). */
  clear(): void {
    this.#replace({ leaf: true, epoch: this.#epoch, keys: [], values: [] }, 0);
  }

  first(): [Key, Value] | undefined {
    let page = this.#root;
    while (!page.leaf) page = page.children[0]!;
    return page.keys.length === 0 ? undefined : [page.keys[0]!, page.values[0]!];
  }

  last(): [Key, Value] | undefined {
    let page = this.#root;
    while (!page.leaf) page = page.children.at(-1)!;
    return page.keys.length === 0 ? undefined : [page.keys.at(-1)!, page.values.at(-1)!];
  }

  /** Returns a cursor. The tree must not change while it is in use; use a snapshot if it may. */
  cursor(range: TreeRange<Key> = wholeRange): TreeCursor<Key, Value> {
    return new Cursor(this.#root, this.#kind, range.from, range.to, range.reverse === true);
  }

  /** Iterates in order. Changes ahead of the iterator's position are visible. */
  entries(range?: TreeRange<Key>): IterableIterator<[Key, Value]> {
    return this.scan(pair, range);
  }

  /** Like {@link entries}, but yields what `pick` makes of each. */
  *scan<Picked>(
    pick: (key: Key, value: Value) => Picked,
    range: TreeRange<Key> = wholeRange,
  ): IterableIterator<Picked> {
    const { from, to, reverse = false } = range;
    const kind = this.#kind;
    let cursor = new Cursor(this.#root, kind, from, to, reverse);
    while (cursor.valid) {
      const { key } = cursor;
      const moves = this.#moves;
      yield pick(key, cursor.value);
      if (moves === this.#moves) cursor.advance();
      else if (reverse) cursor = new Cursor(this.#root, kind, from, key, true);
      else {
        cursor = new Cursor(this.#root, kind, key, to, false);
        if (cursor.valid && kind.compare(cursor.key, key) === 0) cursor.advance();
      }
    }
  }

  #replace(root: Page<Key, Value>, size: number): void {
    this.#moves++;
    this.#found = this.#tail = undefined;
    this.#root = root;
    this.#size = size;
  }

  /** Returns a writable copy of a page of an earlier epoch. */
  #copy(page: Page<Key, Value>): Page<Key, Value> {
    this.#moves++;
    const epoch = this.#epoch;
    return page.leaf
      ? { leaf: true, epoch, keys: page.keys.slice(), values: page.values.slice() }
      : { leaf: false, epoch, keys: page.keys.slice(), children: page.children.slice() };
  }

  /** Returns the leaf in which `key` belongs, after making it and its ancestors writable. */
  #ownLeaf(key: Key): Leaf<Key, Value> {
    const epoch = this.#epoch;
    const kind = this.#kind;
    let page = this.#root;
    if (page.epoch !== epoch) page = this.#root = this.#copy(page);
    let rightmost = true;
    while (!page.leaf) {
      const { keys, children }: Branch<Key, Value> = page;
      const at = kind.after(keys, key);
      if (at < keys.length) rightmost = false;
      page = children[at]!;
      if (page.epoch !== epoch) page = children[at] = this.#copy(page);
    }
    if (rightmost && page.keys.length > 0) this.#tail = page;
    return page;
  }

  /** Splits the overfull leaf that holds `key`, and each ancestor that overflows as a result. */
  #splitPath(key: Key, rightmost: boolean): void {
    const root = this.#root;
    this.#splitBelow(root, key, rightmost);
    if (length(root) <= this.#kind.pageEntriesMax) return;
    const { divider, right } = this.#split(root, rightmost);
    this.#root = { leaf: false, epoch: this.#epoch, keys: [divider], children: [root, right] };
  }

  #splitBelow(page: Page<Key, Value>, key: Key, rightmost: boolean): void {
    if (page.leaf) return;
    const at = rightmost ? page.keys.length : this.#kind.after(page.keys, key);
    const child = page.children[at]!;
    this.#splitBelow(child, key, rightmost);
    if (length(child) <= this.#kind.pageEntriesMax) return;
    const { divider, right } = this.#split(child, rightmost);
    page.keys.splice(at, 0, divider);
    page.children.splice(at + 1, 0, right);
  }

  /** Moves the right part of a page into a new one. */
  #split(page: Page<Key, Value>, rightmost: boolean): { divider: Key; right: Page<Key, Value> } {
    const epoch = this.#epoch;
    const at = rightmost ? length(page) - 2 : length(page) >> 1;
    if (page.leaf) {
      const keys = page.keys.splice(at);
      const values = page.values.splice(at);
      const right: Leaf<Key, Value> = { leaf: true, epoch, keys, values };
      if (rightmost) this.#tail = right;
      return { divider: keys[0]!, right };
    }
    const children = page.children.splice(at);
    const keys = page.keys.splice(at);
    const divider = page.keys.pop();
    assert(divider !== undefined, 'a branch of one child was split');
    return { divider, right: { leaf: false, epoch, keys, children } };
  }

  /** Merges the small leaf in which `key` belongs, and each ancestor that is then too small. */
  #mergePath(key: Key): void {
    this.#tail = undefined;
    const root = this.#root;
    this.#mergeBelow(root, key);
    if (!root.leaf && root.children.length === 1) this.#root = root.children[0]!;
  }

  #mergeBelow(page: Page<Key, Value>, key: Key): void {
    if (page.leaf) return;
    const at = this.#kind.after(page.keys, key);
    const child = page.children[at]!;
    this.#mergeBelow(child, key);
    if (length(child) < this.#kind.pageEntriesMax / 4) this.#merge(page, at);
  }

  /** Merges a small child with a neighbour, or rebalances them if one page would be too full. */
  #merge(page: Branch<Key, Value>, at: number): void {
    const left = at > 0 ? at - 1 : at;
    const one = page.children[left]!;
    const other = page.children[left + 1]!;
    const epoch = this.#epoch;
    let joined: Page<Key, Value>;
    if (one.leaf) {
      const { keys, values } = other as Leaf<Key, Value>;
      joined = {
        leaf: true,
        epoch,
        keys: one.keys.concat(keys),
        values: one.values.concat(values),
      };
    } else {
      const keys = one.keys.concat([page.keys[left]!], other.keys);
      const children = one.children.concat((other as Branch<Key, Value>).children);
      joined = { leaf: false, epoch, keys, children };
    }
    page.children[left] = joined;
    if (length(joined) > (this.#kind.pageEntriesMax * 3) / 4) {
      const { divider, right } = this.#split(joined, false);
      page.keys[left] = divider;
      page.children[left + 1] = right;
    } else {
      page.keys.splice(left, 1);
      page.children.splice(left + 1, 1);
    }
  }
}

function length<Key, Value>(page: Page<Key, Value>): number {
  return page.leaf ? page.keys.length : page.children.length;
}

/** A branch on the path from the root to a cursor's leaf. */
interface Step<Key, Value> {
  readonly children: readonly Page<Key, Value>[];
  at: number;
  readonly above: Step<Key, Value> | undefined;
}

class Cursor<Key, Value> implements TreeCursor<Key, Value> {
  valid = true;
  readonly #kind: TreeKind<Key, unknown>;
  readonly #direction: number;
  /** The bound at which the scan ends. */
  readonly #end: Key | undefined;
  #path: Step<Key, Value> | undefined;
  #leaf: Leaf<Key, Value>;
  #at: number;

  constructor(
    root: Page<Key, Value>,
    kind: TreeKind<Key, unknown>,
    from: Key | undefined,
    to: Key | undefined,
    reverse: boolean,
  ) {
    this.#kind = kind;
    this.#direction = reverse ? -1 : 1;
    this.#end = reverse ? from : to;
    const start = reverse ? to : from;
    let page = root;
    let at: number;
    for (;;) {
      if (start !== undefined) at = kind.after(page.keys, start);
      else at = reverse ? page.keys.length : 0;
      if (page.leaf) break;
      this.#path = { children: page.children, at, above: this.#path };
      page = page.children[at]!;
    }
    if (start !== undefined && at > 0 && kind.compare(page.keys[at - 1]!, start) === 0) at--;
    this.#leaf = page;
    this.#at = reverse ? at : at - 1;
    this.advance();
  }

  get key(): Key {
    return this.#leaf.keys[this.#at]!;
  }

  get value(): Value {
    return this.#leaf.values[this.#at]!;
  }

  advance(): void {
    this.#at += this.#direction;
    if ((this.#at < 0 || this.#at >= this.#leaf.keys.length) && !this.#nextLeaf()) {
      this.valid = false;
    } else if (this.#end !== undefined) {
      const order = this.#kind.compare(this.#leaf.keys[this.#at]!, this.#end);
      if (this.#direction > 0 ? order >= 0 : order < 0) this.valid = false;
    }
  }

  /** Moves to the nearest entry of the adjacent leaf. Returns false if there is none. */
  #nextLeaf(): boolean {
    const forward = this.#direction > 0;
    let path = this.#path;
    while (path !== undefined && path.at === (forward ? path.children.length - 1 : 0)) {
      path = path.above;
    }
    if (path === undefined) return false;
    path.at += this.#direction;
    let page = path.children[path.at]!;
    while (!page.leaf) {
      path = { children: page.children, at: forward ? 0 : page.keys.length, above: path };
      page = page.children[path.at]!;
    }
    this.#path = path;
    this.#leaf = page;
    this.#at = forward ? 0 : page.keys.length - 1;
    return true;
  }
}

export function pair<Key, Value>(key: Key, value: Value): [Key, Value] {
  return [key, value];
}
