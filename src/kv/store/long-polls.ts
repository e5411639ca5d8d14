/** Queries that wait on the leader until they have a result. Waiting writes nothing to the log. */
import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import type { Clock } from '../../ports/clock.ts';

export interface Poll {
  readonly channel: string;
  readonly wakesOne: boolean;
  readonly waitMs: number;
  readonly signal: CancelSignal | undefined;
  /** Returns the response, or undefined to keep waiting. */
  check(): Uint8Array | undefined;
}

interface Waiter {
  readonly poll: Poll;
  /** Returns whether the poll has ended. */
  retry(): boolean;
  end(): void;
}

/** If a woken worker does not claim its item within this time, the next one is woken. */
const handOverMs = 50;

export class LongPolls {
  readonly #clock: Clock;
  readonly #channels = new Map<string, Set<Waiter>>();
  readonly #handingOver = new Set<string>();
  #notified = new Set<string>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves to undefined if the poll ends without a result. */
  wait(poll: Poll): Promise<Uint8Array | undefined> {
    return new Promise((resolve, reject) => {
      const first = poll.check();
      if (first !== undefined || poll.signal?.aborted) return resolve(first);
      const waiters = this.#channels.get(poll.channel) ?? new Set();
      const end = (): void => {
        cancel();
        unlisten();
        waiters.delete(waiter);
        if (waiters.size === 0) this.#channels.delete(poll.channel);
        resolve(undefined);
      };
      const retry = (): boolean => {
        try {
          const response = poll.check();
          if (response === undefined) return false;
          resolve(response);
        } catch (error) {
          reject(error);
        }
        end();
        return true;
      };
      const waiter = { poll, retry, end };
      const cancel = this.#clock.after(poll.waitMs, end);
      const unlisten = whenFired([poll.signal], end);
      this.#channels.set(poll.channel, waiters.add(waiter));
    });
  }

  /** Checks the channel's polls once the entries of this turn are applied. */
  notify(channel: string): void {
    if (!this.#channels.has(channel)) return;
    if (this.#notified.size === 0) void Promise.resolve().then(() => this.#wake());
    this.#notified.add(channel);
  }

  endAll(): void {
    for (const waiters of this.#channels.values()) for (const waiter of waiters) waiter.end();
  }

  #wake(): void {
    const notified = this.#notified;
    this.#notified = new Set();
    for (const channel of notified) {
      for (const waiter of this.#channels.get(channel) ?? []) {
        const hasEnded = waiter.retry();
        if (!waiter.poll.wakesOne) continue;
        if (hasEnded) this.#handOver(channel);
        break;
      }
    }
  }

  #handOver(channel: string): void {
    if (this.#handingOver.has(channel) || !this.#channels.has(channel)) return;
    this.#handingOver.add(channel);
    this.#clock.after(handOverMs, () => {
      this.#handingOver.delete(channel);
      this.notify(channel);
    });
  }
}
