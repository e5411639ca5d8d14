/** The HTTP server of a service. It answers the probes itself, and passes other requests to the application. */
import { CancelController } from '../base/cancel-signal.ts';
import type { IncomingMessage, Server, ServerResponse } from '../platform/http/node-types.ts';
import { OpenRequests } from '../platform/http/open-requests.ts';
import { createServer, sharesPort } from '../platform/http/service-server.ts';
import type { Clock } from '../ports/clock.ts';
import type { Logger } from '../ports/logger.ts';
import { sleep } from '../ports/sleep.ts';
import type { Store } from '../store/store.ts';
import { isAbort } from './is-abort.ts';

/** Handles a request: an Express application, Fastify's `app.routing`, or a function. */
export type ServiceListener = (request: IncomingMessage, response: ServerResponse) => unknown;

const notFound: ServiceListener = (_, response) => response.writeHead(404).end();

/** How long a request waits for the start, where no readiness probe keeps it away. */
const heldMsMax = 10_000;

/** How long a connection that was accepted just before the shutdown may take to send its request. */
const firstRequestMsMax = 500;

export class FrontDoor {
  readonly requests = new OpenRequests();
  readonly server: Server = createServer(
    (request, response) => void this.#answer(request, response),
  );
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #startEnded = new CancelController();
  #application: { readonly store: Store; readonly listener: ServiceListener } | undefined;
  #isClosing = false;
  #acceptedAtMs = Number.NEGATIVE_INFINITY;

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = clock;
    this.#logger = logger;
    this.requests.follow(this.server);
    this.server.on('connection', () => {
      this.#acceptedAtMs = clock.monotonicMs();
    });
  }

  /** Until this call, the service is alive but not ready. */
  open(store: Store, listener: ServiceListener = notFound): void {
    this.#application = { store, listener };
    this.#startEnded.fire(undefined);
  }

  /** Accepts no new connection. Requests in flight go on. */
  close(): void {
    this.#isClosing = true;
    this.#startEnded.fire(undefined);
    this.requests.endKeepAlive();
    if (this.server.listening) this.server.close();
  }

  /** After {@link FrontDoor.close}: resolves when only event streams remain. */
  async answered(): Promise<void> {
    await sleep(this.#clock, this.#acceptedAtMs + firstRequestMsMax - this.#clock.monotonicMs());
    await this.requests.answered();
  }

  /** Ends the event streams, and then idle connections, so that a hook that closes the server does not wait for them. */
  dropConnections(): void {
    this.requests.cutEventStreams();
    void this.requests.ended().then(() => this.server.closeAllConnections());
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const [path] = (request.url ?? '').split('?', 1);
    const isProbe = path === '/livez' || path === '/readyz';
    if (!this.#startEnded.aborted && !isProbe && sharesPort())
      await sleep(this.#clock, heldMsMax, [this.#startEnded]);
    const application = this.#application;
    if (this.#isClosing) response.setHeader('connection', 'close');
    try {
      if (path === '/livez') response.end();
      else if (application === undefined) response.writeHead(503).end();
      else if (path !== '/readyz') await application.listener(request, response);
      else response.writeHead((await application.store.health()).ready ? 200 : 503).end();
    } catch (err) {
      // The service's signal ends every open `watch()` and `subscribe()` in this way.
      const isExpected = this.#isClosing && isAbort(err);
      const facts = { err, method: request.method, path };
      this.#logger[isExpected ? 'debug' : 'error'](facts, 'the request listener failed');
      if (!response.headersSent) fail(response, isExpected || isUnavailable(err) ? 503 : 500);
      else if (!response.writableEnded) response.destroy();
    }
  }
}

function fail(response: ServerResponse, status: number): void {
  // The headers so far describe a body that will not come.
  for (const name of response.getHeaderNames())
    if (name !== 'connection') response.removeHeader(name);
  response.writeHead(status).end();
}

function isUnavailable(error: unknown): boolean {
  const { name, code, retryable } = Object(error);
  return name === 'QuorateError' && (retryable === true || code === 'closing');
}
