/**
 * A persistent sorted set of strings: a B+ tree whose pages are records. Queues consume their indexes
 * from the front; with one row per entry each claim would have to skip the tombstones of earlier ones.
 *
 * Pages are removed when they become empty and are never merged.
 */
import type { ByteString } from '../byte-string.ts';
import type { Records } from './records.ts';

export interface Page {
  /** In a branch, `keys[i]` is the lower bound of `children[i + 1]`. */
  keys: string[];
  children?: ByteString[] | undefined;
}

const pageKeysMax = 64;
/** A tree with leaves at this depth has about 200,000 entries, more than the cache can keep. */
const uncachedDepth = 3;

export class SortedSet {
  readonly #records: Records;
  readonly #root: ByteString;
  readonly #isEmbedded: boolean;

  /**
   * @param root the record that holds the root page; an empty set has none
   * @param isEmbedded that record has other fields too. Its owner creates it with empty `keys`, and deletes it.
   */
  constructor(records: Records, root: ByteString, isEmbedded = false) {
    this.#isEmbedded = isEmbedded;
    this.#records = records;
    this.#root = root;
  }

  get isEmpty(): boolean {
    if (this.#isEmbedded) return this.first() === undefined;
    return this.#records.get(this.#root) === undefined;
  }

  /** Whether the set is a single page of exactly `size` entries. */
  isPageOf(size: number): boolean {
    if (size > pageKeysMax) return false;
    const root = this.#records.get<Page>(this.#root);
    return root?.keys.length === size && root.children === undefined;
  }

  /** The first entry greater than `after`. */
  first(after = ''): string | undefined {
    let page = this.#records.get<Page>(this.#root);
    if (page === undefined) return undefined;
    while (page.children !== undefined)
      page = this.#records.get<Page>(page.children[upperBound(page.keys, after)]!)!;
    const { keys } = page;
    const at = upperBound(keys, after);
    return at < keys.length ? keys[at] : this.slice(after, 1)[0];
  }

  /** Up to `limit` entries greater than `after`, in order. */
  slice(after: string, limit: number): string[] {
    const found: string[] = [];
    this.#collect(this.#root, after, limit, found);
    return found;
  }

  /** Up to `limit` entries less than `before`, greatest first. */
  sliceBack(before: string, limit: number): string[] {
    const found: string[] = [];
    this.#collectBack(this.#root, before, limit, found);
    return found;
  }

  /** @param leafKeysMax the size at which a page splits. It must be the same on all replicas. */
  add(entry: string, leafKeysMax = pageKeysMax): void {
    const records = this.#records;
    const root = records.get<Page>(this.#root) ?? records.set<Page>(this.#root, { keys: [] });
    const split = this.#insert(this.#root, root, entry, leafKeysMax, 0);
    if (split === undefined) return;
    const left = this.#allocate({ keys: root.keys, children: root.children });
    this.#setRoot(root, { keys: [split.bound], children: [left, split.right] });
  }

  delete(entry: string): void {
    const records = this.#records;
    const root = records.get<Page>(this.#root);
    if (root === undefined) return;
    this.#remove(this.#root, root, entry);
    if (root.children?.length !== 1) return;
    const only = root.children[0]!;
    this.#setRoot(root, records.get(only)!);
    records.delete(only);
  }

  clear(key = this.#root): void {
    const page = this.#records.get<Page>(key);
    if (page === undefined) return;
    for (const child of page.children ?? []) this.clear(child);
    this.#records.delete(key);
  }

  #setRoot(root: Page, { keys, children }: Page): void {
    const page = { keys, children };
    this.#records.set(this.#root, this.#isEmbedded ? Object.assign(root, page) : page);
  }

  #collect(key: ByteString, after: string, limit: number, found: string[]): void {
    const page = this.#records.get<Page>(key);
    if (page === undefined) return;
    const { keys, children } = page;
    const { length } = children ?? keys;
    for (let at = upperBound(keys, after); at < length && found.length < limit; at++) {
      if (children === undefined) found.push(keys[at]!);
      else this.#collect(children[at]!, after, limit, found);
    }
  }

  #collectBack(key: ByteString, before: string, limit: number, found: string[]): void {
    const page = this.#records.get<Page>(key);
    if (page === undefined) return;
    const { keys, children } = page;
    for (let at = upperBound(keys, before); at >= 0 && found.length < limit; at--) {
      if (children !== undefined) this.#collectBack(children[at]!, before, limit, found);
      else if (at < keys.length && keys[at]! < before) found.push(keys[at]!);
    }
  }

  /** Returns the new right sibling if the page was split. */
  #insert(
    key: ByteString,
    { keys, children }: Page,
    entry: string,
    leafKeysMax: number,
    depth: number,
  ): { bound: string; right: ByteString } | undefined {
    const at = upperBound(keys, entry);
    let added = entry;
    if (children !== undefined) {
      const split = this.#insert(
        children[at]!,
        this.#records.get(children[at]!)!,
        entry,
        leafKeysMax,
        depth + 1,
      );
      if (split === undefined) return undefined;
      children.splice(at + 1, 0, split.right);
      added = split.bound;
    } else if (at > 0 && keys[at - 1] === entry) return undefined;
    this.#records.edit(key, added.length);
    if (at === keys.length) keys.push(added);
    else keys.splice(at, 0, added);
    const keysMax = children === undefined ? leafKeysMax : pageKeysMax;
    if (keys.length <= keysMax) return undefined;
    // Most entries arrive in order. Splitting near the end keeps those pages nearly full.
    const middle = at === keysMax ? keysMax - keysMax / 8 : keysMax / 2;
    if (at === keysMax && depth >= uncachedDepth) this.#records.evictOnWrite(key);
    const right: Page = { keys: keys.splice(middle), children: children?.splice(middle + 1) };
    const bound = children === undefined ? right.keys[0]! : right.keys.shift()!;
    return { bound, right: this.#allocate(right) };
  }

  /** Returns whether the page became empty and was deleted. */
  #remove(key: ByteString, { keys, children }: Page, entry: string): boolean {
    const at = upperBound(keys, entry);
    if (children !== undefined) {
      if (!this.#remove(children[at]!, this.#records.get(children[at]!)!, entry)) return false;
      children.splice(at, 1);
    } else if (at === 0 || keys[at - 1] !== entry) return false;
    this.#records.edit(key, -entry.length);
    if (at <= 1) keys.shift();
    else keys.splice(at - 1, 1);
    if ((children ?? keys).length > 0) return false;
    if (this.#isEmbedded && key === this.#root) this.#records.edit<Page>(key).children = undefined;
    else this.#records.delete(key);
    return true;
  }

  #allocate(page: Page): ByteString {
    const key = `#page/${this.#records.increment('#pages')}`;
    this.#records.create(key, page);
    return key;
  }
}

/** A sorted set, or a part of one. */
export type Index = Pick<SortedSet, 'isEmpty' | 'first' | 'slice' | 'sliceBack' | 'add' | 'delete'>;

/** The entries of a set that have a prefix, without it. Small sets can share a record this way. */
export class Subset implements Index {
  readonly #set: Index;
  readonly #prefix: string;

  constructor(set: Index, prefix: string) {
    this.#set = set;
    this.#prefix = prefix;
  }

  get isEmpty(): boolean {
    return this.first() === undefined;
  }

  first(after = ''): string | undefined {
    const entry = this.#set.first(this.#prefix + after);
    return entry?.startsWith(this.#prefix) ? entry.slice(this.#prefix.length) : undefined;
  }

  slice(after: string, limit: number): string[] {
    return this.#own(this.#set.slice(this.#prefix + after, limit));
  }

  sliceBack(before: string, limit: number): string[] {
    return this.#own(this.#set.sliceBack(this.#prefix + before, limit));
  }

  add(entry: string, leafKeysMax?: number): void {
    this.#set.add(this.#prefix + entry, leafKeysMax);
  }

  delete(entry: string): void {
    this.#set.delete(this.#prefix + entry);
  }

  #own(entries: readonly string[]): string[] {
    const prefix = this.#prefix;
    return entries
      .filter((each) => each.startsWith(prefix))
      .map((each) => each.slice(prefix.length));
  }
}

/** The first entry with a prefix, without it. */
export function firstUnder(set: Index, prefix: string): string | undefined {
  const entry = set.first(prefix);
  return entry?.startsWith(prefix) ? entry.slice(prefix.length) : undefined;
}

/** The number of keys that are not greater than `entry`. */
function upperBound(keys: readonly string[], entry: string): number {
  let high = keys.length;
  // Queues mostly work at the two ends.
  if (high === 0 || entry < keys[0]!) return 0;
  if (entry === keys[0]) return 1;
  if (keys[high - 1]! <= entry) return high;
  let low = 1;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (keys[middle]! <= entry) low = middle + 1;
    else high = middle;
  }
  return low;
}
