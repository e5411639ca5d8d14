/**
 * A compact binary encoding: varints (seven bits per byte, least significant first, with a
 * continuation bit) and length-prefixed byte strings. The reader never reads past its input or
 * allocates memory based on an untrusted length.
 */
import { ByteSlab } from './byte-slab.ts';
import { QuorateError } from './errors.ts';

const slab = new ByteSlab();
const textEncoder = new TextEncoder();
const textDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * V8 stores arrays this small on its heap. A view moves them off it, which costs more than a copy.
 */
const inHeapBytesMax = 64;

/** The bytes that {@link ByteWriter.number} takes for `value` in 0 … 2^53 − 1. */
export function numberBytes(value: number): number {
  let bytes = 1;
  for (let rest = value; rest >= 128; rest = Math.floor(rest / 128)) bytes++;
  return bytes;
}

/** The bytes that {@link ByteWriter.int64} takes. A negative value takes ten. */
export function int64Bytes(value: bigint): number {
  let bytes = 1;
  for (let rest = BigInt.asUintN(64, value); rest >= 128n; rest >>= 7n) bytes++;
  return bytes;
}

/** Writes `value` like {@link ByteWriter.number} where there is room for it, and returns its end. */
export function writeNumber(bytes: Uint8Array, at: number, value: number): number {
  let rest = value;
  while (rest >= 128) {
    // `rest` may exceed 32 bits, so bitwise operators cannot be used.
    bytes[at++] = (rest % 128) | 128;
    rest = rest < 2 ** 31 ? rest >>> 7 : Math.floor(rest / 128);
  }
  bytes[at] = rest;
  return at + 1;
}

/** Writes into one buffer that grows by doubling. */
export class ByteWriter {
  #buffer: Uint8Array;
  #length = 0;

  constructor(capacity: number | Uint8Array = 256) {
    this.#buffer = typeof capacity === 'number' ? new Uint8Array(capacity) : capacity;
  }

  /**
   * A writer that saves allocating a buffer. Use it only for bytes that are soon copied and dropped,
   * because they keep a shared slab alive.
   */
  static pooled(capacity: number): ByteWriter {
    return new ByteWriter(capacity <= inHeapBytesMax ? capacity : slab.take(capacity));
  }

  /** The size of the buffer. */
  get capacity(): number {
    return this.#buffer.length;
  }

  /** How many bytes were written. */
  get length(): number {
    return this.#length;
  }

  byte(value: number): this {
    this.#reserve(1);
    this.#buffer[this.#length++] = value;
    return this;
  }

  /** A boolean, encoded as one byte: 0 or 1. */
  flag(value: boolean): this {
    return this.byte(value ? 1 : 0);
  }

  /** An integer in 0 … 2^53 − 1. */
  number(value: number): this {
    this.#reserve(value < 128 ? 1 : 8);
    this.#length = writeNumber(this.#buffer, this.#length, value);
    return this;
  }

  /** A signed 64-bit integer, as in protobuf. */
  int64(value: bigint): this {
    let rest = BigInt.asUintN(64, value);
    for (; rest >= 128n; rest >>= 7n) this.byte(Number(rest & 127n) | 128);
    return this.byte(Number(rest));
  }

  /** A length-prefixed byte string. */
  bytes(value: Uint8Array): this {
    return this.number(value.length).raw(value);
  }

  /** A length-prefixed UTF-8 string. */
  text(value: string): this {
    return this.bytes(textEncoder.encode(value));
  }

  /** A 64-bit float, big-endian. */
  float(value: number): this {
    this.#reserve(8);
    new DataView(this.#buffer.buffer, this.#buffer.byteOffset).setFloat64(this.#length, value);
    this.#length += 8;
    return this;
  }

  /** Raw bytes, without a length prefix. */
  raw(value: Uint8Array): this {
    this.#reserve(value.length);
    this.#buffer.set(value, this.#length);
    this.#length += value.length;
    return this;
  }

  /** Resets the writer and reuses its buffer, which invalidates the result of {@link finish}. */
  clear(): this {
    this.#length = 0;
    return this;
  }

  /** Returns the written bytes. Do not write afterwards: they may share the writer's buffer. */
  finish(): Uint8Array {
    if (this.#buffer.length <= inHeapBytesMax) return this.#buffer.slice(0, this.#length);
    return this.#buffer.subarray(0, this.#length);
  }

  #reserve(bytes: number): void {
    const needed = this.#length + bytes;
    if (needed <= this.#buffer.length) return;
    const larger = new Uint8Array(Math.max(needed, this.#buffer.length * 2));
    larger.set(this.#buffer.subarray(0, this.#length));
    this.#buffer = larger;
  }
}

/** Decodes the output of a {@link ByteWriter}. Invalid input throws `malformed-message`. */
export class ByteReader {
  readonly #buffer: Uint8Array;
  #offset = 0;

  constructor(buffer: Uint8Array) {
    this.#buffer = buffer;
  }

  /** How many bytes were read. */
  get offset(): number {
    return this.#offset;
  }

  get remaining(): number {
    return this.#buffer.length - this.#offset;
  }

  byte(): number {
    const value = this.#buffer[this.#offset];
    if (value === undefined) throw this.#fault('unexpected end of data');
    this.#offset++;
    return value;
  }

  /** A boolean, encoded as one byte: 0 or 1. */
  flag(): boolean {
    const value = this.byte();
    if (value > 1) throw this.#fault(`invalid boolean byte ${value}`);
    return value === 1;
  }

  /** An integer in 0 … 2^53 − 1, which must use its shortest encoding. */
  number(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 128) {
      const byte = this.byte();
      // The eighth byte has weight 2^49. A value above 15 in it, or a ninth byte, would reach 2^53.
      if (scale > 2 ** 49 || (scale === 2 ** 49 && byte > 15))
        throw this.#fault('an encoded integer is too large');
      if (byte < 128) {
        if (byte === 0 && scale > 1) throw this.#fault('an integer has an overlong encoding');
        return value + byte * scale;
      }
      value += (byte - 128) * scale;
    }
  }

  /** A length-prefixed byte string, as a view rather than a copy. */
  bytes(): Uint8Array {
    return this.raw(this.number());
  }

  text(): string {
    const bytes = this.bytes();
    try {
      return textDecoder.decode(bytes);
    } catch (error) {
      // Rethrow a failed allocation, which does not mean that the input is malformed.
      if ((error as Error).name !== 'TypeError') throw error;
      throw this.#fault('a string is not valid UTF-8');
    }
  }

  /** A 64-bit float, big-endian. */
  float(): number {
    const { buffer, byteOffset } = this.raw(8);
    return new DataView(buffer, byteOffset).getFloat64(0);
  }

  /** The next `length` bytes: a view, not a copy. */
  raw(length: number): Uint8Array {
    if (length > this.remaining) throw this.#fault('a length prefix exceeds the remaining data');
    const from = this.#offset;
    this.#offset += length;
    return this.#buffer.subarray(from, this.#offset);
  }

  /** Skips `length` bytes. */
  skip(length: number): void {
    if (length > this.remaining) throw this.#fault('a length prefix exceeds the remaining data');
    this.#offset += length;
  }

  /** Reads an item count, and checks that the remaining input has `bytesEach` bytes per item. */
  count(bytesEach: number): number {
    const count = this.number();
    if (count * bytesEach > this.remaining)
      throw this.#fault('an element count exceeds the remaining data');
    return count;
  }

  /** Reads a count-prefixed list whose items take at least `bytesEach` bytes each. */
  list<Item>(bytesEach: number, read: () => Item): Item[] {
    const items: Item[] = [];
    for (let left = this.count(bytesEach); left > 0; left--) items.push(read());
    return items;
  }

  /** Throws if unread bytes remain. */
  end(): void {
    if (this.remaining > 0) throw this.#fault(`${this.remaining} unexpected trailing bytes`);
  }

  #fault(what: string): QuorateError {
    return new QuorateError('malformed-message', `${what}, at byte ${this.#offset}`, {
      details: { offset: this.#offset },
    });
  }
}
