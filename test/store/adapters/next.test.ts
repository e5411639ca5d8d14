/** The parts of `quorate/next` that need no Next.js. test/package/next-handlers.ci.test.ts has the others. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { guardLateRevalidations } from '../../../src/adapters/next/late-revalidations.ts';
import {
  type NextModules,
  type NextServer,
  nextModules,
  type RouteModule,
  type WorkStore,
} from '../../../src/adapters/next/next-modules.ts';
import { NextRequests } from '../../../src/adapters/next/next-requests.ts';
import { wrapServer } from '../../../src/adapters/next/next-server.ts';
import { idOf, merged, parse, slotOf, wholeSlot } from '../../../src/adapters/next/revalidation.ts';
import { exactTagsMax, TagTimes } from '../../../src/adapters/next/tag-times.ts';
import type { KeyValue } from '../../../src/mvcc/request.ts';
import { cacheHandler, revalidate, withQuorate } from '../../../src/next.ts';
import { ForeignServer } from '../../../src/platform/http/foreign-server.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { keyBytes } from '../../../src/store/backends/key-layout.ts';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';
import { memoryStore } from '../../../src/store.ts';
import { rejects } from '../support/rig.ts';

const module = 'file:///app/store.mjs';

test("withQuorate() sets every handler, and keeps the application's options", () => {
  const given = {
    output: 'standalone',
    cacheHandlers: { own: '/own.js' },
    compiler: { removeConsole: true },
    serverExternalPackages: ['pg'],
    outputFileTracingIncludes: { '/**': ['./fonts/*'], '/a': ['./a'] },
  };
  expect(withQuorate(given, module)).toEqual({
    output: 'standalone',
    cacheHandlers: { own: '/own.js', default: module, remote: module },
    compiler: { removeConsole: true, runAfterProductionCompile: expect.any(Function) },
    serverExternalPackages: ['pg', 'quorate'],
    outputFileTracingIncludes: given.outputFileTracingIncludes,
  });
});

test.each([
  ['an object', () => withQuorate(() => ({}), module)],
  ['an object', () => withQuorate(Promise.resolve({}), module)],
  ['import.meta.resolve', () => withQuorate({}, './store.mjs')],
  ['left out', () => withQuorate({ cacheHandler: '/other.js' }, module)],
  ['left out', () => withQuorate({ cacheHandlers: { remote: '/other.js' } }, module)],
  ['a function', () => cacheHandler({} as never)],
  ['readLease', () => cacheHandler(memoryStore, { readLease: true } as never)],
  ['a store', () => revalidate({} as never, { tags: ['a'] })],
  ['`tags` or `paths`', () => revalidate(memoryStore(), {})],
  ['tags', () => revalidate(memoryStore(), { tags: 'a' as never })],
  ['starts with', () => revalidate(memoryStore(), { paths: ['blog'] })],
  ["'page' or 'layout'", () => revalidate(memoryStore(), { paths: ['/blog/[slug]'] })],
  ['staleMs', () => revalidate(memoryStore(), { tags: ['a'], staleMs: -1 })],
  ['install it', () => cacheHandler(memoryStore)],
])('a wrong setup throws, and says "%s"', async (advice, call) => {
  await rejects(call, 'invalid-config', advice);
});

test('cacheHandler() throws in a build without withQuorate()', async () => {
  vi.stubEnv('NEXT_PHASE', 'phase-production-build');
  vi.stubEnv('__QUORATE_NEXT_CONFIGURED', undefined);
  onTestFinished(() => void vi.unstubAllEnvs());
  await rejects(() => cacheHandler(memoryStore), 'invalid-config', 'needs withQuorate()');
  withQuorate({}, module);
  await rejects(() => cacheHandler(memoryStore), 'invalid-config', 'found none: install it');
});

const registered = Symbol.for('@next/cache-handlers');
const cache = { get() {}, set() {} };
const intact = {
  'package.json': { version: '16.5.3' },
  'file-system-cache.js': { default: { prototype: cache } },
  'default.js': { createDefaultCacheHandler: () => cache },
  'tags-manifest.external.js': { tagsManifest: new Map() },
  'work-async-storage.external.js': { workAsyncStorage: new AsyncLocalStorage() },
  'incremental-cache/index.js': {
    IncrementalCache: class {
      cacheHandler = new (Reflect.get(globalThis, registered).FetchCache)();
    },
  },
  'response-cache/index.js': {
    default: class {
      getBatcher = { pending: new Map() };
      revalidateBatcher = { pending: new Map() };
      get() {}
      revalidate() {}
    },
  },
  'handlers.js': { getCacheHandlerEntries() {} },
  'next-server.js': { default: { prototype: { findPageComponents() {}, close() {} } } },
};

test.each([
  ['16.4.9', { 'package.json': { version: '16.4.9' } }],
  ['file-system-cache', { 'file-system-cache.js': undefined }],
  ['createDefaultCacheHandler', { 'default.js': { createDefaultCacheHandler: () => ({}) } }],
  ['tagsManifest', { 'tags-manifest.external.js': { tagsManifest: {} } }],
  ['workAsyncStorage', { 'work-async-storage.external.js': {} }],
  ['IncrementalCache', { 'incremental-cache/index.js': { IncrementalCache: class {} } }],
  ['response-cache', { 'response-cache/index.js': { default: class {} } }],
  ['getCacheHandlerEntries', { 'handlers.js': {} }],
  ['next-server', { 'next-server.js': { default: class {} } }],
])('a Next.js with another %s is rejected at startup', async (name, changed) => {
  onTestFinished(() => void Reflect.deleteProperty(globalThis, registered));
  function start(files: Record<string, unknown>): void {
    const next = nextModules(
      (path) => Object.entries(files).find(([end]) => path.endsWith(end))![1],
    );
    next.shareDefaultHandler();
    next.server();
    void next.workAsyncStorage;
  }
  start(intact);
  await rejects(() => start({ ...intact, ...changed }), 'invalid-config', name);
});

test('the build rejects a Next.js whose source lacks a name that we use', async () => {
  const next = nextModules(
    (path) => Object.entries(intact).find(([end]) => path.endsWith(end))![1],
  );
  const check = () => next.checkSources(() => 'workStore.completedCacheInvocations');
  await rejects(check, 'invalid-config', 'pendingCacheInvocations in use-cache/use-cache-wrapper');
  await rejects(check, 'invalid-config', 'wrapNext: false');
});

test('without the wrapping, no wrapped module is loaded', () => {
  onTestFinished(() => void Reflect.deleteProperty(globalThis, registered));
  const wrapped = /work-async-storage|response-cache|use-cache|next-server/;
  const next = nextModules((path) =>
    wrapped.test(path) ? {} : Object.entries(intact).find(([end]) => path.endsWith(end))![1],
  );
  class Handler {}
  next.shareDefaultHandler(Handler);
  expect(Reflect.get(globalThis, registered).FetchCache).toBe(Handler);
});

test.each([
  ['incremental-cache/index.js', 'IncrementalCache'],
  ['response-cache/index.js', 'default'],
])(
  'if a constructor in %s needs new options, `wrapNext: false` is a way out',
  async (file, name) => {
    onTestFinished(() => void Reflect.deleteProperty(globalThis, registered));
    class Changed {
      constructor() {
        throw new TypeError('an option is missing');
      }
    }
    const files = Object.entries({ ...intact, [file]: { [name]: Changed } });
    const next = nextModules((path) => files.find(([end]) => path.endsWith(end))![1]);
    const wrap = () => [next.shareDefaultHandler(), next.server()];
    await rejects(wrap, 'invalid-config', 'wrapNext: false');
    class Handler {}
    next.shareDefaultHandler(Handler);
    expect(Reflect.get(globalThis, registered).FetchCache).toBe(Handler);
  },
);

/** Uses the request's list as Next's `revalidateTag()` does. */
function revalidateIn(request: WorkStore, tag: string): void {
  request.pendingRevalidatedTags ??= [];
  if (request.pendingRevalidatedTags.findIndex((each) => Object.is(each, tag)) < 0)
    request.pendingRevalidatedTags.push(tag);
}

test("Next's revalidations throw in a job that a request's worker runs, but not in its once()", async () => {
  const storage = new AsyncLocalStorage<WorkStore>();
  const store = memoryStore();
  onTestFinished(() => store.close());
  guardLateRevalidations(storage as NextModules['workAsyncStorage']);
  const revalidateTag = (tag: string) => revalidateIn(storage.getStore()!, tag);
  const request: WorkStore = {};
  const imports = store.queue('imports', undefined, { attempts: 1 });
  await storage.run(request, async () => {
    await store.once('key', () => revalidateTag('tag'));
    imports.work(() => revalidateTag('tag'));
  });
  await expect(imports.result(await imports.push(1))).rejects.toThrow(
    'revalidate() of quorate/next',
  );
  expect(request.pendingRevalidatedTags).toEqual(['tag']);
});

test("Next's revalidations are sent from a watch that outlives its request, also repeated ones", async () => {
  const storage = new AsyncLocalStorage<WorkStore>();
  guardLateRevalidations(storage as NextModules['workAsyncStorage']);
  const sent: unknown[] = [];
  const tasks: Promise<unknown>[] = [];
  const afterContext = {
    isRequestClosed: false,
    executeRevalidations: (work: WorkStore) => sent.push(work.pendingRevalidatedTags),
    addThenable: (task: Promise<unknown>) => void tasks.push(task),
  };
  const request: WorkStore = { afterContext };
  const onChange = storage.run(request, () =>
    AsyncLocalStorage.bind(async (...tags: string[]) => {
      for (const tag of tags) revalidateIn(storage.getStore()!, tag);
      await Promise.all(tasks);
    }),
  );
  await onChange('a');
  expect(sent).toEqual([]);
  afterContext.isRequestClosed = true;
  await onChange('a', 'b');
  await onChange('b');
  expect(sent).toEqual([['a', 'b'], ['b']]);
  expect(Array.from(request.pendingRevalidatedTags!)).toEqual(['a', 'b']);
});

/** A route of a server that Quorate has wrapped. */
async function wrappedRoute(own: Partial<RouteModule>) {
  const clock = new ManualClock(0);
  const times = new TagTimes(() => 0);
  const server: NextServer = {
    findPageComponents: async () => ({ components: { routeModule: own as RouteModule } }),
    close: async () => {},
  };
  wrapServer(server, times, clock, async () => {});
  await server.findPageComponents({ isAppPath: true });
  return { route: own as RouteModule, times, clock };
}

test("a route handler's response waits for its revalidations", async () => {
  const { promise: revalidated, resolve } = Promise.withResolvers<void>();
  const { route } = await wrappedRoute({ handle: async () => 'response' });
  const incrementalCache = { cacheHandler: { refresh: async () => {}, revalidated } };
  const response = route.handle!({}, { renderOpts: { incrementalCache } });
  expect(await Promise.race([response, delay(1, 'waits')])).toBe('waits');
  resolve();
  expect(await response).toBe('response');
});

test('a request catches up before it may join the read of a page', async () => {
  const pending = new Map([['/page', 'old']]);
  const get = async (key: string) => pending.get(key) ?? 'new';
  const pages = { getBatcher: { pending }, revalidateBatcher: { pending }, get, revalidate: get };
  const { route, times } = await wrappedRoute({ getResponseCache: () => pages });
  const read = (refresh?: () => Promise<void>) =>
    route.getResponseCache({}).get('/page', undefined, {
      incrementalCache: { cacheHandler: refresh ? { refresh } : {} },
    });
  expect(await read(), "with the application's own cacheHandler").toBe('old');
  expect(await read(async () => {})).toBe('old');
  expect(await read(() => delay(1).then(() => times.note(wholeSlot(1))))).toBe('new');
});

test('a page that is served before the tags are known may not be stored', async () => {
  const [pending, get] = [new Map(), async () => 'page'];
  const pages = { getBatcher: { pending }, revalidateBatcher: { pending }, get, revalidate: get };
  const { route, times } = await wrappedRoute({ getResponseCache: () => pages, prepare() {} });
  async function headersWith(refresh: () => Promise<void>) {
    const [headers, setHeader] = [{}, vi.fn()];
    route.prepare({ headers }, { headersSent: false, setHeader });
    const incrementalCache = { requestHeaders: headers, cacheHandler: { refresh } };
    await route.getResponseCache({}).get('/page', undefined, { incrementalCache });
    return setHeader.mock.calls;
  }
  expect(await headersWith(async () => {})).toEqual([['Cache-Control', 'no-store']]);
  expect(await headersWith(async () => times.endListing())).toEqual([]);
});

test('requests wait for an overtaken render, but share a new one if it hangs', async () => {
  const pending = new Map<string, Promise<unknown>>();
  const revalidate = (key: string, render: unknown) =>
    pending.getOrInsertComputed(key, render as () => Promise<unknown>);
  const pages = { getBatcher: { pending }, revalidateBatcher: { pending }, revalidate };
  const { route, times, clock } = await wrappedRoute({
    getResponseCache: () => ({ ...pages, get: revalidate }),
  });
  const cache = route.getResponseCache({});
  void cache.revalidate('/page', () => new Promise(() => {}));
  await delay(1);
  times.note(wholeSlot(1));
  const later = Promise.all([1, 2].map((id) => cache.revalidate('/page', () => delay(1, id))));
  await clock.advance(4_999);
  expect(await Promise.race([later, delay(5, 'waits')])).toBe('waits');
  await clock.advance(1);
  expect(await later).toEqual([1, 1]);
});

test('a tag that leaves the table still expires what is older, and only that', () => {
  let nowMs = 10;
  const times = new TagTimes(() => nowMs);
  const note = (id: number, deadlineMs: number) => times.note({ slot: slotOf(id), id, deadlineMs });
  times.endListing();
  note(idOf('old'), Number.POSITIVE_INFINITY);
  const judge = (beganMs: number) => times.judge(['old'], { by: 'this process', beganMs }).is;
  expect(judge(5)).toBe('stale');
  nowMs = 20;
  for (let id = 0; id < exactTagsMax; id++) note(id, 0);
  expect([5, 15].map(judge)).toEqual(['expired', 'fresh']);
});

test('unsent revalidations of a tag keep the earlier deadline', () => {
  const [early, late] = [5, 9].map((deadlineMs) => ({ slot: 1, id: 1, deadlineMs }));
  expect([merged(early, late!), merged(late, early!)]).toEqual([early, early]);
});

test.each(['', 'text', '7', '8 0', '7 soon'])('the stored value %j expires its slot', (text) => {
  const stored = { key: keyBytes('quorate/next/7'), value: keyBytes(text) } as KeyValue;
  expect(parse(stored)).toEqual(wholeSlot(7));
});

async function followedServer() {
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const store = memoryStore();
  const requests = new NextRequests(new ForeignServer(new NodeClock(), port), store.core.logger);
  requests.finishInDrainOf(store);
  const reply = fetch(`http://127.0.0.1:${port}`);
  const [, response] = await once(server, 'request');
  return { server, store, requests, reply, response };
}

test("the store's drain stops Next's server, and waits for its requests and after()", async () => {
  const { server, store, requests, reply, response } = await followedServer();
  const closed = store.close({ drainMs: 60_000 });
  await vi.waitFor(() => expect(server.listening).toBe(false));
  await store.put('in the request', 'works');
  const after = Promise.withResolvers<void>();
  requests.waitUntil(after.promise);
  response.end('done');
  expect(await (await reply).text()).toBe('done');
  await delay(100);
  await store.put('in after()', 'works');
  expect(store.core.phase.current).toBe('draining');
  after.resolve();
  await closed;
});

test("Next's exit waits for a shutdown of the store, if one has begun", async () => {
  const { store, requests, reply, response } = await followedServer();
  const clock = { after: (_: number, fire: () => void) => new NodeClock().after(0, fire) };
  await requests.storeClosed(clock);
  const closed = store.close({ drainMs: 60_000 });
  const exit = requests.storeClosed(clock);
  expect(await Promise.race([exit, delay(20, 'waits')])).toBe('waits');
  response.end();
  await Promise.all([reply, closed, exit]);
});

test("closing the store without a drain leaves Next's server alone", async () => {
  const { server, store, reply, response } = await followedServer();
  await store.close();
  expect(server.listening).toBe(true);
  response.end();
  await reply;
});
