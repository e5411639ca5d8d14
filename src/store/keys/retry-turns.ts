/**
 * Lets one store's transactions that conflicted on a key retry one after another. Retrying together,
 * only one of them would commit in each round. Turns only save work: a commit checks its reads anyway.
 */

import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import { after } from '../../ports/sleep.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { perStore } from '../runtime/per-store.ts';

/** A slow callback, or one that awaits a transaction behind it, holds up the next one this long. */
const turnMsMax = 1_000;

export interface Turn {
  /** Resolves when the turn begins, or when the wait is over. */
  readonly ready: Promise<void>;
  /** Whether it is still in line, or running. */
  readonly isOpen: boolean;
  /** Its transaction conflicted although it had the turn, so first runs must queue behind it. */
  isOvertaken: boolean;
  end(): void;
}

interface Ticket extends Turn {
  readonly keys: readonly ByteString[];
  begin(): void;
}

export class RetryTurns {
  readonly #clock: Clock;
  /** A ticket joins all its lines at once, so they agree on the order and cannot deadlock. */
  readonly #lines = new Map<ByteString, Set<Ticket>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether a first run that writes these keys should queue instead of committing. */
  mustQueue(keys: readonly ByteString[]): boolean {
    return this.#lines.size > 0 && keys.some((key) => this.#first(key)?.isOvertaken);
  }

  take(keys: readonly ByteString[], waitMsMax: number): Turn {
    let proceed!: () => void;
    let cancelTimer: Cancel;
    const ticket = {
      keys,
      ready: new Promise<void>((resolve) => {
        proceed = resolve;
      }),
      isOpen: true,
      isOvertaken: false,
      begin: (): void => {
        cancelTimer();
        cancelTimer = this.#clock.after(turnMsMax, ticket.end);
        proceed();
      },
      end: (): void => {
        if (!ticket.isOpen) return;
        ticket.isOpen = false;
        cancelTimer();
        proceed();
        this.#leave(ticket);
      },
    };
    cancelTimer = after(this.#clock, waitMsMax, ticket.end);
    for (const key of keys) this.#lines.set(key, (this.#lines.get(key) ?? new Set()).add(ticket));
    this.#beginIfFirst(ticket);
    return ticket;
  }

  #leave(ticket: Ticket): void {
    const next = new Set<Ticket>();
    for (const key of ticket.keys) {
      const line = this.#lines.get(key)!;
      const wasFirst = this.#first(key) === ticket;
      line.delete(ticket);
      if (line.size === 0) this.#lines.delete(key);
      else if (wasFirst) next.add(this.#first(key)!);
    }
    for (const each of next) this.#beginIfFirst(each);
  }

  #beginIfFirst(ticket: Ticket): void {
    if (ticket.keys.every((key) => this.#first(key) === ticket)) ticket.begin();
  }

  #first(key: ByteString): Ticket | undefined {
    return this.#lines.get(key)?.values().next().value;
  }
}

export const retryTurnsOf = perStore(({ clock }) => new RetryTurns(clock));
