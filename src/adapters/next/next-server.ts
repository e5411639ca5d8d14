/** What no handler can do, and so is wrapped around Next's server: its pages' joins, a route's response, and its exit. */
import type { Clock } from '../../ports/clock.ts';
import { waitAtMost } from '../../ports/sleep.ts';
import type { NextResponse, NextServer, ResponseCache, RouteModule } from './next-modules.ts';
import { RunningLoads } from './running-loads.ts';
import type { TagTimes } from './tag-times.ts';

/** Otherwise a refresh that hangs would hold up its page for ever, once the old entry has expired. */
const joinableMs = 5_000;

/** By their requests' headers, the responses that began before the tags were known. */
const earlyResponses = new WeakMap<object, NextResponse>();

/** @param prototype of Next's server. @param beforeExit delays the end of its `close()` */
export function wrapServer(
  prototype: NextServer,
  times: TagTimes,
  clock: Pick<Clock, 'after'>,
  beforeExit: () => Promise<void>,
): void {
  const { findPageComponents, close } = prototype;
  const wrapped = new WeakSet<object>();
  const isNew = (each: object): boolean => !wrapped.has(each) && Boolean(wrapped.add(each));

  prototype.findPageComponents = async function (page) {
    const found = await findPageComponents.call(this, page);
    const route = found?.components.routeModule;
    // Pages of the Pages Router have no tags, so they never wait.
    if (!page.isAppPath || route === undefined || !isNew(route)) return found;
    const { getResponseCache, prepare } = route;
    route.prepare = (request, response, ...rest) => {
      if (!times.isKnown && response) earlyResponses.set(request.headers, response);
      return prepare.call(route, request, response, ...rest);
    };
    route.getResponseCache = (request) => {
      const cache = getResponseCache.call(route, request);
      if (isNew(cache)) guardJoins(cache, times, clock);
      return cache;
    };
    awaitRevalidations(route);
    return found;
  };
  prototype.close = async function () {
    await close.call(this);
    await beforeExit();
  };
}

/** Requests for a page share a read of the cache, and also the render that may follow it. */
function guardJoins(cache: ResponseCache, times: TagTimes, clock: Pick<Clock, 'after'>): void {
  const { get, revalidate } = cache;
  const renders = new RunningLoads(times);
  let { arrivals } = times;
  cache.get = async (key, render, context) => {
    if (key) await context.incrementalCache.cacheHandler.refresh?.();
    if (key && !times.isKnown) forbidStoring(context.incrementalCache.requestHeaders);
    // A read stays joinable during its render. Waiting for that would hold up a page that may be served stale.
    if (arrivals !== times.arrivals) cache.getBatcher.pending.clear();
    arrivals = times.arrivals;
    return get.call(cache, key, render, context);
  };
  cache.revalidate = async (key, ...rest) => {
    await renders.overtakenEnded(key);
    const rendered = revalidate.call(cache, key, ...rest);
    const { pending } = cache.revalidateBatcher;
    const joinable = pending.get(key);
    const withdraw = () => pending.get(key) === joinable && pending.delete(key);
    renders.add(key, waitAtMost(clock, joinableMs, rendered).then(withdraw));
    return rendered;
  };
}

/** The page may have been revalidated, so no CDN or browser may keep it. */
function forbidStoring(requestHeaders: object | undefined): void {
  const response = requestHeaders && earlyResponses.get(requestHeaders);
  if (response?.headersSent === false) response.setHeader('Cache-Control', 'no-store');
}

/** Next would send a route handler's response first. */
function awaitRevalidations(route: RouteModule): void {
  const { handle } = route;
  if (handle === undefined) return;
  route.handle = async (request, context) => {
    const response = await handle.call(route, request, context);
    await context.renderOpts.incrementalCache.cacheHandler.revalidated;
    return response;
  };
}
