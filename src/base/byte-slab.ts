/**
 * A slab allocator for small byte strings, for which separate buffers would cost the garbage
 * collector more than the data itself.
 *
 * A slab is retained until its last string is freed, so use it only for strings with similar
 * lifetimes.
 */

/**
 * A slab is sized for this many strings, within the bounds below. One that fills slowly reaches V8's
 * old generation, where all of it counts towards the host's next full collection.
 */
const SLAB_STRINGS = 16;
const SLAB_BYTES_MIN = 8 * 2 ** 10;
const SLAB_BYTES_MAX = 64 * 2 ** 10;

/** Longer strings get their own buffer, because they would waste the rest of a slab. */
const SHARED_BYTES_MAX = 8 * 2 ** 10;

const encoder = new TextEncoder();

/** Copies bytes into memory that a subclass provides. */
export abstract class ByteAllocator {
  abstract take(length: number): Uint8Array;

  copy(bytes: Uint8Array): Uint8Array {
    const copy = this.take(bytes.length);
    copy.set(bytes);
    return copy;
  }

  /** A copy of `source[from … end − 1]`. */
  copyRange(source: Uint8Array, from: number, end: number): Uint8Array {
    const length = end - from;
    const copy = this.take(length);
    // For a short range, a loop costs less than creating a view.
    if (length < 48) for (let i = 0; i < length; i++) copy[i] = source[from + i]!;
    else copy.set(new Uint8Array(source.buffer, source.byteOffset + from, length));
    return copy;
  }
}

export class ByteSlab extends ByteAllocator {
  #slab = new ArrayBuffer(0);
  #at = 0;

  /** Encodes a string as UTF-8. */
  text(text: string): Uint8Array {
    if (3 * text.length > SHARED_BYTES_MAX) return encoder.encode(text);
    const room = this.take(3 * text.length);
    const { written } = encoder.encodeInto(text, room);
    const from = this.#at - room.length;
    this.#at = from + written;
    return new Uint8Array(this.#slab, from, written);
  }

  /** Allocates `length` zeroed bytes for the caller's exclusive use. */
  take(length: number): Uint8Array {
    if (length > SHARED_BYTES_MAX) return new Uint8Array(length);
    if (this.#at + length > this.#slab.byteLength) {
      const wanted = Math.max(SLAB_BYTES_MIN, SLAB_STRINGS * length);
      this.#slab = new ArrayBuffer(Math.min(wanted, SLAB_BYTES_MAX));
      this.#at = 0;
    }
    const from = this.#at;
    this.#at += length;
    return new Uint8Array(this.#slab, from, length);
  }
}
