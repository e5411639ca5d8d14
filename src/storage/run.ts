/**
 * A layer whose keys arrive in ascending order. It needs no tree, and its bytes are already packed
 * (ports/packed-writes.ts), so a flush passes them on as they are.
 */
import { ByteSlab } from '../base/byte-slab.ts';
import { wholeRange } from '../base/page-tree.ts';
import { partitionPoint } from '../base/partition-point.ts';
import { recordSum, sumBytes } from '../base/record-sum.ts';
import {
  type PackedWrites,
  packedBlockBytes,
  packedEnd,
  packedHeadBytes,
  packedKeyEnd,
  packedKinds,
  writePackedHead,
} from '../ports/packed-writes.ts';
import type { Layered, LayerView } from './merged-iterator.ts';
import type { TableCursor, TableRange } from './sorted-table.ts';

/** An entry's place is its block's index × `packedBlockBytes` + its offset. */
const offsetBits = Math.log2(packedBlockBytes);
const offsetMask = packedBlockBytes - 1;
/** Blocks grow from this size, because a member can have thousands of nearly idle stores. */
const firstBlockBytes = 4_096;

/** V8 runs a full collection for about every 8 MiB of buffers that outlive its young generation. */
const spareBlocks: Uint8Array[] = [];
/** Beside those of the last flush. So the spares shrink when the writes slow down. */
const olderSparesMax = 8;
const sparesMax = 56;

const noBlock = new Uint8Array(0);
const noView = new DataView(noBlock.buffer);
/** Reads return copies, because blocks are reused. */
const copies = new ByteSlab();

export class Run implements LayerView {
  size = 0;
  readonly #kind: number;
  #block: Uint8Array = noBlock;
  #view: DataView = noView;
  #used = 0;
  #blocks: Uint8Array[] = [];
  #places: number[] = [];
  /** The used length of each block but the last. */
  readonly #lengths: number[] = [];
  #bytes = 0;
  #isShared = false;

  /** @param kind `append` if the keys usually sort after all stored ones */
  constructor(kind: 'put' | 'append' = 'put') {
    this.#kind = packedKinds[kind];
  }

  /** Lets later runs reuse the blocks, except those of snapshots. Nothing may read these runs again. */
  static recycle(runs: readonly Run[]): void {
    spareBlocks.splice(olderSparesMax);
    for (const run of runs) {
      if (run.#isShared) continue;
      for (const block of run.#blocks.splice(0))
        if (block.length === packedBlockBytes && spareBlocks.length < sparesMax)
          spareBlocks.push(block);
    }
  }

  get bytes(): number {
    return this.#bytes;
  }

  get parts(): PackedWrites {
    return this.#blocks.map((block, at) => block.subarray(0, this.#lengths[at] ?? this.#used));
  }

  /** Whether `key` sorts after all entries. */
  endsBefore(key: Uint8Array): boolean {
    return this.size === 0 || this.#compare(this.size - 1, key) < 0;
  }

  /** Copies an entry to the end. */
  add(key: Uint8Array, value: Layered): void {
    const recordBytes = value === null ? 0 : (value.length + sumBytes) | 0;
    const entryBytes = (packedHeadBytes + key.length + recordBytes) | 0;
    const fits = this.#used + entryBytes <= this.#block.length && this.#used <= offsetMask;
    if (!fits) this.#addBlock(entryBytes);
    const block = this.#block;
    const view = this.#view;
    const at = this.#used;
    const kind = value === null ? packedKinds.remove : this.#kind;
    writePackedHead(view, at, kind, key.length, recordBytes);
    block.set(key, at + packedHeadBytes);
    if (value !== null) {
      const from = at + entryBytes - recordBytes;
      const end = at + entryBytes - sumBytes;
      block.set(value, from);
      const sum = recordSum(
        { bytes: block, from: at + packedHeadBytes, end: from },
        view,
        from,
        end,
      );
      view.setUint32(end, sum, true);
    }
    this.#places[this.size++] = ((this.#blocks.length - 1) << offsetBits) | at;
    this.#bytes += entryBytes;
    this.#used = at + entryBytes;
  }

  /** Keeps the first `size` entries, which must include those of every snapshot. */
  truncate(size: number): void {
    while (this.size > size) {
      const place = this.#places[--this.size]!;
      this.#blocks.length = (place >>> offsetBits) + 1;
      this.#lengths.length = place >>> offsetBits;
      this.#use(this.#blocks.at(-1)!, place & offsetMask);
      this.#bytes -= packedEnd(this.#block, this.#used) - this.#used;
    }
  }

  /** Returns a view of the current entries that later ones do not affect. */
  snapshot(): LayerView {
    this.#isShared = true;
    const view = new Run();
    view.size = this.size;
    view.#blocks = this.#blocks;
    view.#places = this.#places;
    return view;
  }

  get(key: Uint8Array): Layered | undefined {
    if (this.size === 0 || this.#compare(0, key) > 0) return undefined;
    const at = this.#rank(key);
    return at < this.size && this.#compare(at, key) === 0 ? this.valueAt(at) : undefined;
  }

  cursor({ from, to, reverse = false }: TableRange = wholeRange): TableCursor<Layered> {
    const low = from === undefined ? 0 : this.#rank(from);
    return new Cursor(this, low, to === undefined ? this.size : this.#rank(to), reverse);
  }

  keyAt(index: number): Uint8Array {
    const block = this.#blocks[this.#places[index]! >>> offsetBits]!;
    const at = this.#places[index]! & offsetMask;
    return copies.copyRange(block, at + packedHeadBytes, packedKeyEnd(block, at));
  }

  valueAt(index: number): Layered {
    const block = this.#blocks[this.#places[index]! >>> offsetBits]!;
    const at = this.#places[index]! & offsetMask;
    if (block[at] === packedKinds.remove) return null;
    return copies.copyRange(block, packedKeyEnd(block, at), packedEnd(block, at) - sumBytes);
  }

  #addBlock(neededBytes: number): void {
    const grownBytes = Math.min(
      Math.max(4 * this.#block.length, firstBlockBytes),
      packedBlockBytes,
    );
    const spare = neededBytes <= packedBlockBytes ? spareBlocks.pop() : undefined;
    if (this.#blocks.length > 0) this.#lengths.push(this.#used);
    this.#use(spare ?? new Uint8Array(Math.max(grownBytes, neededBytes)), 0);
    this.#blocks.push(this.#block);
  }

  #use(block: Uint8Array, used: number): void {
    this.#block = block;
    this.#view = new DataView(block.buffer);
    this.#used = used;
  }

  /** The number of entries before `key`. */
  #rank(key: Uint8Array): number {
    // Most reads are of other kinds of keys, which sort before the whole run.
    if (this.size === 0 || this.#compare(0, key) >= 0) return 0;
    return partitionPoint(1, this.size, (at) => this.#compare(at, key) < 0);
  }

  #compare(index: number, key: Uint8Array): number {
    const block = this.#blocks[this.#places[index]! >>> offsetBits]!;
    const at = this.#places[index]! & offsetMask;
    const from = at + packedHeadBytes;
    const length = packedKeyEnd(block, at) - from;
    const shared = Math.min(length, key.length);
    for (let i = 0; i < shared; i++) {
      const difference = block[from + i]! - key[i]!;
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }
}

/** Iterates over the entries from `low` up to but excluding `high`. */
class Cursor implements TableCursor<Layered> {
  readonly #run: Run;
  readonly #step: number;
  #at: number;
  #left: number;
  /** Cached, because merging reads a key many times. */
  #key: Uint8Array | undefined;

  constructor(run: Run, low: number, high: number, reverse: boolean) {
    this.#run = run;
    this.#step = reverse ? -1 : 1;
    this.#at = reverse ? high - 1 : low;
    this.#left = high - low;
  }

  get valid(): boolean {
    return this.#left > 0;
  }

  get key(): Uint8Array {
    this.#key ??= this.#run.keyAt(this.#at);
    return this.#key;
  }

  get value(): Layered {
    return this.#run.valueAt(this.#at);
  }

  advance(): void {
    this.#key = undefined;
    this.#at += this.#step;
    this.#left--;
  }
}
