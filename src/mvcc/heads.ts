/**
 * The index entries of recently written keys, as objects. A write replaces one without reading,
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
import { Run } from '../storage/run.ts';
import type { TableCursor, TableRange } from '../storage/sorted-table.ts';
import { UndoList } from '../storage/undo-list.ts';
import { indexPrefix } from './layout.ts';
import { encodeEntry, entryBytesMax, type IndexEntry, writeEntry } from './record.ts';

/** They take about 5 MiB, and a flush encodes them in about 3 ms. */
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
type HeadTree = TreeView<string, IndexEntry, undefined>;

/** Presents a tree of entries under their store keys. */
class HeadsView implements LayerView {
  readonly #tree: HeadTree;

  constructor(tree: HeadTree) {
    this.#tree = tree;
  }

  get size(): number {
    return this.#tree.size;
  }

  get(place: Uint8Array): Layered | undefined {
    const entry = mayHaveHead(place) ? this.#tree.get(latin1(place, 1)) : undefined;
    return entry && encodeEntry(entry);
  }

  cursor({ from, to, reverse }: TableRange = wholeRange): TableCursor<Layered> {
    const isOutside = (from?.[0] ?? 0) > indexPrefix || (to !== undefined && to[0]! < indexPrefix);
    const range = isOutside
      ? { from: '', to: '' }
      : { from: nameOf(from), to: nameOf(to), reverse };
    return new Cursor(this.#tree.cursor(range));
  }
}

export class Heads extends HeadsView implements DecodedLayer {
  changedCount = 0;
  readonly #tree: PageTree<string, IndexEntry, undefined>;
  readonly #undo = new UndoList<string, IndexEntry>();
  /** Entries of later revisions have changed since {@link Heads.takeChanged}. */
  #takenThrough = 0;

  /** The heads of a store. All models of one store share them. */
  static of(storage: LayeredStore): Heads {
    let heads = installed.get(storage);
    if (heads === undefined) {
      heads = new Heads(new PageTree(names));
      storage.cover(heads);
      installed.set(storage, heads);
    }
    return heads;
  }

  private constructor(tree: PageTree<string, IndexEntry, undefined>) {
    super(tree);
    this.#tree = tree;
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
    this.#undo.add(name, this.#replace(name, entry));
    return true;
  }

  drop(place: Uint8Array): void {
    if (!mayHaveHead(place)) return;
    const name = latin1(place, 1);
    if (this.find(name) !== undefined) this.#undo.add(name, this.#replace(name, undefined));
  }

  commit(): void {
    this.#undo.clear();
  }

  rollback(): void {
    this.#undo.takeBack((name, before) => this.#replace(name, before));
  }

  takeChanged(): Run {
    const run = new Run();
    let latest = this.#takenThrough;
    for (const cursor = this.#tree.cursor(); run.size < this.changedCount; cursor.advance()) {
      const { key: name, value: entry } = cursor;
      if (!this.#isChanged(entry)) continue;
      latest = Math.max(latest, entry.latest.main);
      const at = run.reserve(1 + name.length + entryBytesMax);
      const keyEnd = writePlace(run.block, at, name);
      run.finish(keyEnd, writeEntry(run.block, keyEnd, entry));
    }
    this.#takenThrough = latest;
    this.changedCount = 0;
    // The keys that are still written come back, at the cost of one read each.
    if (this.#tree.size >= headsMax) this.#tree.clear();
    return run;
  }

  snapshot(): LayerView {
    return new HeadsView(this.#tree.snapshot());
  }

  clear(): void {
    this.#tree.clear();
    this.#undo.clear();
    this.#takenThrough = 0;
    this.changedCount = 0;
  }

  #replace(name: string, entry: IndexEntry | undefined): IndexEntry | undefined {
    const before = entry === undefined ? this.#tree.delete(name) : this.#tree.set(name, entry);
    this.changedCount += Number(this.#isChanged(entry)) - Number(this.#isChanged(before));
    return before;
  }

  #isChanged(entry: IndexEntry | undefined): boolean {
    return entry !== undefined && entry.latest.main > this.#takenThrough;
  }
}

const installed = new WeakMap<LayeredStore, Heads>();

class Cursor implements TableCursor<Layered> {
  readonly #heads: TreeCursor<string, IndexEntry>;
  /** Cached, because merging reads a key many times. */
  #key: Uint8Array | undefined;

  constructor(heads: TreeCursor<string, IndexEntry>) {
    this.#heads = heads;
  }

  get valid(): boolean {
    return this.#heads.valid;
  }

  get key(): Uint8Array {
    if (this.#key === undefined) {
      this.#key = places.take(1 + this.#heads.key.length);
      writePlace(this.#key, 0, this.#heads.key);
    }
    return this.#key;
  }

  get value(): Layered {
    return encodeEntry(this.#heads.value);
  }

  advance(): void {
    this.#key = undefined;
    this.#heads.advance();
  }
}

const places = new ByteSlab();

function mayHaveHead(place: Uint8Array): boolean {
  return place[0] === indexPrefix && place.length <= 1 + keyBytesMax;
}

/** The name in a bound of a scan. Undefined if the bound lies outside the index. */
function nameOf(bound: Uint8Array | undefined): string | undefined {
  return bound?.[0] === indexPrefix ? latin1(bound, 1) : undefined;
}

/** Writes the store key of a name, and returns its end. */
function writePlace(bytes: Uint8Array, from: number, name: string): number {
  bytes[from] = indexPrefix;
  for (let at = 0; at < name.length; at++) bytes[from + 1 + at] = name.charCodeAt(at);
  return from + 1 + name.length;
}
