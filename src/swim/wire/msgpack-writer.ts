/**
 * Writes the msgpack dialect of memberlist and Serf, which comes from an old Go library: structs
 * are maps with sorted field names; strings and byte slices are both "raw" in the forms of 2011
 * (A0–BF, DA, DB), since str8 and bin did not exist; unsigned integers take the shortest form;
 * floats are always eight bytes. It is hand-written because general libraries write the newer
 * forms, which old peers reject.
 */
import { ByteWriter } from '../../base/binary.ts';
import { bytesOfText } from './text.ts';

const nonAscii = /[\u0080-\uffff]/;

/** Encodes a struct field name for the wire. */
export function fieldName(name: string): Uint8Array {
  const writer = new MsgpackWriter(64);
  writer.string(name);
  return writer.finish();
}

/** Builds a message in a reusable buffer. `finish` copies it out and resets the writer. */
export class MsgpackWriter {
  readonly #writer: ByteWriter;

  constructor(capacityBytes = 512) {
    this.#writer = new ByteWriter(capacityBytes);
  }

  /** Returns a copy of the written bytes and resets the writer. */
  finish(): Uint8Array {
    const copy = this.#writer.finish().slice();
    this.#writer.clear();
    return copy;
  }

  byte(value: number): this {
    this.#writer.byte(value);
    return this;
  }

  /** Writes bytes without a header, such as encoded field names or nested messages. */
  plain(bytes: Uint8Array): this {
    this.#writer.raw(bytes);
    return this;
  }

  map(size: number): this {
    return this.#sized(size, 0x80, 0xde);
  }

  array(size: number): this {
    return this.#sized(size, 0x90, 0xdc);
  }

  nil(): this {
    return this.byte(0xc0);
  }

  boolean(value: boolean): this {
    return this.byte(value ? 0xc3 : 0xc2);
  }

  /** Writes an integer in 0 … 2^53 − 1, in the shortest encoding. */
  uint(value: number): this {
    if (value < 0x80) return this.byte(value);
    if (value < 0x100) return this.byte(0xcc).byte(value);
    if (value < 0x1_0000) return this.byte(0xcd).#uint16(value);
    if (value < 0x1_0000_0000) return this.byte(0xce).#uint32(value);
    const high = Math.floor(value / 2 ** 32);
    return this.byte(0xcf).#uint32(high).#uint32(value);
  }

  float(value: number): this {
    this.#writer.byte(0xcb).float(value);
    return this;
  }

  raw(bytes: Uint8Array): this {
    return this.#sized(bytes.length, 0xa0, 0xda, 32).plain(bytes);
  }

  string(text: string): this {
    // Nearly all names are short and ASCII, and a loop copies those faster than the encoder.
    if (text.length > 31 || nonAscii.test(text)) return this.raw(bytesOfText(text));
    this.byte(0xa0 | text.length);
    for (let at = 0; at < text.length; at++) this.byte(text.charCodeAt(at));
    return this;
  }

  /** A size below `fixedLimit` is part of the type byte. The 32-bit type follows the 16-bit one. */
  #sized(size: number, fixed: number, wide: number, fixedLimit = 16): this {
    if (size < fixedLimit) return this.byte(fixed | size);
    return size < 0x1_0000 ? this.byte(wide).#uint16(size) : this.byte(wide + 1).#uint32(size);
  }

  #uint16(value: number): this {
    return this.byte(value >>> 8).byte(value & 0xff);
  }

  #uint32(value: number): this {
    return this.#uint16(value >>> 16).#uint16(value & 0xffff);
  }
}
