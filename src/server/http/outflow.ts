/**
 * Streams a response body with backpressure, a few chunks per event loop turn, so that a long
 * response does not block others.
 */
import type { Clock } from '../../ports/clock.ts';
import type { HttpExchange } from '../../ports/http.ts';

/** Some milliseconds of work. */
const piecesATurn = 16;

export class Outflow {
  readonly #exchange: Pick<HttpExchange, 'write' | 'end'>;
  readonly #clock: Pick<Clock, 'after' | 'endOfTurn'>;
  /** Called when all has left after `write` had said that there was too much. */
  readonly #drained: () => void;
  readonly #parts: Iterator<Uint8Array, void>[] = [];
  #state: 'flowing' | 'full' | 'resting' = 'flowing';
  #piecesThisTurn = 0;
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

  /** Sends what is made of these; false where it is better to wait for `drained`. */
  write(pieces: Iterable<Uint8Array, void>): boolean {
    if (this.#closed || this.#ended) return false;
    this.#parts.push(pieces[Symbol.iterator]());
    this.#flow();
    this.#awaited ||= this.#state !== 'flowing';
    return !this.#awaited;
  }

  /** Ends the answer behind all of that. */
  end(): void {
    this.#ended = true;
    this.#flow();
  }

  /** The client has taken what was written. */
  exchangeDrained(): void {
    if (this.#state !== 'full') return;
    this.#state = 'flowing';
    this.#flow();
  }

  /** Nobody listens any more. */
  close(): void {
    this.#closed = true;
    this.#parts.length = 0;
  }

  #flow(): void {
    if (this.#state !== 'flowing' || this.#closed) return;
    while (this.#parts.length > 0) {
      // Also where the system takes all at once, and nothing has to be waited for.
      if (this.#piecesThisTurn >= piecesATurn) return this.#rest();
      const { done, value } = this.#parts[0]!.next();
      if (done === true) {
        this.#parts.shift();
        continue;
      }
      if (this.#piecesThisTurn++ === 0) this.#clock.endOfTurn(() => this.#newTurn());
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

  /** Others have their turn. */
  #rest(): void {
    this.#state = 'resting';
    this.#clock.after(0, () => {
      this.#state = 'flowing';
      this.#flow();
    });
  }

  #newTurn(): void {
    this.#piecesThisTurn = 0;
  }
}
