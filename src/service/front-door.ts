/** The HTTP server of a service. It answers the probes itself, and passes other requests to the application. */
import { CancelController } from '../base/cancel-signal.ts';
import type { IncomingMessage, Server, ServerResponse } from '../platform/http/node-types.ts';
import { OpenConnections } from '../platform/http/open-connections.ts';
import { OpenRequests, until } from '../platform/http/open-requests.ts';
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

/** How long the shutdown waits for a connection's first byte. A browser may never use one that it has opened. */
const firstRequestMsMax = 2_000;
/** So soon after a request, the next may be on its way on a connection that looks idle. */
const nextRequestMsMax = 500;

export class FrontDoor {
  readonly requests: OpenRequests;
  readonly server: Server = createServer(
    (request, response) => void this.#answer(request, response),
  );
  readonly #connections = new OpenConnections(this.server);
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #startEnded = new CancelController();
  #application: { readonly store: Store; readonly listener: ServiceListener } | undefined;
  #isClosing = false;

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = clock;
    this.#logger = logger;
    this.requests = new OpenRequests(clock);
    this.requests.follow(this.server);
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
    this.#connections.stopListening();
  }

  /** After {@link FrontDoor.close}: resolves when only event streams remain. */
  async answered(): Promise<void> {
    const { requests } = this;
    const [clock, connections] = [this.#clock, this.#connections];
    const unusedUntilMs = clock.monotonicMs() + firstRequestMsMax;
    const idleUntilMs = requests.arrivedAtMs + nextRequestMsMax;
    const expectsRequest = (): boolean =>
      (connections.hasUnused && clock.monotonicMs() < unusedUntilMs) ||
      (connections.usedCount > requests.size && clock.monotonicMs() < idleUntilMs);
    await until(() => {
      if (!requests.areAnswered || expectsRequest()) return false;
      connections.closeIdle();
      return connections.usedCount <= requests.size;
    });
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
