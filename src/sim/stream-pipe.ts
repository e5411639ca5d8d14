/**
 * One direction of a simulated stream. Chunks arrive in order, delayed by loss, cuts, clogs or a
 * machine that is down. Like TCP, it retransmits with backoff and eventually times out.
 */
import type { EventTicket } from './event-heap.ts';
import { type Host, retransmitMs, type SimNetwork, streamTimeoutMs } from './network.ts';

/** Bytes, or `null` for the end of the stream. */
export type StreamChunk = Uint8Array | null;

/** The maximum number of chunks in flight. A stream's window keeps it far below this. */
const chunksMax = 100_000;

interface InFlightChunk {
  readonly chunk: StreamChunk;
  readonly arrivesMs: number;
}

export class StreamPipe {
  readonly #network: SimNetwork;
  readonly #from: Host;
  readonly #to: Host;
  readonly #deliver: (chunk: StreamChunk) => void;
  readonly #onTimeout: () => void;
  #chunks: InFlightChunk[] = [];
  #lastArrivalMs = 0;
  #stalledSinceMs: number | null = null;
  #retryMs = retransmitMs[0];
  #ticket: EventTicket | null = null;
  #closed = false;

  constructor(
    network: SimNetwork,
    ends: { from: Host; to: Host },
    deliver: (chunk: StreamChunk) => void,
    onTimeout: () => void,
  ) {
    this.#network = network;
    this.#from = ends.from;
    this.#to = ends.to;
    this.#deliver = deliver;
    this.#onTimeout = onTimeout;
  }

  send(chunk: StreamChunk): void {
    if (this.#closed || this.#chunks.length >= chunksMax) return;
    const { scheduler } = this.#network;
    const faults = this.#network.faultsBetween(this.#from, this.#to);
    let delayMs = this.#network.delayMs(faults);
    if (this.#network.happens(faults.lossChance)) delayMs += retransmitMs[0];
    const arrivesMs = Math.max(this.#lastArrivalMs, scheduler.nowMs + delayMs);
    this.#lastArrivalMs = arrivesMs;
    this.#chunks.push({ chunk, arrivesMs });
    if (this.#chunks.length === 1) this.#scheduleArrival(arrivesMs - scheduler.nowMs);
  }

  /** Drops the chunks in flight. */
  close(): void {
    this.#closed = true;
    this.#chunks = [];
    if (this.#ticket !== null) this.#network.scheduler.cancel(this.#ticket);
  }

  #scheduleArrival(delayMs: number): void {
    this.#ticket = this.#network.scheduler.plan(delayMs, null, 'stream', this.#arrive);
  }

  readonly #arrive = (): void => {
    this.#ticket = null;
    const { nowMs } = this.#network.scheduler;
    if (this.#to.process === null || !this.#network.reaches(this.#from.name, this.#to.name)) {
      this.#stalledSinceMs ??= nowMs;
      if (nowMs - this.#stalledSinceMs >= streamTimeoutMs) {
        this.close();
        this.#onTimeout();
        return;
      }
      this.#scheduleArrival(this.#retryMs);
      this.#retryMs = Math.min(retransmitMs[1], this.#retryMs * 2);
      return;
    }
    this.#stalledSinceMs = null;
    this.#retryMs = retransmitMs[0];
    const { chunk } = this.#chunks.shift()!;
    const next = this.#chunks[0];
    if (next !== undefined) this.#scheduleArrival(Math.max(0, next.arrivesMs - nowMs));
    this.#deliver(chunk);
  };
}
