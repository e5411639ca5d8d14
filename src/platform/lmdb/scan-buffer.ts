/**
 * Holds the two latest records of a scan, so that reading a whole store allocates almost no buffers.
 * V8 runs a full collection of the host's heap for every few megabytes of new ones.
 */
import { ByteAllocator } from '../../base/byte-slab.ts';

const halfBytesMin = 4 * 2 ** 10;

export class ScanBuffer extends ByteAllocator {
  #buffer = new ArrayBuffer(0);
  #halfBytes = 0;
  /** The half that is being filled, 0 or 1. */
  #half = 0;
  #usedBytes = 0;

  /** Starts a record, which may overwrite all but the previous one. */
  advance(): void {
    this.#half = 1 - this.#half;
    this.#usedBytes = 0;
  }

  /** Unlike a slab's, the bytes are not zeroed. */
  take(length: number): Uint8Array {
    const at = this.#usedBytes;
    this.#usedBytes += length;
    if (this.#usedBytes > this.#halfBytes) {
      // Earlier views keep the old buffer, so nothing needs copying.
      this.#halfBytes = Math.max(halfBytesMin, Math.ceil(1.25 * this.#usedBytes));
      this.#buffer = new ArrayBuffer(2 * this.#halfBytes);
    }
    return new Uint8Array(this.#buffer, this.#half * this.#halfBytes + at, length);
  }
}
