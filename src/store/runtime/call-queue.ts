/**
 * Calls that wait to be sent, oldest first. It drops those that time out or are aborted meanwhile:
 * they no longer count towards `pendingBytesMax`, and would fill the heap during an outage.
 */
import type { StoreCall } from './calls.ts';

/** The array is copied to drop the slots of sent calls only once there are this many. */
const compactedMin = 1_024;

export class CallQueue {
  #calls: (StoreCall | undefined)[] = [];
  #taken = 0;
  /** The size of the calls that are referenced, and of those among them that have settled. */
  #bytes = 0;
  #settledBytes = 0;

  /** The size of the calls that it keeps in memory. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The size of the calls that have not settled. */
  get waitingBytes(): number {
    return this.#bytes - this.#settledBytes;
  }

  /** The oldest call that has not settled. */
  get first(): StoreCall | undefined {
    while (this.#calls[this.#taken]?.settled) this.shift();
    return this.#calls[this.#taken];
  }

  /** The calls that have not settled. */
  all(): StoreCall[] {
    return this.#calls.filter((call): call is StoreCall => call?.settled === false);
  }

  push(call: StoreCall): void {
    if (call.settled) return;
    this.#calls.push(call);
    this.#bytes += call.bytes;
    call.onSettled = this.#onSettled;
  }

  /** Removes the call that {@link CallQueue.first} has just returned. */
  shift(): void {
    const call = this.#calls[this.#taken]!;
    this.#calls[this.#taken++] = undefined;
    this.#bytes -= call.bytes;
    if (call.settled) this.#settledBytes -= call.bytes;
    call.onSettled = undefined;
    const left = this.#calls.length - this.#taken;
    if (left > 0 && this.#taken < Math.max(left, compactedMin)) return;
    this.#calls = this.#calls.slice(this.#taken);
    this.#taken = 0;
  }

  takeAll(): StoreCall[] {
    const calls = this.all();
    for (const call of calls) call.onSettled = undefined;
    this.#calls = [];
    this.#taken = 0;
    this.#bytes = 0;
    this.#settledBytes = 0;
    return calls;
  }

  /** Returns calls to the front. */
  putBack(calls: readonly StoreCall[]): void {
    for (const call of calls.concat(this.takeAll())) this.push(call);
  }

  readonly #onSettled = ({ bytes }: StoreCall): void => {
    this.#settledBytes += bytes;
    if (2 * this.#settledBytes >= this.#bytes) this.putBack([]);
  };
}
