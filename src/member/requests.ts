/** Promises for requests that are waiting for the engine's response. */
import type { CancelSignal } from '../base/cancel-signal.ts';
import { aborted } from '../base/cancel-signal.ts';
import { ChurnMap } from '../base/churn-map.ts';
import type { QuorateError } from '../base/errors.ts';
import type { NamesOf } from '../base/known-options.ts';
import type { Outcome } from '../engine/group/machine.ts';
import type { Clock } from '../ports/clock.ts';
import type { RequestInfo, RequestWatch } from './request-watch.ts';

/** Options of every request. */
export interface RequestOptions {
  /** Rejects with code `timeout` after this time. Default: `requestTimeoutMs`. */
  readonly timeoutMs?: number;
  /** Rejects with code `aborted`. A request in flight may still take effect. Default: none. */
  readonly signal?: CancelSignal;
}

export const requestOptionNames: NamesOf<RequestOptions> = {
  timeoutMs: 'number',
  signal: 'signal',
};

/** The request options among a call's options, for passing on to a call that takes no others. */
export function requestOptionsOf({ timeoutMs, signal }: RequestOptions): RequestOptions {
  return { timeoutMs, signal } as RequestOptions;
}

interface Waiting {
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: Error) => void;
  readonly signal: CancelSignal | undefined;
  readonly onAbort: (() => void) | undefined;
  readonly facts: RequestInfo | undefined;
}

export class Requests {
  readonly watch: RequestWatch;
  #next = 1;
  /** The id (ticket) of the request that is being submitted to the engine right now, or 0. */
  #beginning = 0;
  readonly #waiting = new ChurnMap<number, Waiting>();
  readonly #endOfTurn: Clock['endOfTurn'];

  constructor(watch: RequestWatch, { endOfTurn }: Pick<Clock, 'endOfTurn'>) {
    this.watch = watch;
    this.#endOfTurn = endOfTurn;
  }

  /** The number of pending requests. */
  get size(): number {
    return this.#waiting.size;
  }

  /**
   * @param begin submits the request to the engine; `cancel` withdraws it
   * @param info set for a group's request, so that it is counted and timed
   */
  ask<Value>(
    options: RequestOptions,
    begin: (ticket: number) => void,
    cancel: (ticket: number) => void,
    info?: RequestInfo,
  ): Promise<Value> {
    const signal = options.signal ?? undefined;
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) {
        reject(aborted(signal, false));
        return;
      }
      const ticket = this.#next++;
      let onAbort: (() => void) | undefined;
      if (signal !== undefined) {
        onAbort = () => {
          this.#waiting.take(ticket);
          cancel(ticket);
          reject(aborted(signal, true));
        };
        signal.addEventListener('abort', onAbort, { once: true });
      }
      this.#waiting.set(ticket, {
        resolve: resolve as Waiting['resolve'],
        reject,
        signal,
        onAbort,
        facts: info,
      });
      this.#beginning = ticket;
      try {
        begin(ticket);
      } catch (error) {
        // The engine never received the request, so it will not respond, and there is nothing to
        // cancel.
        const waiting = this.#waiting.take(ticket);
        if (waiting !== undefined) this.#end(waiting, ticket, { ok: false, error: error as Error });
      }
      this.#beginning = 0;
    });
  }

  settle(ticket: number, outcome: Outcome): void {
    const waiting = this.#waiting.take(ticket);
    if (waiting === undefined) return;
    if (waiting.facts !== undefined) this.watch.ended(waiting.facts, outcome);
    this.#end(waiting, ticket, outcome);
  }

  #end(waiting: Waiting, ticket: number, outcome: Outcome): void {
    if (ticket !== this.#beginning || outcome.ok) return end(waiting, outcome);
    // Nothing is in flight that an abort could cancel.
    forget(waiting);
    // Reject in a later turn, so that a tight retry loop cannot starve the event loop.
    this.#endOfTurn(() => waiting.reject(outcome.error));
  }

  /** Rejects all pending requests. */
  failAll(error: QuorateError): void {
    for (const waiting of this.#waiting.values()) end(waiting, { ok: false, error });
    this.#waiting.clear();
  }
}

function end(waiting: Waiting, outcome: Outcome): void {
  forget(waiting);
  if (outcome.ok) waiting.resolve(outcome.value);
  else waiting.reject(outcome.error);
}

/** Stops listening to the caller's abort signal. */
function forget({ signal, onAbort }: Waiting): void {
  if (onAbort !== undefined) signal?.removeEventListener('abort', onAbort);
}
