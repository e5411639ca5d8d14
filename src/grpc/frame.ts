/**
 * gRPC message framing: a compression flag byte, a four-byte length and the message (grpc/grpc,
 * doc/PROTOCOL-HTTP2.md, "Length-Prefixed-Message").
 *
 * Invariants: lengths are checked against the limit, and memory grows with the bytes received, not
 * those announced. A message within one chunk is not copied.
 */
import { ByteWriter } from '../base/binary.ts';

export const prefixBytes = 5;

/** Prepends the prefix of an uncompressed message. */
export function frame(message: Uint8Array): Uint8Array {
  const framed = new Uint8Array(prefixBytes + message.length);
  const { length } = message;
  framed[1] = length >>> 24;
  framed[2] = length >>> 16;
  framed[3] = length >>> 8;
  framed[4] = length;
  framed.set(message, prefixBytes);
  return framed;
}

/** A view of the message, if the bytes are exactly one uncompressed message within the limit. */
export function wholeMessage(bytes: Uint8Array, bytesMax: number): Uint8Array | undefined {
  if (bytes.length < prefixBytes || bytes[0] !== 0) return undefined;
  const length = bytes[1]! * 2 ** 24 + ((bytes[2]! << 16) | (bytes[3]! << 8) | bytes[4]!);
  if (length > bytesMax || bytes.length !== prefixBytes + length) return undefined;
  return bytes.subarray(prefixBytes);
}

/** Frames a message without copying. Its buffer must have {@link prefixBytes} free before it. */
export function frameInPlace(message: Uint8Array): Uint8Array {
  const { buffer, byteOffset, length } = message;
  const framed = new Uint8Array(buffer, byteOffset - prefixBytes, prefixBytes + length);
  framed[0] = 0;
  framed[1] = length >>> 24;
  framed[2] = length >>> 16;
  framed[3] = length >>> 8;
  framed[4] = length;
  return framed;
}

/** Receives the reader's messages and errors. */
export interface FrameSink {
  message(bytes: Uint8Array, compressed: boolean): void;
  /** A message's declared length exceeds the limit. The reader stops. */
  tooLarge(lengthBytes: number): void;
  /** A message's compression flag is neither 0 nor 1. The reader stops. */
  badFlag(flag: number): void;
}

/** Splits a byte stream into messages. */
export class FrameReader {
  readonly #bytesMax: number;
  readonly #sink: FrameSink;
  /** The partial message, including its prefix. */
  #partial = new ByteWriter(0);
  #over = false;

  constructor(bytesMax: number, sink: FrameSink) {
    this.#bytesMax = bytesMax;
    this.#sink = sink;
  }

  /** The buffered bytes of an incomplete message. */
  get heldBytes(): number {
    return this.#partial.length;
  }

  push(chunk: Uint8Array): void {
    let rest = chunk;
    while (rest.length > 0 && !this.#over) {
      rest = this.#partial.length === 0 ? this.#fromChunk(rest) : this.#fromBuffer(rest);
    }
  }

  /** Ignores further input and releases the buffer. */
  stop(): void {
    this.#over = true;
    this.#partial = new ByteWriter(0);
  }

  /** A message contained in one chunk is delivered as a view, without copying. */
  #fromChunk(chunk: Uint8Array): Uint8Array {
    if (chunk.length < prefixBytes) return this.#hold(chunk);
    const length = this.#lengthOf(chunk);
    if (length === undefined) return chunk.subarray(chunk.length);
    const end = prefixBytes + length;
    if (chunk.length < end) return this.#hold(chunk);
    this.#sink.message(chunk.subarray(prefixBytes, end), chunk[0] === 1);
    return chunk.subarray(end);
  }

  #fromBuffer(chunk: Uint8Array): Uint8Array {
    let rest = chunk;
    if (this.#partial.length < prefixBytes) {
      const missing = Math.min(prefixBytes - this.#partial.length, rest.length);
      this.#hold(rest.subarray(0, missing));
      rest = rest.subarray(missing);
      if (this.#partial.length < prefixBytes) return rest;
    }
    const length = this.#lengthOf(this.#partial.finish());
    if (length === undefined) return rest.subarray(rest.length);
    const missing = Math.min(prefixBytes + length - this.#partial.length, rest.length);
    this.#hold(rest.subarray(0, missing));
    if (this.#partial.length === prefixBytes + length) {
      const framed = this.#partial.finish();
      const message = framed.subarray(prefixBytes);
      const compressed = framed[0] === 1;
      // The delivered message is a view of the buffer, so the buffer must not be reused.
      this.#partial = new ByteWriter(0);
      this.#sink.message(message, compressed);
    }
    return rest.subarray(missing);
  }

  /** Reads the length from a complete prefix. Returns undefined if the prefix is rejected. */
  #lengthOf(bytes: Uint8Array): number | undefined {
    const flag = bytes[0]!;
    const length = bytes[1]! * 2 ** 24 + ((bytes[2]! << 16) | (bytes[3]! << 8) | bytes[4]!);
    if (flag <= 1 && length <= this.#bytesMax) return length;
    this.stop();
    if (flag > 1) this.#sink.badFlag(flag);
    else this.#sink.tooLarge(length);
    return undefined;
  }

  /** Buffers the bytes, and returns the rest of the chunk, which is empty. */
  #hold(bytes: Uint8Array): Uint8Array {
    this.#partial.raw(bytes);
    return bytes.subarray(bytes.length);
  }
}
