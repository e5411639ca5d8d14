/** Queries that wait on the leader until they have a result. Waiting writes nothing to the log. */
import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { withAdditions } from '../../base/prototypes.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import type { WaitSink } from './wait-sessions.ts';

export interface Poll {
  readonly channel: string;
  readonly wakesOne: boolean;
  /** Returns the response, or undefined to keep waiting. */
  check(): Uint8Array | undefined;
}

type Sink = Pick<WaitSink, 'end' | 'fail'>;

interface Waiter {
  readonly poll: Poll;
  readonly sink: Sink;
}

/** If a woken worker does not claim its item within this time, the next one is woken. */
const handOverMs = 50;

export class LongPolls {
  readonly #clock: Clock;
  readonly #channels = new Map<string, Set<Waiter>>();
  readonly #handingOver = new Set<string>();
  /** One function per non-multiplexed poll, which ends that poll. */
  readonly #requests = new Set<() => void>();
  #notified = new Set<string>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#channels.size === 0;
  }

  /** Checks the poll now and after each notification, until it has a result or is cancelled. */
  add(poll: Poll, sink: Sink): Cancel {
    const waiter = { poll, sink };
    if (this.#check(waiter)) return () => {};
    this.#channels.set(poll.channel, (this.#channels.get(poll.channel) ?? new Set()).add(waiter));
    return () => this.#remove(waiter);
  }

  /** Serves a poll that is not multiplexed. Resolves to undefined if it ends without a result. */
  wait(poll: Poll, waitMs: number, signal?: CancelSignal): Promise<Uint8Array | undefined> {
    const cleanUp: Cancel[] = [];
    return new Promise<Uint8Array | undefined>((end, fail) => {
      const stop = (): void => end(undefined);
      this.#requests.add(stop);
      cleanUp.push(
        this.add(poll, { end, fail }),
        this.#clock.after(waitMs, stop),
        whenFired([signal], stop),
        () => this.#requests.delete(stop),
      );
    }).finally(() => {
      for (const clean of cleanUp) clean();
    });
  }

  /** Checks the channel's polls once the entries of this turn are applied. */
  notify(channel: string): void {
    if (!this.#channels.has(channel)) return;
    // A new promise runs the host's async hooks.
    if (this.#notified.size === 0)
      withAdditions(() => void Promise.resolve().then(() => this.wake()));
    this.#notified.add(channel);
  }

  endRequests(): void {
    for (const stop of this.#requests) stop();
  }

  /** Checks the polls of the channels that were notified. */
  wake(): void {
    const notified = this.#notified;
    if (notified.size === 0) return;
    this.#notified = new Set();
    for (const channel of notified) {
      for (const waiter of this.#channels.get(channel) ?? []) {
        const hasEnded = this.#check(waiter);
        if (hasEnded) this.#remove(waiter);
        if (!waiter.poll.wakesOne) continue;
        if (hasEnded) this.#handOver(channel);
        break;
      }
    }
  }

  /** Returns whether the poll has ended. */
  #check({ poll, sink }: Waiter): boolean {
    try {
      const response = poll.check();
      if (response === undefined) return false;
      sink.end(response);
    } catch (error) {
      sink.fail(error);
    }
    return true;
  }

  #remove(waiter: Waiter): void {
    const waiters = this.#channels.get(waiter.poll.channel);
    if (waiters?.delete(waiter) && waiters.size === 0) this.#channels.delete(waiter.poll.channel);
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
