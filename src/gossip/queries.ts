/**
 * Handles outgoing queries, whose responses are read with `for await`, and dispatches incoming
 * queries to the application's handlers.
 */
import { QuorateError } from '../base/errors.ts';
import { checkBytes, checkListener } from '../base/known-options.ts';
import type { GossipCommand, GossipEffect } from '../swim/api.ts';
import { validText } from '../swim/wire/text.ts';
import type { QueryAnswer, QueryHandler, QueryOptions } from './api.ts';
import { readQueryOptions } from './call-options.ts';
import type { ReceivedQuery } from './events.ts';
import type { PendingCommands } from './pending-commands.ts';
import { BoundedQueue } from './queue.ts';

/** The maximum number of unread responses per query. */
const answersMax = 10_000;

/** The dependencies of {@link Queries}. */
export interface QueriesOptions {
  readonly requests: PendingCommands;
  readonly command: (command: GossipCommand) => void;
  /** Called when a handler throws or its response is rejected. */
  readonly failed: (name: string, error: unknown) => void;
}

/** Sends queries and dispatches incoming ones to handlers. */
export class Queries {
  readonly #options: QueriesOptions;
  /** The response queues, by request id. */
  readonly #pending = new Map<number, BoundedQueue<QueryAnswer>>();
  readonly #handlers = new Map<string, QueryHandler>();
  #closed = false;

  constructor(options: QueriesOptions) {
    this.#options = options;
  }

  /** Queries all members. Throws the core's error if the query is invalid. */
  ask(
    name: string,
    payload: Uint8Array | string,
    options: QueryOptions,
  ): BoundedQueue<QueryAnswer> {
    const { signal, ...rest } = readQueryOptions(name, options);
    const { requests, command } = this.#options;
    // The request id. It is undefined while the query is being submitted, before any response.
    let asked: number | undefined;
    const queue = new BoundedQueue<QueryAnswer>({
      itemsMax: answersMax,
      signal,
      onEnd: () => {
        if (asked === undefined) return;
        this.#pending.delete(asked);
        // If the consumer stops early, cancel the query in the core.
        if (requests.forget(asked) && !this.#closed) {
          command({ type: 'query-cancel', request: asked });
        }
      },
    });
    if (signal?.aborted) return queue;
    requests.open(
      (request) => {
        asked = request;
        this.#pending.set(request, queue);
        return {
          type: 'query',
          request,
          name: validText(name),
          payload: bytesOf(payload),
          ...rest,
        };
      },
      { settle: () => queue.end(), fail: (error) => queue.fail(error) },
    );
    return queue;
  }

  /** Registers `handler` for queries named `name`. Throws `invalid-config` if one exists. */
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

  /** Handles a response to an outgoing query. */
  answered(effect: Extract<GossipEffect, { type: 'query-ack' | 'query-response' }>): void {
    const { from } = effect;
    this.#pending
      .get(effect.request)
      ?.push(
        effect.type === 'query-ack'
          ? { type: 'ack', from }
          : { type: 'response', from, payload: effect.payload },
      );
  }

  /** Handles an incoming query. */
  received(query: ReceivedQuery): void {
    const handler = this.#handlers.get(query.name);
    if (handler === undefined) return;
    // Run the handler in a promise, so that a throw fails only this query.
    void Promise.resolve()
      .then(() => handler(query))
      .then((answer) => {
        if (answer === undefined || this.#closed) return;
        this.#options.command({ type: 'respond', query: query.key, payload: bytesOf(answer) });
      })
      .catch((error: unknown) => this.#options.failed(query.name, error));
  }

  /** Ends all iterators and stops calling handlers. */
  close(): void {
    this.#closed = true;
    this.#handlers.clear();
    for (const queue of [...this.#pending.values()]) queue.end();
  }
}

/** Encodes a string as UTF-8, and returns bytes unchanged. */
export function bytesOf(payload: Uint8Array | string): Uint8Array {
  if (typeof payload === 'string') return new TextEncoder().encode(payload);
  checkBytes('a non-string payload', payload);
  return payload;
}
