/**
 * The framing of the peer protocol.
 *
 *     type (1) · length of the meta part (3) · length of the bulk part (4)
 *     checksum of the meta part (4) · checksum of the 12 bytes before (4) · meta part · bulk part
 *
 * Numbers are little-endian and checksums are XXH32. The consumer verifies the bulk part: its entry
 * blocks and chunks have their checksums in the meta part, so data sent to several members is
 * hashed once. The header has its own checksum, because a corrupt length would leave the reader
 * waiting for bytes that never arrive.
 *
 * An oversized, corrupt or unknown frame closes the link with a coded error, and later data is
 * discarded. Types from 128 are reserved for optional extensions and are skipped.
 */

import { QuorateError } from '../../base/errors.ts';
import { viewOf, xxhash32 } from '../../base/xxhash32.ts';

// The array indexes are the wire type numbers. Append only.
const types = [
  'hello',
  'welcome',
  'proof',
  'refusal',
  'ping',
  'pong',
  'messages',
  'call',
  'answer',
] as const;

export type FrameType = (typeof types)[number];

/** The size of a frame header. */
export const HEAD_BYTES = 16;

/** The largest meta part that the 3-byte length field can describe. */
export const META_BYTES_LIMIT = 2 ** 24 - 1;

const TYPE_OPTIONAL = 128;

/**
 * A frame up to this size, such as a piece of a snapshot, is reassembled in one allocation. A larger
 * buffer grows with the bytes received, so a peer cannot force it by declaring a length.
 */
const JOINED_BYTES_AT_ONCE = 260 * 2 ** 10;

export interface Frame {
  readonly type: FrameType;
  /**
   * The metadata part, verified against its checksum. Both parts are views of the receive buffer.
   */
  readonly meta: Uint8Array;
  /** The bulk payload. It is not verified yet: its consumer checks it. */
  readonly bulk: Uint8Array;
}

/** Writes a frame header at offset `at`. */
export function writeHead(
  view: DataView,
  at: number,
  head: {
    readonly type: FrameType;
    readonly metaBytes: number;
    readonly bulkBytes: number;
    readonly metaHash: number;
  },
): void {
  view.setUint32(at, types.indexOf(head.type) + head.metaBytes * 256, true);
  view.setUint32(at + 4, head.bulkBytes, true);
  view.setUint32(at + 8, head.metaHash, true);
  view.setUint32(at + 12, xxhash32(view, at, at + 12), true);
}

/** Splits a byte stream into frames. Memory use is bounded by the largest frame. */
export class FrameReader {
  /** The maximum combined size of a frame's parts. Small until the handshake completes. */
  bytesMax: number;
  /** The last chunk received. Bytes from `#at` on are not parsed yet. */
  #chunk: Uint8Array = empty;
  #view = viewOf(empty);
  #at = 0;
  #isBorrowed = false;
  /** Reassembles a frame that spans chunks. It holds `#joinedBytes` so far. */
  #joined: Uint8Array = empty;
  #joinedBytes = 0;
  /** A buffer for the next large frame that has to be reassembled. */
  #spare: Uint8Array = empty;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /** The number of bytes buffered until the rest of their frame arrives. */
  get pendingBytes(): number {
    return this.#joinedBytes + this.#chunk.length - this.#at;
  }

  /**
   * Adds received bytes. The caller must then call {@link next} until it returns undefined.
   * @param isBorrowed the caller overwrites the bytes after that, so frames are copied
   */
  push(bytes: Uint8Array, isBorrowed = false): void {
    this.#isBorrowed = isBorrowed;
    // Use a plain Uint8Array, because creating views of a subclass such as Buffer is slower.
    this.#chunk = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#view = viewOf(bytes);
    this.#at = 0;
  }

  /**
   * Returns the next complete frame, or undefined until more bytes arrive.
   * @throws QuorateError `malformed-message`
   */
  next(): Frame | undefined {
    for (;;) {
      const frame = this.#joinedBytes > 0 ? this.#nextJoined() : this.#nextInPlace();
      if (frame !== 'passed over') return frame;
    }
  }

  /**
   * Hands back the buffer of the latest frame, to which nothing may refer afterwards. A snapshot
   * would otherwise make V8 run a full collection for every few megabytes.
   * @param part any part of that frame
   */
  reuse({ buffer }: Uint8Array): void {
    // A frame that arrived in one chunk shares its buffer with others.
    if (buffer !== this.#chunk.buffer && buffer.byteLength <= JOINED_BYTES_AT_ONCE)
      this.#spare = new Uint8Array(buffer);
  }

  /** The common case: slices a frame out of the current chunk without copying. */
  #nextInPlace(): Frame | 'passed over' | undefined {
    const at = this.#at;
    const there = this.#chunk.length - at;
    const frameBytes = there < HEAD_BYTES ? HEAD_BYTES : this.#frameBytes(this.#view, at);
    if (there < frameBytes) {
      this.#begin(frameBytes);
      return undefined;
    }
    this.#at += frameBytes;
    if (!this.#isBorrowed) return cut(this.#chunk, this.#view, at, frameBytes);
    const copy = this.#allocate(frameBytes);
    copy.set(this.#chunk.subarray(at, this.#at));
    return cut(copy, viewOf(copy), 0, frameBytes);
  }

  /** Returns a buffer of at least that size. */
  #allocate(bytes: number): Uint8Array {
    const spare = this.#spare;
    if (bytes > spare.length || 2 * bytes <= spare.length) return new Uint8Array(bytes);
    this.#spare = empty;
    return spare;
  }

  /** Buffers the rest of the chunk as the start of a frame. */
  #begin(frameBytes: number): void {
    const rest = this.#chunk.length - this.#at;
    if (rest === 0) return;
    const bytes = Math.min(frameBytes, Math.max(2 * rest, JOINED_BYTES_AT_ONCE));
    this.#joined = this.#allocate(bytes);
    this.#joined.set(this.#chunk.subarray(this.#at));
    this.#joinedBytes = rest;
    this.#at = this.#chunk.length;
  }

  #nextJoined(): Frame | 'passed over' | undefined {
    if (!this.#fill(HEAD_BYTES)) return undefined;
    const frameBytes = this.#frameBytes(viewOf(this.#joined), 0);
    if (!this.#fill(frameBytes)) return undefined;
    const joined = this.#joined;
    this.#joined = empty;
    this.#joinedBytes = 0;
    return cut(joined, viewOf(joined), 0, frameBytes);
  }

  /** Copies from the chunk until `wanted` bytes are buffered, and returns whether they are. */
  #fill(wanted: number): boolean {
    const missing = wanted - this.#joinedBytes;
    if (missing <= 0) return true;
    const moved = Math.min(missing, this.#chunk.length - this.#at);
    const needed = this.#joinedBytes + moved;
    if (needed > this.#joined.length) {
      const larger = new Uint8Array(Math.min(wanted, Math.max(2 * this.#joined.length, needed)));
      larger.set(this.#joined.subarray(0, this.#joinedBytes));
      this.#joined = larger;
    }
    this.#joined.set(this.#chunk.subarray(this.#at, this.#at + moved), this.#joinedBytes);
    this.#joinedBytes = needed;
    this.#at += moved;
    return needed === wanted;
  }

  /** Verifies a frame's header and returns the frame's length. */
  #frameBytes(view: DataView, at: number): number {
    if (xxhash32(view, at, at + 12) !== view.getUint32(at + 12, true))
      throw fault('a corrupt frame');
    const first = view.getUint32(at, true);
    const length = (first >>> 8) + view.getUint32(at + 4, true);
    if (length > this.bytesMax) throw fault(`an invalid frame length of ${length} bytes`);
    const type = first & 255;
    if (type < TYPE_OPTIONAL && type >= types.length)
      throw fault(`a frame of unknown type ${type}`);
    return HEAD_BYTES + length;
  }
}

function cut(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  frameBytes: number,
): Frame | 'passed over' {
  const first = view.getUint32(at, true);
  const metaAt = at + HEAD_BYTES;
  const metaEnd = metaAt + (first >>> 8);
  if (xxhash32(view, metaAt, metaEnd) !== view.getUint32(at + 8, true)) {
    throw fault('a corrupt frame');
  }
  const type = types[first & 255];
  if (type === undefined) return 'passed over';
  const end = at + frameBytes;
  const bulk = end === metaEnd ? empty : bytes.subarray(metaEnd, end);
  return { type, meta: bytes.subarray(metaAt, metaEnd), bulk };
}

const empty: Uint8Array = new Uint8Array(0);

function fault(what: string): QuorateError {
  return new QuorateError('malformed-message', `received ${what} on a peer connection`);
}
