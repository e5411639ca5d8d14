/**
 * Large buffers that go back to the system as soon as they are done. An ordinary one waits for a full
 * garbage collection, and glibc then keeps its memory.
 *
 * Keep them out of hot code: V8 compiles a function that has read a resizable buffer less well from then on.
 */

/**
 * Uses a freed buffer again, because V8 counts each new one towards its next full collection, even
 * once it is empty. The pool holds as many as were in use at once, and those take no memory.
 */
export class FreeablePool {
  readonly #bytesMax: number;
  readonly #freed: ArrayBuffer[] = [];

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Beyond the pool's maximum, the bytes are ordinary ones. */
  take(length: number): Uint8Array {
    if (length > this.#bytesMax) return new Uint8Array(length);
    const buffer = this.#freed.pop() ?? new ArrayBuffer(length, { maxByteLength: this.#bytesMax });
    buffer.resize(length);
    return new Uint8Array(buffer, 0, length);
  }

  /** No view of the buffer may be read afterwards, because it will show other bytes. */
  free({ buffer }: Uint8Array): void {
    const isFreeable = buffer instanceof ArrayBuffer && buffer.resizable;
    if (!isFreeable) return;
    buffer.resize(0);
    this.#freed.push(buffer);
  }
}
