/**
 * Keeps small byte strings in shared blocks, and refers to them by number. A `Uint8Array` for each
 * would take about 100 bytes of the host's heap, which only a full collection frees.
 */
import { ByteSlab } from '../base/byte-slab.ts';
import type { TreeKind } from '../base/page-tree.ts';

/** A byte string, or its place: block index × 2^16 + offset. Two bytes of length precede it there. */
export type Bytes = Uint8Array | number;

const offsetBits = 16;
const offsetMask = 2 ** offsetBits - 1;
const lengthBytes = 2;
/** Blocks grow from this size, because a member can have thousands of nearly idle stores. */
const firstBlockBytes = 2_048;
const blockBytesMax = 2 ** offsetBits;
/** A longer string would waste too much of a block. */
export const packedBytesMax = 8 * 2 ** 10;
/** Overwritten strings are not reclaimed, so this bounds the waste at 4 MiB. */
const usualBlocksMax = 64;
/** A place in the last of this many blocks is still a small integer. */
export const blocksLimit = 2 ** 14;
/**
 * Beyond the blocks, this much goes into slabs. A table that is never flushed then uses a buffer per
 * string, because each surviving one would pin its slab.
 */
const slabBytesMax = 16 * 2 ** 20;

const slab = new ByteSlab();

export class ByteBlocks implements TreeKind<Bytes, undefined> {
  readonly missing = undefined;
  /** V8 grows half a page to this size in one step, which leaves the least garbage. */
  readonly pageEntriesMax = 60;
  readonly #blocks: Uint8Array[] = [];
  #used = 0;
  #blockBytes = 0;
  #overflowBytes = 0;
  readonly #blocksMax: number;

  constructor(blocksMax = usualBlocksMax) {
    this.#blocksMax = blocksMax;
  }

  /** Copies `bytes`, unless it is longer than `packedBytesMax`. */
  pack(bytes: Uint8Array): Bytes {
    if (bytes.length > packedBytesMax) return bytes;
    const length = bytes.length | 0;
    const blocks = this.#blocks;
    if (this.#used + lengthBytes + length >= this.#blockBytes) {
      if (this.isFull) return this.#overflow(bytes);
      const wanted = Math.max(4 * this.#blockBytes, 2 * length, firstBlockBytes);
      this.#blockBytes = Math.min(wanted, blockBytesMax);
      this.#used = 0;
      blocks.push(new Uint8Array(this.#blockBytes));
    }
    const block = blocks[blocks.length - 1]!;
    const from = this.#used + lengthBytes;
    block[from - 2] = length;
    block[from - 1] = length >> 8;
    block.set(bytes, from);
    this.#used = from + length;
    return ((blocks.length - 1) << offsetBits) | from;
  }

  /** Whether it adds no more blocks. */
  get isFull(): boolean {
    return this.#blocks.length === this.#blocksMax;
  }

  /** Returns the bytes at a place as a copy, and anything else as it is. */
  read<Other>(bytes: number | Other): Uint8Array | Other {
    if (typeof bytes !== 'number') return bytes;
    const block = this.#blocks[bytes >> offsetBits]!;
    const from = bytes & offsetMask;
    return slab.copyRange(block, from, from + lengthAt(block, from));
  }

  /** Like `read` without copying. The result keeps its whole block in memory. */
  view<Other>(bytes: number | Other): Uint8Array | Other {
    if (typeof bytes !== 'number') return bytes;
    const block = this.#blocks[bytes >> offsetBits]!;
    const from = bytes & offsetMask;
    return block.subarray(from, from + lengthAt(block, from));
  }

  /** Reverses `view`. */
  placeOf(bytes: Uint8Array): Bytes {
    const at = this.#blocks.findLastIndex(({ buffer }) => buffer === bytes.buffer);
    return at < 0 ? bytes : (at << offsetBits) | bytes.byteOffset;
  }

  compare(a: Bytes, b: Bytes): number {
    if (typeof b !== 'number') return this.#compare(a, b, 0, b.length);
    const block = this.#blocks[b >> offsetBits]!;
    return this.#compare(a, block, b & offsetMask, lengthAt(block, b & offsetMask));
  }

  after(keys: readonly Bytes[], key: Bytes): number {
    const blocks = this.#blocks;
    const isPacked = typeof key === 'number';
    const sought = isPacked ? blocks[key >> offsetBits]! : key;
    const soughtFrom = isPacked ? key & offsetMask : 0;
    const soughtLength = isPacked ? lengthAt(sought, soughtFrom) : key.length | 0;
    let low = 0;
    let high = keys.length;
    // The prefix that `key` shares with each bound. Keys between the bounds share the shorter one.
    let lowShared = 0;
    let highShared = 0;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const own = keys[middle]!;
      const bytes = typeof own === 'number' ? blocks[own >> offsetBits]! : own;
      const from = typeof own === 'number' ? own & offsetMask : 0;
      const length = typeof own === 'number' ? lengthAt(bytes, from) : own.length | 0;
      const end = Math.min(length, soughtLength);
      let at = Math.min(lowShared, highShared);
      while (at < end && bytes[from + at] === sought[soughtFrom + at]) at++;
      const order = at < end ? bytes[from + at]! - sought[soughtFrom + at]! : length - soughtLength;
      if (order === 0) return middle + 1;
      if (order > 0) {
        high = middle;
        highShared = at;
      } else {
        low = middle + 1;
        lowShared = at;
      }
    }
    return low;
  }

  #overflow(bytes: Uint8Array): Uint8Array {
    if (this.#overflowBytes >= slabBytesMax) return new Uint8Array(bytes);
    this.#overflowBytes += bytes.length;
    return slab.copy(bytes);
  }

  #compare(own: Bytes, other: Uint8Array, otherFrom: number, otherLength: number): number {
    const isPacked = typeof own === 'number';
    const bytes = isPacked ? this.#blocks[own >> offsetBits]! : own;
    const from = isPacked ? own & offsetMask : 0;
    const length = isPacked ? lengthAt(bytes, from) : own.length;
    const shared = Math.min(length, otherLength);
    for (let at = 0; at < shared; at++) {
      const difference = bytes[from + at]! - other[otherFrom + at]!;
      if (difference !== 0) return difference;
    }
    return length - otherLength;
  }
}

function lengthAt(block: Uint8Array, from: number): number {
  return block[from - 2]! | (block[from - 1]! << 8);
}
