/** Follows the requests in flight on an application's HTTP server, for its shutdown. */

import { ChurnMap } from '../../base/churn-map.ts';
import type { Clock } from '../../ports/clock.ts';
import type { ServerResponse } from './node-types.ts';

const checkEveryMs = 25;

export class OpenRequests {
  readonly #open = new ChurnMap<ServerResponse, ServerResponse>();
  /** The connections on which a request has waited behind another. */
  readonly #pipelining = new WeakSet<object>();
  readonly #clock: Clock;
  /** When the last request arrived, on the monotonic clock. */
  arrivedAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @param server also an HTTPS or HTTP/2 server */
  follow(server: {
    prependListener(
      event: 'request',
      listener: (request: { readonly socket: object }, response: ServerResponse) => void,
    ): unknown;
  }): void {
    server.prependListener('request', (request, response) => {
      this.arrivedAtMs = this.#clock.monotonicMs();
      if (response.socket !== null) return this.#add(response);
      this.#pipelining.add(request.socket);
      // A pipelined response waits behind another, and Node may never close it if the client leaves then.
      response.once('socket', () => this.#add(response));
    });
  }

  #add(response: ServerResponse): void {
    this.#open.set(response, response);
    response.once('close', () => this.#open.take(response));
  }

  get size(): number {
    return this.#open.size;
  }

  /** Whether only event streams remain, which may never end. */
  get areAnswered(): boolean {
    return this.#open.values().every(isEventStream);
  }

  /** Waits for the present requests, except event streams. A server that still listens gets others without end. */
  answeredSoFar(): Promise<void> {
    const earlier = this.#open.values();
    return until(() => earlier.every((each) => !this.#open.get(each) || isEventStream(each)));
  }

  /** Resolves when no response is open. */
  ended(): Promise<void> {
    return until(() => this.#open.size === 0);
  }

  /** Their clients reconnect, to another replica. */
  cutEventStreams(): void {
    for (const response of this.#open.values().filter(isEventStream)) response.destroy();
  }

  /** Tells the clients not to reuse the connections of the requests in flight, unless that would drop pipelined responses. */
  endKeepAlive(): void {
    for (const response of this.#open.values())
      if (!response.headersSent && !this.#pipelining.has(response.req.socket))
        response.setHeader('connection', 'close');
  }
}

/** Polls, because no event says that a response has become a stream. It keeps no process alive. */
export function until(isDone: () => boolean): Promise<void> {
  return new Promise((resolve) => {
    const check = (): void => {
      if (isDone()) resolve();
      else setTimeout(check, checkEveryMs).unref();
    };
    check();
  });
}

const eventStreamType = /^content-type:\s*text\/event-stream/im;

function isEventStream(response: ServerResponse): boolean {
  if (!response.headersSent || response.writableEnded) return false;
  // Node keeps the headers that were passed to `writeHead()` only as the text that it sends.
  const sent: unknown = Reflect.get(response, '_header');
  if (typeof sent === 'string') return eventStreamType.test(sent);
  const type = response.getHeader('content-type') ?? response.req?.headers.accept;
  return eventStreamType.test(`content-type: ${type}`);
}
