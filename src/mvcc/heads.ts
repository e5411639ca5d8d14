/**
 * The index entries of recently overwritten keys, as objects. A write replaces one without reading,
 * decoding or encoding anything, and a flush encodes each changed one once.
 *
 * They form a sorted layer of the store, so reads, scans and snapshots see them like any other entry.
 */
import { ByteSlab } from '../base/byte-slab.ts';
import { latin1 } from '../base/latin1.ts';
import {
  PageTree,
  type TreeCursor,
  type TreeKind,
  type TreeView,
  wholeRange,
} from '../base/page-tree.ts';
import type { DecodedLayer } from '../storage/decoded-layer.ts';
import type { LayeredStore } from '../storage/layered-store.ts';
import type { Layered, LayerView } from '../storage/merged-iterator.ts';
import type { TableCursor, TableRange } from '../storage/sorted-table.ts';
import { UndoList } from '../storage/undo-list.ts';
import { indexPrefix } from './layout.ts';
import { encodeEntry, type IndexEntry } from './record.ts';

/** They take about 5 MiB. */
export const headsMax = 16_384;
const keyBytesMax = 256;

/** Keys are Latin-1 strings here, which sort as their bytes do. */
class Names implements TreeKind<string, undefined> {
  readonly missing = undefined;
  readonly pageEntriesMax = 64;

  compare(a: string, b: string): number {
    return a === b ? 0 : a < b ? -1 : 1;
  }

  after(names: readonly string[], name: string): number {
    let low = 0;
    let high = names.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (names[middle]! > name) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

const names = new Names();
const noRange = { from: '', to: '', reverse: false };
const places = new ByteSlab();
type HeadTree = TreeView<string, IndexEntry, undefined>;

/** Presents the entries of a tree under their store keys. */
class HeadsView implements LayerView {
  readonly size: number;
  readonly #tree: HeadTree;
  readonly #after: number;

  /** @param after it leaves out the entries up to this revision */
  constructor(tree: HeadTree, size = tree.size, after = 0) {
    this.#tree = tree;
    this.size = size;
    this.#after = after;
  }

  get(place: Uint8Array): Layered | undefined {
    const entry = entryAt(this.#tree, place);
    return entry !== undefined && entry.latest.main > this.#after ? encodeEntry(entry) : undefined;
  }

  cursor({ from, to, reverse }: TableRange = wholeRange): TableCursor<Layered> {
    const isOutside = (from?.[0] ?? 0) > indexPrefix || (to !== undefined && to[0]! < indexPrefix);
    const range = isOutside ? noRange : { from: nameIn(from), to: nameIn(to), reverse };
    return new Cursor(this.#tree.cursor(range), this.#after);
  }
}

export class Heads implements DecodedLayer {
  /** The number of changed entries. */
  size = 0;
  readonly #tree = new PageTree<string, IndexEntry, undefined>(names);
  readonly #undo = new UndoList<string, IndexEntry>();
  /** The latest revisions of an entry. Those above `taken` count as changed. */
  readonly #revisions = { written: 0, committed: 0, taken: 0 };

  /** The heads of a store. All models of one store share them. */
  static of(storage: LayeredStore): Heads {
    let heads = installed.get(storage);
    if (heads === undefined) {
      heads = new Heads();
      storage.cover(heads);
      installed.set(storage, heads);
    }
    return heads;
  }

  get uncommitted(): boolean {
    return !this.#undo.isEmpty;
  }

  /** The name for `find` and `set`, unless the key is too long to have a head. */
  nameOf(key: Uint8Array): string | undefined {
    return key.length <= keyBytesMax ? latin1(key) : undefined;
  }

  find(name: string): IndexEntry | undefined {
    return this.#tree.get(name);
  }

  /** Writes an entry as part of the current command. Returns false if there is no room for it. */
  set(name: string, entry: IndexEntry): boolean {
    if (this.#tree.size >= headsMax && this.find(name) === undefined) return false;
    this.#revisions.written = entry.latest.main;
    this.#undo.add(name, this.#replace(name, entry));
    return true;
  }

  get(place: Uint8Array): Layered | undefined {
    const entry = entryAt(this.#tree, place);
    return entry && encodeEntry(entry);
  }

  /** It includes unchanged entries, because skipping them could take longer than a short scan. */
  cursor(range?: TableRange): TableCursor<Layered> {
    return new HeadsView(this.#tree).cursor(range);
  }

  snapshot(): LayerView {
    return new HeadsView(this.#tree.snapshot());
  }

  drop(place: Uint8Array): void {
    if (entryAt(this.#tree, place) === undefined) return;
    const name = latin1(place, 1);
    this.#undo.add(name, this.#replace(name, undefined));
  }

  commit(): void {
    this.#undo.clear();
    this.#revisions.committed = this.#revisions.written;
  }

  rollback(): void {
    this.#undo.takeBack((name, before) => this.#replace(name, before));
    this.#revisions.written = this.#revisions.committed;
  }

  takeChanged(): LayerView {
    const changed = new HeadsView(this.#tree.snapshot(), this.size, this.#revisions.taken);
    this.#revisions.taken = this.#revisions.committed;
    this.size = 0;
    // The keys that are still written come back, at the cost of one read each.
    if (this.#tree.size >= headsMax) this.#tree.clear();
    return changed;
  }

  clear(): void {
    this.#tree.clear();
    this.#undo.clear();
    Object.assign(this.#revisions, { written: 0, committed: 0, taken: 0 });
    this.size = 0;
  }

  #replace(name: string, entry: IndexEntry | undefined): IndexEntry | undefined {
    const before = entry === undefined ? this.#tree.delete(name) : this.#tree.set(name, entry);
    this.size += Number(this.#isChanged(entry)) - Number(this.#isChanged(before));
    return before;
  }

  #isChanged(entry: IndexEntry | undefined): boolean {
    return entry !== undefined && entry.latest.main > this.#revisions.taken;
  }
}

const installed = new WeakMap<LayeredStore, Heads>();

/** Skips the entries up to the revision `after`. */
class Cursor implements TableCursor<Layered> {
  readonly #heads: TreeCursor<string, IndexEntry>;
  readonly #after: number;
  /** Cached, because merging reads a key many times. */
  #key: Uint8Array | undefined;

  constructor(heads: TreeCursor<string, IndexEntry>, after: number) {
    this.#heads = heads;
    this.#after = after;
    this.#skip();
  }

  get valid(): boolean {
    return this.#heads.valid;
  }

  get key(): Uint8Array {
    this.#key ??= placeOf(this.#heads.key);
    return this.#key;
  }

  get value(): Layered {
    return encodeEntry(this.#heads.value);
  }

  advance(): void {
    this.#key = undefined;
    this.#heads.advance();
    this.#skip();
  }

  #skip(): void {
    const heads = this.#heads;
    while (heads.valid && heads.value.latest.main <= this.#after) heads.advance();
  }
}

function entryAt(tree: HeadTree, place: Uint8Array): IndexEntry | undefined {
  const mayHaveHead = place[0] === indexPrefix && place.length <= 1 + keyBytesMax;
  return mayHaveHead ? tree.get(latin1(place, 1)) : undefined;
}

/** The name in a bound of a scan. Undefined if the bound lies outside the index. */
function nameIn(bound: Uint8Array | undefined): string | undefined {
  return bound?.[0] === indexPrefix ? latin1(bound, 1) : undefined;
}

function placeOf(name: string): Uint8Array {
  const place = places.take(1 + name.length);
  place[0] = indexPrefix;
  for (let at = 0; at < name.length; at++) place[1 + at] = name.charCodeAt(at);
  return place;
}
