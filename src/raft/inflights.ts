/**
 * The window of in-flight appends to one member: a ring of (last index, bytes), limited by message
 * count and size. Acknowledgements free its slots.
 *
 * Invariant: `messages ≤ messagesMax`; `bytes` is the sum over the ring. One message may overshoot
 * the byte limit, so that a message of any size can be sent.
 */
import { assert } from '../base/assert.ts';

export class Inflights {
  readonly messagesMax: number;
  readonly bytesMax: number;
  #lastIndexes: number[] = [];
  #sizes: number[] = [];
  #start = 0;
  #messages = 0;
  #bytes = 0;

  constructor(messagesMax: number, bytesMax: number) {
    this.messagesMax = messagesMax;
    this.bytesMax = bytesMax;
  }

  get messages(): number {
    return this.#messages;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get full(): boolean {
    return this.#messages === this.messagesMax || this.#bytes >= this.bytesMax;
  }

  /** Records a sent append that ends at `lastIndex` and has `bytes` of payload. */
  add(lastIndex: number, bytes: number): void {
    assert(!this.full, 'an append was sent while the in-flight window was full');
    if (this.#messages === this.#lastIndexes.length) this.#grow();
    const slot = (this.#start + this.#messages) % this.#lastIndexes.length;
    this.#lastIndexes[slot] = lastIndex;
    this.#sizes[slot] = bytes;
    this.#messages++;
    this.#bytes += bytes;
  }

  /** Frees the slots of appends acknowledged up to `index`. */
  release(index: number): void {
    while (this.#messages > 0 && this.#lastIndexes[this.#start]! <= index) {
      this.#bytes -= this.#sizes[this.#start]!;
      this.#start = (this.#start + 1) % this.#lastIndexes.length;
      this.#messages--;
    }
  }

  reset(): void {
    this.#start = 0;
    this.#messages = 0;
    this.#bytes = 0;
  }

  /** Grows the ring on demand, because most members never fall far behind. */
  #grow(): void {
    const capacity = Math.min(this.messagesMax, Math.max(8, this.#lastIndexes.length * 2));
    const lastIndexes = new Array<number>(capacity).fill(0);
    const sizes = new Array<number>(capacity).fill(0);
    for (let i = 0; i < this.#messages; i++) {
      const slot = (this.#start + i) % this.#lastIndexes.length;
      lastIndexes[i] = this.#lastIndexes[slot]!;
      sizes[i] = this.#sizes[slot]!;
    }
    this.#lastIndexes = lastIndexes;
    this.#sizes = sizes;
    this.#start = 0;
  }
}
