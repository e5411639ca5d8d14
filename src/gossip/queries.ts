/**
 * Handles outgoing queries, whose responses are read with `for await`, and dispatches incoming
 * queries to the application's handlers.
 */
import { QuorateError } from '../base/errors.ts';
import { checkBytes, checkListener } from '../base/known-options.ts';
import type { GossipCommand, GossipEffect } from '../swim/api.ts';
import type { QueryAnswer, QueryHandler, QueryOptions } from './api.ts';
import { readQueryOptions } from './call-options.ts';
import type { ReceivedQuery } from './events.ts';
import type { PendingCommands } from './pending-commands.ts';
import { BoundedQueue } from './queue.ts';

/** How many answers may wait for one reader. */
const answersMax = 10_000;

/** What {@link Queries} need. */
export interface QueriesOptions {
  readonly requests: PendingCommands;
  readonly command: (command: GossipCommand) => void;
  /** A handler threw, or its answer was refused. */
  readonly failed: (name: string, error: unknown) => void;
}

/** Asks and answers. */
export class Queries {
  readonly #options: QueriesOptions;
  /** The readers of answers, by the number of the request. */
  readonly #asked = new Map<number, BoundedQueue<QueryAnswer>>();
  readonly #handlers = new Map<string, QueryHandler>();
  #closed = false;

  constructor(options: QueriesOptions) {
    this.#options = options;
  }

  /** Asks all members. Throws what the core throws for a query that is wrong in itself. */
  ask(
    name: string,
    payload: Uint8Array | string,
    options: QueryOptions,
  ): BoundedQueue<QueryAnswer> {
    const { signal, ...rest } = readQueryOptions(name, options);
    const { requests, command } = this.#options;
    // Unknown while the query is being given: an answer can only come after that.
    let asked: number | undefined;
    const queue = new BoundedQueue<QueryAnswer>({
      itemsMax: answersMax,
      signal,
      onEnd: () => {
        if (asked === undefined) return;
        this.#asked.delete(asked);
        // Whoever stops reading early lets the core forget the query early.
        if (requests.forget(asked) && !this.#closed) {
          command({ type: 'query-cancel', request: asked });
        }
      },
    });
    if (signal?.aborted) return queue;
    requests.open(
      (request) => {
        asked = request;
        this.#asked.set(request, queue);
        return { type: 'query', request, name, payload: bytesOf(payload), ...rest };
      },
      { settle: () => queue.end(), fail: (error) => queue.fail(error) },
    );
    return queue;
  }

  /** Lets `handler` answer queries called `name`. Throws `invalid-config` if another does. */
  answer(name: string, handler: QueryHandler): () => void {
    checkListener(handler);
    if (this.#handlers.has(name)) {
      throw new QuorateError(
        'invalid-config',
        `a handler for queries named "${name}" is already registered`,
      );
    }
    this.#handlers.set(name, handler);
    return () => {
      if (this.#handlers.get(name) === handler) this.#handlers.delete(name);
    };
  }

  /** An answer to a query of ours. */
  answered(effect: Extract<GossipEffect, { type: 'query-ack' | 'query-response' }>): void {
    const { from } = effect;
    this.#asked
      .get(effect.request)
      ?.push(
        effect.type === 'query-ack'
          ? { type: 'ack', from }
          : { type: 'response', from, payload: effect.payload },
      );
  }

  /** A query of some member. */
  received(query: ReceivedQuery): void {
    const handler = this.#handlers.get(query.name);
    if (handler === undefined) return;
    // In a promise's own turn: a handler that throws fails this query and nothing else.
    void Promise.resolve()
      .then(() => handler(query))
      .then((answer) => {
        if (answer === undefined || this.#closed) return;
        this.#options.command({ type: 'respond', query: query.key, payload: bytesOf(answer) });
      })
      .catch((error: unknown) => this.#options.failed(query.name, error));
  }

  /** Ends all readers; no handler is called any more. */
  close(): void {
    this.#closed = true;
    this.#handlers.clear();
    for (const queue of [...this.#asked.values()]) queue.end();
  }
}

/** A text's bytes in UTF-8; bytes as they are. */
export function bytesOf(payload: Uint8Array | string): Uint8Array {
  if (typeof payload === 'string') return new TextEncoder().encode(payload);
  // 0.1 accepted an array of byte values.
  if (Array.isArray(payload) && payload.every(Number.isInteger)) return Uint8Array.from(payload);
  checkBytes('a non-string payload', payload);
  return payload;
}
