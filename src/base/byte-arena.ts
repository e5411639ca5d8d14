/**
 * Memory for bulk work that is reused from batch to batch. V8 runs a full collection of the host's
 * heap for every few megabytes of new buffers, however soon they are dropped.
 */

/** Holds one batch of a restore: a megabyte, and the chunk that went beyond it. */
export const arenaBytes = 1.5 * 2 ** 20;

export class ByteArena {
  #buffer: ArrayBuffer | undefined;
  #used = 0;

  /** Returns `length` bytes with arbitrary content, or undefined if they do not fit. */
  take(length: number): Uint8Array | undefined {
    if (this.#used + length > arenaBytes) return undefined;
    this.#buffer ??= new ArrayBuffer(arenaBytes);
    this.#used += length;
    return new Uint8Array(this.#buffer, this.#used - length, length);
  }

  /** Nothing may refer to the bytes taken so far. */
  reset(): void {
    this.#used = 0;
  }
}
