/**
 * `quorate/console`: mounts the web console in an application's HTTP server. `quorate serve` already
 * has it at `/ui/`.
 */
import { QuorateError } from './base/errors.ts';
import { type NamesOf, readOptions, wrongValue } from './base/known-options.ts';
import { BackendConsole } from './console/backend-console.ts';
import { Console } from './console/console.ts';
import type { Rights } from './console/protocol.ts';
import type { Kv } from './kv/api.ts';
import type { Member } from './member/member.ts';
import { readConsolePage } from './platform/http/console-page.ts';
import { mountedExchange } from './platform/http/mounted-http.ts';
import { NodeClock } from './platform/node-clock.ts';
import type { HttpExchange } from './ports/http.ts';
import type { Store } from './store/store.ts';

export { type ErrorCode, QuorateError } from './base/errors.ts';
export type { Rights } from './console/protocol.ts';

/** An HTTP request from `node:http` or Express, or Fastify's `request.raw`. */
export interface ConsoleRequest {
  readonly method?: string | undefined;
  readonly url?: string | undefined;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
}

/** Options of `consoleListener()`. Either `store` or `member` is required. */
export interface ConsoleListenerOptions<Request extends ConsoleRequest = ConsoleRequest> {
  /** A store from `openStore()`, `connectStore()` or `memoryStore()`. Default: none. */
  readonly store?: Store;
  /** A member from `openMember()`. Default: the member of `store`. */
  readonly member?: Member;
  /** The member's key-value service. Default: that of `store`, or none. */
  readonly kv?: Kv;
  /**
   * Returns the access level of a request: `none`, `read` or `write`. An open page makes a request
   * every second, and a download is authorized again as often. Default: always `none`.
   */
  readonly authorize?: (request: Request) => Rights | Promise<Rights>;
  /**
   * Allowed host names in lower case, in addition to loopback names and IP addresses. Other hosts
   * are rejected to prevent DNS rebinding. Default: none.
   */
  readonly hostNames?: readonly string[];
}

const listenerOptionNames: NamesOf<ConsoleListenerOptions> = {
  ...{ store: 'object', member: 'object', kv: 'object', authorize: 'function', hostNames: 'list' },
};

/** An HTTP request listener. Mount it on a dedicated path. */
export interface ConsoleListener<Request extends ConsoleRequest = ConsoleRequest> {
  (request: Request, response: object): void;
  /** Stops open pages from keeping their connections alive. Call it before closing the HTTP server. */
  close(): void;
}

/**
 * Creates a request listener that serves the web console for an embedded member, its cluster and
 * its store. A connected or in-memory store shows its keys, queues and scheduled jobs, and a connected
 * one also its locks.
 *
 * @throws QuorateError `invalid-config` without a store or a member
 *
 * @example
 * ```ts
 * import { createServer } from 'node:http';
 * import { consoleListener } from 'quorate/console';
 * import { openStore } from 'quorate/store';
 *
 * const store = await openStore({ name: 'a', dataDir: './a' });
 * const authorize = () => 'read' as const; // ask your own sessions here
 * createServer(consoleListener({ store, authorize })).listen(8080, '127.0.0.1');
 * ```
 */
export function consoleListener<Request extends ConsoleRequest = ConsoleRequest>(
  options: ConsoleListenerOptions<Request>,
): ConsoleListener<Request> {
  options = readOptions(options, listenerOptionNames);
  const { authorize = () => 'none' as const } = options;
  const requests = new WeakMap<HttpExchange, Request>();
  // Authorize the application's original request, which carries its middleware's data.
  const rightsOf = (exchange: HttpExchange) => authorize(requests.get(exchange)!);
  const console = openConsole(options, rightsOf);
  const listener = (request: Request, response: object): void => {
    const exchange = mountedExchange(request, response);
    requests.set(exchange, request);
    console.handle(exchange);
  };
  return Object.assign(listener, { close: () => console.close() });
}

function openConsole(
  options: Omit<ConsoleListenerOptions, 'authorize'>,
  authorize: (exchange: HttpExchange) => Rights | Promise<Rights>,
): Console | BackendConsole {
  const { store, hostNames = [] } = options;
  const backend = store?.core?.client.backend;
  const isEmbedded = (backend?.served ?? backend?.consoleHost) !== undefined;
  const { member, kv } = options;
  const server = { hostNames, readPage: readConsolePage, authorize, clock: new NodeClock() };
  if (member === undefined || isEmbedded) {
    if (store === undefined)
      throw new QuorateError('invalid-config', 'a console needs a store or a member');
    if (store.core === undefined) throw wrongValue('store', store, 'a store');
    return new BackendConsole(store.core, server);
  }
  if (typeof member.members !== 'function') {
    throw wrongValue('member', member, 'a member from openMember()');
  }
  return new Console({ ...server, member, kv });
}
