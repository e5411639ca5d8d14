/** `quorate/next`: makes a revalidation in Next.js reach every replica. */
import { sharedHandler, unsharedHandler } from './adapters/next/handler.ts';
import { nextModules } from './adapters/next/next-modules.ts';
import { NextRequests } from './adapters/next/next-requests.ts';
import { type NamesOf, readOptions, wrongValue } from './base/known-options.ts';
import { peerPackage } from './platform/application-package.ts';
import { ForeignServer } from './platform/http/foreign-server.ts';
import { jsonLogger } from './platform/logging/json-logger.ts';
import { NodeClock } from './platform/node-clock.ts';
import { AsyncLocalStorage } from './platform/process/async-context.ts';
import type { Store } from './store/store.ts';

export { withQuorate } from './adapters/next/config.ts';

/** Options of `cacheHandler()`. */
export interface CacheHandlerOptions {
  /**
   * Checks for revalidations in memory, instead of asking the cluster for each request. It trusts clocks, as
   * the option of `sharedCache()` does. Default false.
   */
  readonly readLeases?: boolean | undefined;
}

/** What Next.js loads as its `cacheHandler` and as one of its `cacheHandlers`. Only Next calls it. */
export type CacheHandler = new (context: never) => object;

const optionNames: NamesOf<CacheHandlerOptions> = { readLeases: 'boolean' };

/** One for the process, although Next loads the application's module several times. */
let requests: NextRequests | undefined;

function followRequests(): NextRequests {
  const { PORT, NEXT_MANUAL_SIG_HANDLE } = process.env;
  const server = new ForeignServer(new NodeClock(), Number(PORT));
  const followed = new NextRequests(server, jsonLogger({ level: 'warn' }));
  // Next's interface for hosting platforms. It replaces Next's own wait, which only its signal handler uses.
  const context = Symbol.for('@next/request-context');
  if (NEXT_MANUAL_SIG_HANDLE && !(context in globalThis))
    Reflect.set(globalThis, context, { get: () => followed });
  return followed;
}

/**
 * Creates the default export of the module that `withQuorate()` names.
 *
 * @param open returns the process's store. The first request calls it; `next build` and `next dev` never do.
 * @throws QuorateError `invalid-config`, also if Next.js is missing or not supported
 */
export function cacheHandler(
  open: () => Store | Promise<Store>,
  options: CacheHandlerOptions = {},
): CacheHandler {
  const { readLeases = false } = readOptions(options, optionNames);
  if (typeof open !== 'function')
    throw wrongValue('the argument of cacheHandler()', open, 'a function that returns the store');
  const next = nextModules(peerPackage);
  const { NEXT_PHASE, __NEXT_DEV_SERVER } = process.env;
  if (NEXT_PHASE === 'phase-production-build' || __NEXT_DEV_SERVER) return unsharedHandler(next);
  requests ??= followRequests();
  const init = {
    open,
    onOpen: (store: Store) => requests?.finishInDrainOf(store.core),
    readLeases,
    clock: new NodeClock(),
    nowMs: () => performance.timeOrigin + performance.now(),
    logger: jsonLogger({ level: 'warn' }),
    detached: AsyncLocalStorage.snapshot(),
  };
  return sharedHandler(next, init, `${process.pid}@${performance.timeOrigin}`);
}
