/**
 * The ordered index of every key that has existed since the last compaction, with its current
 * state.
 *
 * User keys may exceed the store's key limit, so long ones are split into slices of
 * {@link sliceBytes} that form a tree of layers (Mao, Kohler and Morris, "Cache Craftiness for Fast
 * Multicore Key-Value Storage", Masstree, 2012). A full slice plus one marker byte maps to the
 * number of the layer that indexes the remainder. Keys of up to one slice, the hot path, are stored
 * unchanged in the first layer. Scans stay in key order, because a slice sorts directly before its
 * extensions.
 */
import { assert } from '../base/assert.ts';
import { ByteReader, ByteWriter } from '../base/binary.ts';
import { compareBytes, equalBytes, prefixEnd } from '../base/compare-bytes.ts';
import type { StorePair, StoreView } from '../ports/store.ts';
import type { StoreEditor } from '../storage/staged-layer.ts';
import { indexPrefix, longIndexPrefix } from './layout.ts';
import { decodeEntry, encodeEntry, type IndexEntry } from './record.ts';

/** The slice size for long keys. It leaves space in a store key for index and lease prefixes. */
export const sliceBytes = 1800;

/** A key and its encoded index entry. */
export interface IndexPair {
  readonly key: Uint8Array;
  /** The entry's key in the store. Copy it before retaining it. */
  readonly place: Uint8Array;
  readonly entry: Uint8Array;
}

/** The range [from, to). An undefined `to` means no upper bound. */
export interface KeyBounds {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly reverse?: boolean;
}

/** The part of a range that lies within [from, to). */
export function narrowed(
  bounds: KeyBounds,
  from: Uint8Array,
  to: Uint8Array | undefined,
): KeyBounds {
  const endsFirst =
    to !== undefined && (bounds.to === undefined || compareBytes(to, bounds.to) < 0);
  return {
    from: compareBytes(from, bounds.from) > 0 ? from : bounds.from,
    to: endsFirst ? to : bounds.to,
    reverse: bounds.reverse ?? false,
  };
}

/** Returns a key's encoded index entry. */
export function findEntry(view: StoreView, key: Uint8Array): Uint8Array | undefined {
  const place = findPlace(view, key);
  return place && view.get(place);
}

/** Returns a key's decoded index entry. */
export function readEntry(view: StoreView, key: Uint8Array): IndexEntry | undefined {
  const found = findEntry(view, key);
  return found && decodeEntry(found);
}

/**
 * Iterates over the keys in order, or in reverse. A key can be thousands of layers deep, so this
 * neither recurses nor copies the prefix at each layer.
 */
export function* scanIndex(view: StoreView, bounds: KeyBounds): IterableIterator<IndexPair> {
  const { reverse = false } = bounds;
  const scans: Scan[] = [];
  const top = layerRows(view, 0, bounds);
  if (top !== undefined)
    scans.push({ rows: top, path: undefined, from: bounds.from, to: bounds.to });
  try {
    while (scans.length > 0) {
      const scan = scans[scans.length - 1]!;
      const step = scan.rows.next();
      if (step.done === true) {
        scans.pop();
        continue;
      }
      const { path } = scan;
      const { key: place, value } = step.value;
      const rest = place.subarray(path === undefined ? 1 : 1 + layerBytes);
      if (rest.length <= sliceBytes) {
        yield path === undefined
          ? { key: rest, place, entry: value }
          : new LongPair(path, step.value);
        continue;
      }
      const slice = rest.subarray(0, sliceBytes);
      const from = remainder(scan.from, slice) ?? nothing;
      const to = scan.to && remainder(scan.to, slice);
      const rows = layerRows(view, readLayer(value), { from, to, reverse });
      if (rows === undefined) continue;
      const depth = (path?.depth ?? 0) + 1;
      scans.push({
        rows,
        from,
        to,
        path: { slice, parent: path, first: path?.first ?? slice, depth },
      });
    }
  } finally {
    for (const { rows } of scans) rows.return?.();
  }
}

/**
 * The store key for a key's index entry, existing or not. Undefined for a long key whose index
 * layer does not exist.
 */
export function findPlace(view: StoreView, key: Uint8Array): Uint8Array | undefined {
  let layer = 0;
  let rest = key;
  while (rest.length > sliceBytes) {
    const link = view.get(linkKey(layer, rest.subarray(0, sliceBytes)));
    if (link === undefined) return undefined;
    layer = readLayer(link);
    rest = rest.subarray(sliceBytes);
  }
  return layerKey(layer, rest);
}

/** Writes to the index. */
export class KeyIndex {
  readonly #storage: StoreEditor;
  /** The highest layer number allocated so far. */
  layers: number;

  constructor(storage: StoreEditor, layers: number) {
    this.#storage = storage;
    this.layers = layers;
  }

  /**
   * Writes an entry and returns its store key. Creates layers as needed unless `found` is given.
   */
  set(key: Uint8Array, entry: IndexEntry, found?: Uint8Array): Uint8Array {
    const place = found ?? this.#makePlace(key);
    this.#storage.put(place, encodeEntry(entry));
    return place;
  }

  /** Removes a key, and any layers that become empty. */
  remove(key: Uint8Array): void {
    const links: { readonly link: Uint8Array; readonly layer: number }[] = [];
    let layer = 0;
    let rest = key;
    while (rest.length > sliceBytes) {
      const link = linkKey(layer, rest.subarray(0, sliceBytes));
      const found = this.#storage.get(link);
      if (found === undefined) return;
      layer = readLayer(found);
      links.push({ link, layer });
      rest = rest.subarray(sliceBytes);
    }
    this.#storage.remove(layerKey(layer, rest));
    for (const { link, layer: below } of links.reverse()) {
      const from = layerKey(below, new Uint8Array(0));
      const iterator = this.#storage.range({ from, to: prefixEnd(from)! });
      const empty = iterator.next().done === true;
      iterator.return?.();
      if (!empty) return;
      this.#storage.remove(link);
    }
  }

  #makePlace(key: Uint8Array): Uint8Array {
    let layer = 0;
    let rest = key;
    while (rest.length > sliceBytes) {
      const link = linkKey(layer, rest.subarray(0, sliceBytes));
      const found = this.#storage.get(link);
      if (found === undefined) {
        layer = ++this.layers;
        this.#storage.put(link, new ByteWriter(8).number(layer).finish());
      } else layer = readLayer(found);
      rest = rest.subarray(sliceBytes);
    }
    return layerKey(layer, rest);
  }
}

/**
 * The slices of a long key that lead to an index layer, as a linked list with the last slice first.
 */
interface Path {
  readonly slice: Uint8Array;
  readonly parent: Path | undefined;
  readonly first: Uint8Array;
  readonly depth: number;
}

/** A layer that is being scanned, with what remains of the bounds at its depth. */
interface Scan {
  readonly rows: IterableIterator<StorePair>;
  readonly path: Path | undefined;
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
}

/**
 * The index entry of a long key. It joins the key's slices on first use, because counting keys and
 * splitting buckets do not need the key.
 */
class LongPair implements IndexPair {
  readonly path: Path;
  readonly place: Uint8Array;
  readonly entry: Uint8Array;
  #key: Uint8Array | undefined;

  constructor(path: Path, { key, value }: StorePair) {
    this.path = path;
    this.place = key;
    this.entry = value;
  }

  get key(): Uint8Array {
    if (this.#key !== undefined) return this.#key;
    const rest = this.place.subarray(1 + layerBytes);
    const key = new Uint8Array(this.path.depth * sliceBytes + rest.length);
    key.set(rest, this.path.depth * sliceBytes);
    for (let at: Path | undefined = this.path; at !== undefined; at = at.parent) {
      key.set(at.slice, (at.depth - 1) * sliceBytes);
    }
    this.#key = key;
    return key;
  }
}

/** The first {@link sliceBytes} of a pair's key, and how many slices follow them. */
export function headOf(pair: IndexPair): { readonly head: Uint8Array; readonly depth: number } {
  if (pair instanceof LongPair) return { head: pair.path.first, depth: pair.path.depth };
  return { head: pair.key, depth: 0 };
}

function layerRows(
  view: StoreView,
  layer: number,
  { from, to, reverse = false }: KeyBounds,
): IterableIterator<StorePair> | undefined {
  // A start key longer than a slice continues in a deeper layer, so begin at the link to that
  // layer.
  const first =
    from.length > sliceBytes ? linkKey(layer, from.subarray(0, sliceBytes)) : layerKey(layer, from);
  // An end key longer than a slice continues in a deeper layer, so include the link to that layer.
  const end =
    to === undefined
      ? prefixEnd(layerKey(layer, nothing))!
      : to.length > sliceBytes
        ? prefixEnd(linkKey(layer, to.subarray(0, sliceBytes)))!
        : layerKey(layer, to);
  return compareBytes(first, end) < 0 ? view.range({ from: first, to: end, reverse }) : undefined;
}

const nothing = new Uint8Array(0);

/** The size of the layer number in the keys of all layers but the first. */
const layerBytes = 4;

function layerKey(layer: number, slice: Uint8Array): Uint8Array {
  assert(layer < 2 ** 32, 'too many nesting levels in the index of long keys');
  const head = layer === 0 ? 1 : 1 + layerBytes;
  const key = new Uint8Array(head + slice.length);
  key[0] = layer === 0 ? indexPrefix : longIndexPrefix;
  if (layer !== 0) new DataView(key.buffer).setUint32(1, layer);
  key.set(slice, head);
  return key;
}

function linkKey(layer: number, slice: Uint8Array): Uint8Array {
  const key = new Uint8Array((layer === 0 ? 1 : 1 + layerBytes) + slice.length + 1);
  key.set(layerKey(layer, slice));
  key[key.length - 1] = 1;
  return key;
}

function readLayer(link: Uint8Array): number {
  return new ByteReader(link).number();
}

/** The bytes of a range bound that follow `slice`, if the bound starts with that slice. */
function remainder(bound: Uint8Array, slice: Uint8Array): Uint8Array | undefined {
  const extendsIt = bound.length > sliceBytes && equalBytes(bound.subarray(0, sliceBytes), slice);
  return extendsIt ? bound.subarray(sliceBytes) : undefined;
}
