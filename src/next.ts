/** `quorate/next`: makes a revalidation in Next.js reach every replica. */
import { notConfigured } from './adapters/next/config.ts';
import { sharedHandler, unsharedHandler } from './adapters/next/handler.ts';
import { guardLateRevalidations } from './adapters/next/late-revalidations.ts';
import { type NextModules, nextModules } from './adapters/next/next-modules.ts';
import { NextRequests } from './adapters/next/next-requests.ts';
import { wrapServer } from './adapters/next/next-server.ts';
import { SharedTags, type SharedTagsInit } from './adapters/next/shared-tags.ts';
import { type NamesOf, readOptions, wrongValue } from './base/known-options.ts';
import { peerPackage, peerText } from './platform/application-package.ts';
import { ForeignServer } from './platform/http/foreign-server.ts';
import { jsonLogger } from './platform/logging/json-logger.ts';
import { buildBeganMs } from './platform/next-output.ts';
import { NodeClock } from './platform/node-clock.ts';
import { AsyncLocalStorage } from './platform/process/async-context.ts';
import type { Store } from './store/store.ts';

export { withQuorate } from './adapters/next/config.ts';
export { type RevalidateOptions, revalidate } from './adapters/next/revalidate.ts';

/** Options of `cacheHandler()`. */
export interface CacheHandlerOptions {
  /**
   * Checks for revalidations in memory, instead of asking the cluster for each request. It trusts clocks, as
   * the option of `sharedCache()` does. Default false.
   */
  readonly readLeases?: boolean | undefined;
  /**
   * If false, leaves Next's private code unwrapped, for a release of Next that has changed it. A request may then
   * share a load that began before a revalidation. Default true.
   */
  readonly wrapNext?: boolean | undefined;
}

/** What Next.js loads as its `cacheHandler` and as one of its `cacheHandlers`. Only Next calls it. */
export type CacheHandler = new (context: never) => object;

const optionNames: NamesOf<CacheHandlerOptions> = { readLeases: 'boolean', wrapNext: 'boolean' };

let server: ForeignServer | undefined;
const globals: Record<symbol, object | undefined> = Object(globalThis);
/** Next loads its handlers before any page can import the application's module again. */
const firstHandler = Symbol.for('quorate.next.handler');

/** Next loads the application's module several times, and uses one of the handlers. Only that one changes Next. */
function share(
  next: NextModules,
  open: SharedTagsInit['open'],
  readLeases: boolean,
  wrapsNext: boolean,
): CacheHandler {
  const [clock, logger] = [new NodeClock(), jsonLogger({ level: 'warn' })];
  server ??= new ForeignServer(clock, Number(process.env.PORT));
  const requests = new NextRequests(server, logger);
  async function beforeExit(): Promise<void> {
    await requests.backgroundEnded();
    // A custom server does not exit then, and may close Next as a part of the store's shutdown.
    if (process.title.startsWith('next-server')) await requests.storeClosed(clock);
  }
  const tags = new SharedTags({
    open,
    onOpen: (store) => requests.finishInDrainOf(store),
    readLeases,
    clock,
    nowMs: () => performance.timeOrigin + performance.now(),
    logger,
    detached: AsyncLocalStorage.snapshot(),
  });
  tags.onStart(() => {
    if (wrapsNext) wrapServer(next.server(), tags.times, clock, beforeExit);
    // Otherwise Next's exit would no longer wait for `after()`.
    else if (!process.env.NEXT_MANUAL_SIG_HANDLE) return;
    // Next's interface for hosting platforms. It replaces the wait in Next's `close()`.
    const context = Symbol.for('@next/request-context');
    if (!(context in globalThis)) Reflect.set(globalThis, context, { get: () => requests });
  });
  const processId = `${process.pid}@${performance.timeOrigin}`;
  const handler = sharedHandler(next, tags, { processId, wrapsNext, buildBeganMs });
  globals[firstHandler] ??= handler;
  next.shareDefaultHandler(wrapsNext ? undefined : globals[firstHandler]);
  return handler;
}

/**
 * Creates the default export of the module that `withQuorate()` names.
 *
 * @param open returns the process's store. The first request calls it; `next build` and `next dev` never do.
 * @throws QuorateError `invalid-config`, also if Next.js is missing or not supported, or builds without `withQuorate()`
 */
export function cacheHandler(
  open: () => Store | Promise<Store>,
  options: CacheHandlerOptions = {},
): CacheHandler {
  const { readLeases = false, wrapNext = true } = readOptions(options, optionNames);
  if (typeof open !== 'function')
    throw wrongValue('the argument of cacheHandler()', open, 'a function that returns the store');
  const { NEXT_PHASE, __NEXT_DEV_SERVER, __QUORATE_NEXT_CONFIGURED } = process.env;
  const isBuild = NEXT_PHASE === 'phase-production-build';
  if (isBuild && !__QUORATE_NEXT_CONFIGURED) throw notConfigured();
  const next = nextModules(peerPackage);
  if (isBuild) {
    if (wrapNext) next.checkSources(peerText);
    return unsharedHandler(next);
  }
  if (!__NEXT_DEV_SERVER) return share(next, open, readLeases, wrapNext);
  if (wrapNext) guardLateRevalidations(next.workAsyncStorage);
  return unsharedHandler(next);
}
