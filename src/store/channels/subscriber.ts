/** One subscription's state, and the messages and gaps that its consumer has not reached yet. */
import { CancelController } from '../../base/cancel-signal.ts';
import { type Entry, queueBytesMax, sizeOf } from '../../kv/channels/protocol.ts';
import type { Lane } from '../../ports/scheduler.ts';
import { aborted } from '../backends/calls/deadline.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { deliveryUs } from '../runtime/delivery-budget.ts';

export class Subscriber {
  readonly channel: string;
  readonly ready: Promise<void>;
  /** Fires with an error if the subscription has failed. */
  readonly ended = new CancelController();
  readonly #onGap: () => void;
  #state: 'starting' | 'live' | 'interrupted' = 'starting';
  #settle!: { resolve(): void; reject(error: unknown): void };
  /** A queue of two stacks: `#older` is reversed. */
  #newer: (Entry | 'gap')[] = [];
  #older: (Entry | 'gap')[] = [];
  #bytes = 0;
  #wake: (() => void) | undefined;

  constructor(channel: string, onGap: () => void) {
    this.channel = channel;
    this.#onGap = onGap;
    this.ready = new Promise((resolve, reject) => {
      this.#settle = { resolve, reject };
    });
    // Most callers only iterate.
    this.ready.catch(() => {});
  }

  /** The hub sends it every message from here on. */
  start(): void {
    const hasMissed = this.#state === 'interrupted';
    this.#state = 'live';
    this.#settle.resolve();
    if (hasMissed) this.pushGap();
  }

  interrupt(): void {
    this.#state = 'interrupted';
  }

  /** Tells a caller that waits for the start why there is none yet. */
  delay(error: unknown): void {
    this.#settle.reject(error);
    this.interrupt();
  }

  /** @returns how many messages were dropped. A full queue is emptied, because new messages matter most. */
  push(entry: Entry): number {
    if (this.#state !== 'live') return 0;
    let dropped = 0;
    if (this.#bytes + sizeOf(entry) > queueBytesMax) {
      dropped = [...this.#older, ...this.#newer].filter((each) => each !== 'gap').length;
      this.#clear();
      this.#onGap();
    }
    this.#newer.push(entry);
    this.#bytes += sizeOf(entry);
    this.#notify();
    return dropped;
  }

  pushGap(): void {
    if (this.#state !== 'live') return;
    if (this.#older.length + this.#newer.length === 0) this.#onGap();
    else if (this.#newer.at(-1) !== 'gap') this.#newer.push('gap');
  }

  /** Yields its messages, within the lane's share of each turn. Throws if the subscription fails. */
  async *messages<Value>(
    lane: Lane,
    decode: (body: Uint8Array) => Value | Promise<Value>,
  ): AsyncGenerator<{ value: Value }, void> {
    try {
      while (!this.ended.aborted) {
        const body = this.#take();
        if (body === undefined) {
          await this.#changed();
          continue;
        }
        const turn = lane.take(deliveryUs(body.length));
        if (turn !== undefined) await turn;
        if (!this.ended.aborted) yield { value: await decode(body) };
      }
      if (this.ended.reason !== undefined) throw this.ended.reason;
    } finally {
      this.stop(undefined);
    }
  }

  /** The next message, if there is one. Reports the gaps before it. */
  #take(): Uint8Array | undefined {
    for (;;) {
      if (this.#older.length === 0) [this.#older, this.#newer] = [this.#newer.reverse(), []];
      const next = this.#older.pop();
      if (next === undefined) return undefined;
      if (next !== 'gap') {
        this.#bytes -= sizeOf(next);
        return next.body;
      }
      this.#onGap();
    }
  }

  #changed(): Promise<void> {
    return new Promise((resolve) => {
      if (this.ended.aborted) resolve();
      else this.#wake = resolve;
    });
  }

  stop(reason: unknown): void {
    if (this.#state !== 'live')
      this.#settle.reject(hasCode(reason, 'closing') ? reason : aborted(reason));
    this.end(undefined);
  }

  end(error: unknown): void {
    this.#settle.reject(error);
    this.#clear();
    this.ended.fire(error);
    this.#notify();
  }

  #notify(): void {
    this.#wake?.();
    this.#wake = undefined;
  }

  #clear(): void {
    this.#older = [];
    this.#newer = [];
    this.#bytes = 0;
  }
}
