/**
 * Streams a response body with backpressure, a few chunks per event loop turn, so that a long
 * response does not block others.
 */
import type { Clock } from '../../ports/clock.ts';
import type { HttpExchange } from '../../ports/http.ts';

/** How many chunks are written before yielding to the event loop: a few milliseconds of work. */
const chunksPerTurn = 16;

export class Outflow {
  readonly #exchange: Pick<HttpExchange, 'write' | 'end'>;
  readonly #clock: Pick<Clock, 'after' | 'endOfTurn'>;
  /** Called when the queue drains after `write` returned false. */
  readonly #drained: () => void;
  readonly #parts: Iterator<Uint8Array, void>[] = [];
  #state: 'flowing' | 'full' | 'resting' = 'flowing';
  #chunksThisTurn = 0;
  #awaited = false;
  #ended = false;
  #closed = false;

  constructor(
    exchange: Pick<HttpExchange, 'write' | 'end'>,
    clock: Pick<Clock, 'after' | 'endOfTurn'>,
    drained: () => void,
  ) {
    this.#exchange = exchange;
    this.#clock = clock;
    this.#drained = drained;
  }

  /** Queues chunks for sending. Returns false if the caller should wait for `drained`. */
  write(chunks: Iterable<Uint8Array, void>): boolean {
    if (this.#closed || this.#ended) return false;
    this.#parts.push(chunks[Symbol.iterator]());
    this.#flow();
    this.#awaited ||= this.#state !== 'flowing';
    return !this.#awaited;
  }

  /** Ends the response after the queued chunks. */
  end(): void {
    this.#ended = true;
    this.#flow();
  }

  /** Called when the transport's write buffer has drained. */
  exchangeDrained(): void {
    if (this.#state !== 'full') return;
    this.#state = 'flowing';
    this.#flow();
  }

  /** Called when the client is gone. */
  close(): void {
    this.#closed = true;
    this.#parts.length = 0;
  }

  #flow(): void {
    if (this.#state !== 'flowing' || this.#closed) return;
    while (this.#parts.length > 0) {
      // Yield even if the socket accepts everything without backpressure.
      if (this.#chunksThisTurn >= chunksPerTurn) return this.#rest();
      const { done, value } = this.#parts[0]!.next();
      if (done === true) {
        this.#parts.shift();
        continue;
      }
      if (this.#chunksThisTurn++ === 0) this.#clock.endOfTurn(() => this.#newTurn());
      if (!this.#exchange.write(value)) {
        this.#state = 'full';
        return;
      }
    }
    if (this.#ended) {
      this.#closed = true;
      this.#exchange.end();
    } else if (this.#awaited) {
      this.#awaited = false;
      this.#drained();
    }
  }

  /** Yields to the event loop. */
  #rest(): void {
    this.#state = 'resting';
    this.#clock.after(0, () => {
      this.#state = 'flowing';
      this.#flow();
    });
  }

  #newTurn(): void {
    this.#chunksThisTurn = 0;
  }
}
