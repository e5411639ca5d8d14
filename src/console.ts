/**
 * `quorate/console`: mounts the web console in an application's HTTP server. `quorate serve` already
 * has it at `/ui/`.
 */
import { QuorateError } from './base/errors.ts';
import { checkOptions, type NamesOf, wrongValue } from './base/known-options.ts';
import { Console } from './console/console.ts';
import type { Rights } from './console/protocol.ts';
import type { Kv } from './kv/api.ts';
import type { Member } from './member/member.ts';
import { readConsolePage } from './platform/http/console-page.ts';
import { mountedExchange } from './platform/http/mounted-http.ts';
import { NodeClock } from './platform/node-clock.ts';
import type { HttpExchange } from './ports/http.ts';
import type { Store } from './store/store.ts';
import { consoleProxies } from './store/thread/console-proxy.ts';

export { type ErrorCode, QuorateError } from './base/errors.ts';
export type { Rights } from './console/protocol.ts';

/** What a console needs of a request: one of `node:http`, express's, or fastify's `request.raw`. */
export interface ConsoleRequest {
  readonly method?: string | undefined;
  readonly url?: string | undefined;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
}

/** What a console shows, and to whom. */
export interface ConsoleListenerOptions<Request extends ConsoleRequest = ConsoleRequest> {
  /** A store of `openStore`; or else a member. */
  readonly store?: Store;
  /** A member of `openMember`. */
  readonly member?: Member;
  /** The key-value service on that member, if it has one. */
  readonly kv?: Kv;
  /**
   * The rights of a request: `none` (the default), `read` or `write`. Called again with the same request
   * about once a second while a stream or download is open.
   */
  readonly authorize?: (request: Request) => Rights | Promise<Rights>;
  /**
   * Names under which browsers reach this server, beside loopback and addresses, in lower case. Others
   * are refused: a foreign page could have bound its own name to this address.
   */
  readonly hostNames?: readonly string[];
}

const listenerOptionNames: NamesOf<ConsoleListenerOptions> = {
  ...{ store: 'object', member: 'object', kv: 'object', authorize: 'function', hostNames: 'list' },
};

/** Answers requests; to be mounted at a path of its own. */
export interface ConsoleListener<Request extends ConsoleRequest = ConsoleRequest> {
  (request: Request, response: object): void;
  /** Ends what viewers are being sent. Call it before the server is closed. */
  close(): void;
}

/**
 * Makes a listener that shows a member of this process, its cluster and its store.
 *
 * @throws QuorateError `invalid-config` without a member, or for a store that lives elsewhere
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
  checkOptions(options, listenerOptionNames);
  const { store, authorize = () => 'none' as const, hostNames = [] } = options;
  const requests = new WeakMap<HttpExchange, Request>();
  // What is asked for is the application's own request, with what its middleware knows.
  const rightsOf = (exchange: HttpExchange) => authorize(requests.get(exchange)!);
  const proxy = store && consoleProxies.get(store);
  const console = proxy ? proxy.open(hostNames, rightsOf) : localConsole(options, rightsOf);
  const listener = (request: Request, response: object): void => {
    const exchange = mountedExchange(request, response);
    requests.set(exchange, request);
    console.handle(exchange);
  };
  return Object.assign(listener, { close: () => console.close() });
}

function localConsole(
  options: Omit<ConsoleListenerOptions, 'authorize'>,
  authorize: (exchange: HttpExchange) => Rights | Promise<Rights>,
): Console {
  const { store, hostNames = [] } = options;
  const { member, kv } = store?.served ?? options;
  if (member === undefined) {
    const text =
      store === undefined
        ? 'a console needs a store or a member'
        : 'a console needs a store from openStore(), not connectStore() or memoryStore()';
    throw new QuorateError('invalid-config', text);
  }
  if (typeof member.members !== 'function') {
    throw wrongValue('member', member, 'a member from openMember()');
  }
  return new Console({
    member,
    kv,
    hostNames,
    clock: new NodeClock(),
    readPage: readConsolePage,
    authorize,
  });
}
