/**
 * Chooses the size of the parts of a split batch. About one part applies per turn of the event loop, so
 * in a host with long turns, small parts would make the last calls of a burst time out.
 */
import type { Clock } from '../../ports/clock.ts';
import { batchCallsMax } from '../../primitives/native/protocol.ts';
import type { CallQueue } from './call-queue.ts';

/** How long parts are sent before their rate is trusted. */
const sampleMs = 500;
const lateWorkMax = 8 * batchCallsMax;

interface Part {
  readonly calls: readonly { readonly bytes: number }[];
}

export class PartSize {
  readonly #clock: Clock;
  readonly #queue: CallQueue;
  /** Since when every batch has left calls in the queue, and the size of those answered since. */
  #startMs: number | undefined;
  #answeredBytes = 0;

  constructor(clock: Clock, queue: CallQueue) {
    this.#clock = clock;
    this.#queue = queue;
  }

  /** Larger only if, at the rate so far, the backlog needs over half of the time that it has left. */
  workMax(inFlight: readonly Part[]): number {
    const { first, bytes } = this.#queue;
    if (this.#answeredBytes === 0 || first === undefined) return batchCallsMax;
    const nowMs = this.#clock.monotonicMs();
    const elapsedMs = nowMs - this.#startMs!;
    const backlogBytes = inFlight.reduce((sum, part) => sum + bytesOf(part), bytes);
    const neededMs = (elapsedMs * backlogBytes) / this.#answeredBytes;
    const isLate = elapsedMs >= sampleMs && 2 * neededMs > first.deadlineMs - nowMs;
    return isLate ? lateWorkMax : batchCallsMax;
  }

  /** Call it after calls have left the queue. */
  queueShrank(): void {
    if (this.#queue.first !== undefined) this.#startMs ??= this.#clock.monotonicMs();
    else {
      this.#startMs = undefined;
      this.#answeredBytes = 0;
    }
  }

  answered(part: Part): void {
    if (this.#startMs !== undefined) this.#answeredBytes += bytesOf(part);
  }
}

function bytesOf({ calls }: Part): number {
  return calls.reduce((sum, { bytes }) => sum + bytes, 0);
}
