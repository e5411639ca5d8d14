/**
 * XXH32 (Yann Collet, "xxHash fast digest algorithm", version 0.1.1), the checksum for frames and
 * entries. It detects any corruption within one aligned word and misses other corruption with
 * probability 2^-32; it does not detect tampering. In JavaScript it costs a quarter of CRC32C,
 * because it mixes four lanes a word at a time, without tables.
 *
 * It takes a `DataView`, so callers can reuse one view for many checksums of a buffer.
 */

const prime1 = 0x9e3779b1 | 0;
const prime2 = 0x85ebca77 | 0;
const prime3 = 0xc2b2ae3d | 0;
const prime4 = 0x27d4eb2f | 0;
const prime5 = 0x165667b1 | 0;

const stripeBytes = 16;
const windowBytes = 16 * 2 ** 10;
/** The state of the hash that is being computed. */
const lanes = new Int32Array(4);

/** The XXH32, with seed 0, of the bytes `start … end − 1` of `view`: 0 … 2^32 − 1. */
export function xxhash32(view: DataView, start: number, end: number): number {
  resetLanes();
  return finish(view, mixStripes(view, start, end), end, end - start);
}

/**
 * Like {@link xxhash32Of}, for a resizable buffer. V8 reads those several times slower, and code that has
 * read one stays slow for all buffers. So this hashes a copy, one window at a time.
 */
export function xxhash32OfResizable(bytes: Uint8Array): number {
  const window = new Uint8Array(Math.min(bytes.length, windowBytes));
  const view = viewOf(window);
  resetLanes();
  for (let from = 0; ; from += windowBytes) {
    const piece = bytes.subarray(from, from + windowBytes);
    window.set(piece);
    const rest = mixStripes(view, 0, piece.length);
    if (piece.length < windowBytes) return finish(view, rest, piece.length, bytes.length);
  }
}

function resetLanes(): void {
  lanes[0] = prime1 + prime2;
  lanes[1] = prime2;
  lanes[2] = 0;
  lanes[3] = -prime1;
}

/** Returns the position after the last whole stripe. */
function mixStripes(view: DataView, start: number, end: number): number {
  let lane1 = lanes[0]!;
  let lane2 = lanes[1]!;
  let lane3 = lanes[2]!;
  let lane4 = lanes[3]!;
  let at = start;
  for (const last = end - stripeBytes; at <= last; at += stripeBytes) {
    lane1 = (lane1 + Math.imul(view.getInt32(at, true), prime2)) | 0;
    lane1 = Math.imul((lane1 << 13) | (lane1 >>> 19), prime1);
    lane2 = (lane2 + Math.imul(view.getInt32(at + 4, true), prime2)) | 0;
    lane2 = Math.imul((lane2 << 13) | (lane2 >>> 19), prime1);
    lane3 = (lane3 + Math.imul(view.getInt32(at + 8, true), prime2)) | 0;
    lane3 = Math.imul((lane3 << 13) | (lane3 >>> 19), prime1);
    lane4 = (lane4 + Math.imul(view.getInt32(at + 12, true), prime2)) | 0;
    lane4 = Math.imul((lane4 << 13) | (lane4 >>> 19), prime1);
  }
  lanes[0] = lane1;
  lanes[1] = lane2;
  lanes[2] = lane3;
  lanes[3] = lane4;
  return at;
}

function rotatedLane(lane: number, bits: number): number {
  return (lanes[lane]! << bits) | (lanes[lane]! >>> (32 - bits));
}

/**
 * Merges the lanes with the bytes after the last stripe, `rest … end − 1`.
 *
 * @param length of the whole input
 */
function finish(view: DataView, rest: number, end: number, length: number): number {
  let at = rest;
  let hash =
    length < stripeBytes
      ? prime5
      : rotatedLane(0, 1) + rotatedLane(1, 7) + rotatedLane(2, 12) + rotatedLane(3, 18);
  hash = (hash + length) | 0;
  for (; at + 4 <= end; at += 4) {
    hash = (hash + Math.imul(view.getInt32(at, true), prime3)) | 0;
    hash = Math.imul((hash << 17) | (hash >>> 15), prime4);
  }
  for (; at < end; at++) {
    hash = (hash + Math.imul(view.getUint8(at), prime5)) | 0;
    hash = Math.imul((hash << 11) | (hash >>> 21), prime1);
  }
  hash = Math.imul(hash ^ (hash >>> 15), prime2);
  hash = Math.imul(hash ^ (hash >>> 13), prime3);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/** The XXH32 of all of `bytes`. */
export function xxhash32Of(bytes: Uint8Array): number {
  return xxhash32(viewOf(bytes), 0, bytes.length);
}

/** A `DataView` of the same bytes. */
export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Hashes many byte strings, reusing one `DataView` while consecutive ones share a buffer. */
export class NeighbourHasher {
  #view: DataView = new DataView(new ArrayBuffer(0));

  /** The XXH32 of all of `bytes`. */
  hash(bytes: Uint8Array): number {
    if (this.#view.buffer !== bytes.buffer) this.#view = new DataView(bytes.buffer);
    const start = bytes.byteOffset;
    return xxhash32(this.#view, start, start + bytes.length);
  }
}
