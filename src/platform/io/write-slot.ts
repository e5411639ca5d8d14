/**
 * Passes writes to an I/O thread through shared memory, because two messages cost as much as the write.
 * After a write, the thread blocks on the slot, until any other call sends it back to its event loop.
 * The thread's side is `ioLoop` in io-program.ts.
 */
import type { IoReply, SlotMemory } from './io-program.ts';

export class WriteSlot {
  readonly memory: SlotMemory = {
    order: new Int32Array(new SharedArrayBuffer(4)),
    written: new Int32Array(new SharedArrayBuffer(4)),
    numbers: new Float64Array(new SharedArrayBuffer(3 * 8)),
    orders: { none: 0, write: 1, leave: 2 },
  };
  /** Whether the thread blocks on the slot, or will once its call has ended. */
  isWatched = false;
  readonly #scratch: Uint8Array;

  constructor(scratch: Uint8Array) {
    this.#scratch = scratch;
  }

  /** Writes the scratch memory. The slot must be watched. */
  write(args: readonly unknown[], replied: (reply: IoReply) => void): void {
    const { written, numbers, orders } = this.memory;
    const [descriptor, length, position] = args as [number, number, number | null];
    numbers[0] = descriptor;
    numbers[1] = length;
    numbers[2] = position ?? -1;
    // The word never changes, so this always waits, and does so before the thread can notify it.
    const notified = Atomics.waitAsync(written, 0, 0).value as Promise<unknown>;
    void notified.then(() => replied(this.#reply()));
    this.#order(orders.write);
  }

  /** Call it after posting a request, which the thread would otherwise not see. */
  posted(name: string): void {
    if (this.isWatched) this.#order(this.memory.orders.leave);
    this.isWatched = name === 'write';
  }

  #order(order: number): void {
    Atomics.store(this.memory.order, 0, order);
    Atomics.notify(this.memory.order, 0);
  }

  #reply(): IoReply {
    const result = this.memory.numbers[0]!;
    if (result >= 0) return [null, result];
    return [JSON.parse(Buffer.from(this.#scratch.subarray(0, -result)).toString())];
  }
}
