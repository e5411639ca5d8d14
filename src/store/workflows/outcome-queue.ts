/**
 * The only way in which a recorded outcome reaches the handler: in recorded order, one per event-loop
 * turn, and only once all earlier ones are known. A first run therefore sees what its replays will see.
 */

import { MinHeap } from '../../base/min-heap.ts';
import type { Clock } from '../../ports/clock.ts';

interface Source<Value> {
  /** All outcomes up to this `order` have been added, if a call waits for them. */
  frontier(): number;
  /** Moves the frontier to the latest outcome, or stops the queue. It never rejects. */
  catchUp(): Promise<void>;
  deliver(value: Value): void;
}

export class OutcomeQueue<Value> {
  readonly #clock: Clock;
  readonly #source: Source<Value>;
  readonly #outcomes = new MinHeap<Value>();
  /** They have no `order`, and go before any outcome, so a replay takes them at the same point. */
  readonly #turns: { isReady: boolean; readonly take: () => void }[] = [];
  #state: 'idle' | 'scheduled' | 'reading' | 'stopped' = 'idle';

  constructor(clock: Clock, source: Source<Value>) {
    this.#clock = clock;
    this.#source = source;
  }

  get isStopped(): boolean {
    return this.#state === 'stopped';
  }

  get hasTurns(): boolean {
    return this.#turns.length > 0;
  }

  /** Whether an outcome with this `order` would be the next. */
  isNext(order: number): boolean {
    const isEmpty = this.#outcomes.first === undefined && !this.hasTurns;
    return this.#state === 'idle' && isEmpty && order <= this.#source.frontier();
  }

  add(order: number, value: Value): void {
    this.#outcomes.add(order, value);
    this.#schedule();
  }

  /** Reserves a turn. Nothing after it is delivered until the returned function has been called. */
  reserve(take: () => void): () => void {
    const turn = { isReady: false, take };
    if (!this.isStopped) this.#turns.push(turn);
    return () => {
      turn.isReady = true;
      this.#schedule();
    };
  }

  /** Delivers nothing any more. */
  stop(): void {
    this.#state = 'stopped';
    this.#turns.length = 0;
  }

  #schedule(): void {
    const isDue = this.#turns[0]?.isReady ?? this.#outcomes.first !== undefined;
    if (this.#state !== 'idle' || !isDue) return;
    this.#state = 'scheduled';
    this.#clock.endOfTurn(() => this.#next());
  }

  #next(): void {
    if (this.isStopped) return;
    const [turn] = this.#turns;
    if (turn === undefined && this.#outcomes.first!.rank > this.#source.frontier()) {
      this.#state = 'reading';
      void this.#source.catchUp().then(() => this.#continue());
      return;
    }
    if (turn === undefined) this.#source.deliver(this.#outcomes.take()!);
    else if (turn.isReady) this.#turns.shift()!.take();
    this.#continue();
  }

  #continue(): void {
    if (this.isStopped) return;
    this.#state = 'idle';
    this.#schedule();
  }
}
