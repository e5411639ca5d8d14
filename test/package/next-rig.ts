/** Replicas of Next's real caches in one process, each with Quorate's handler on a store in memory. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { mkdtempSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { sharedHandler } from '../../src/adapters/next/handler.ts';
import {
  type NextModules,
  nextModules,
  type WorkStore,
} from '../../src/adapters/next/next-modules.ts';
import { idOf, slotOf } from '../../src/adapters/next/revalidation.ts';
import { SharedTags, type SharedTagsInit } from '../../src/adapters/next/shared-tags.ts';
import type { Store } from '../../src/store.ts';
import type { VirtualCluster } from '../store/support/virtual-cluster.ts';

export const nowMs = (): number => performance.timeOrigin + performance.now();
export const kinds = ['page', 'fetch', 'function'] as const;
export type Kind = (typeof kinds)[number];

/** What a read of the cache found. `store` ends the load that follows it. */
export interface Read {
  readonly found: 'fresh' | 'stale' | 'miss';
  store(): Promise<void>;
}

export interface ReplicaOptions extends Partial<SharedTagsInit> {
  /** The folder of an earlier replica. */
  readonly disk?: string;
  /** When the build began. Null stands for one without `withQuorate()`. */
  readonly builtMs?: number | null;
  readonly wrapsNext?: boolean;
  readonly memoryBytes?: number;
}

const stateful = /server[\\/]lib[\\/](incremental-cache|cache-handlers)[\\/]/;
const route = { kind: 'APP_ROUTE', sourceRoute: '/route' };
const cacheControl = { revalidate: false, expire: undefined };
let processes = 0;

/** Next keeps its caches in modules, so each replica loads its own copies. */
export function freshNext(project: string): NodeJS.Require {
  Object.assign(globalThis, { AsyncLocalStorage });
  const require = createRequire(join(project, 'package.json'));
  for (const file of Object.keys(require.cache))
    if (stateful.test(file)) delete require.cache[file];
  return require;
}

export function nextReplica(
  { project, scratch }: { readonly project: string; readonly scratch: string },
  cluster: VirtualCluster,
  store: Store,
  {
    disk = mkdtempSync(join(scratch, 'disk-')),
    builtMs = 0,
    wrapsNext = true,
    memoryBytes = 2 ** 20,
    ...init
  }: ReplicaOptions = {},
) {
  const require = freshNext(project);
  const { IncrementalCache } = require('next/dist/server/lib/incremental-cache/index.js');
  const { nodeFs } = require('next/dist/server/lib/node-fs-methods.js');
  // Next keeps this one in a global.
  const workAsyncStorage: NextModules['workAsyncStorage'] = new AsyncLocalStorage<WorkStore>();
  const next = { ...nextModules(require), workAsyncStorage };
  const defaults: SharedTagsInit = {
    open: () => store,
    readLeases: false,
    clock: cluster.clock,
    nowMs,
    logger: store.core.logger,
    detached: AsyncLocalStorage.snapshot(),
  };
  const shared = new SharedTags({ ...defaults, ...init });
  const Handler = sharedHandler(next, shared, {
    processId: `process ${++processes}`,
    wrapsNext,
    buildBeganMs: () => builtMs ?? undefined,
  });
  const previewProps = { previewModeId: 'id' };
  const request = (CurCacheHandler: unknown = Handler) =>
    new IncrementalCache({
      fs: nodeFs,
      flushToDisk: true,
      serverDistDir: join(disk, 'server'),
      maxMemoryCacheSize: memoryBytes,
      requestHeaders: {},
      previewProps,
      prerenderManifest: { routes: {}, dynamicRoutes: {}, notFoundRoutes: [] },
      CurCacheHandler,
    });

  async function readFunction(key: string, tags: string[]): Promise<Read> {
    const entry = await Handler.get(key, ['_N_T_/layout']);
    const loaded = { tags, timestamp: nowMs(), revalidate: 900, expire: 900, stale: 0 };
    return {
      found: entry === undefined ? 'miss' : entry.revalidate < 0 ? 'stale' : 'fresh',
      store: () =>
        Handler.set(key, Promise.resolve({ ...loaded, value: new Blob(['x']).stream() })),
    };
  }

  async function read(kind: Kind, key = 'key', tags = ['tag'], cache = request()): Promise<Read> {
    if (kind === 'function') return readFunction(key, tags);
    const headers = tags.length > 0 && { 'x-next-cache-tags': [...tags, '_N_T_/layout'].join() };
    const [name, value, context] =
      kind === 'page'
        ? [
            `/${key}`,
            { kind: 'APP_ROUTE', body: Buffer.from('x'), status: 200, headers: headers || {} },
            { kind: 'APP_ROUTE', route, cacheControl },
          ]
        : [
            key,
            { kind: 'FETCH', data: { headers: {}, body: 'x', url: '' }, revalidate: 900 },
            { kind: 'FETCH', fetchCache: true, tags, softTags: ['_N_T_/layout'] },
          ];
    const entry = await cache.get(name, context);
    const isMiss = entry === null || entry.isStale === -1;
    return {
      found: isMiss ? 'miss' : entry.isStale ? 'stale' : 'fresh',
      store: () => cache.set(name, value, context),
    };
  }

  return {
    Handler,
    disk,
    next,
    request,
    refresh: () => shared.refresh(),
    read,
    found: async (...args: Parameters<typeof read>) => (await read(...args)).found,
    load: async (...args: Parameters<typeof read>) => (await read(...args)).store(),
    /** Leaves an entry on the disk as `next build` does. */
    async prerender(kind: Kind, tags = ['tag']): Promise<void> {
      await (await read(kind, 'key', tags, request(next.FileSystemCache))).store();
    },
    /** Next calls both interfaces for one revalidation. */
    async revalidate(tags: string[], durations?: { expire?: number }): Promise<void> {
      const calls = [Handler.updateTags(tags, durations), request().revalidateTag(tags, durations)];
      await Promise.all(calls);
    },
  };
}

/** Holds back what the store's watches receive, until the returned function is called. With a `count`, that lets only so many through. */
export function holdWatches({ core }: Store): (count?: number) => void {
  const { backend } = core.client;
  const watch = backend.watch.bind(backend);
  let held: (() => unknown)[] | undefined = [];
  backend.watch = (range, receiver) =>
    watch(range, {
      ...receiver,
      received: (...args) =>
        held ? held.push(() => receiver.received(...args)) > 0 : receiver.received(...args),
    });
  return (count) => {
    for (const deliver of held?.splice(0, count ?? Infinity) ?? []) deliver();
    if (count === undefined) held = undefined;
  };
}

/** The search hashes about 65,000 tags. */
const collisions = new Map<number, string>();
export const tagInSlotOf = (tag: string): string =>
  collisions.getOrInsertComputed(slotOf(idOf(tag)), (slot) => {
    for (let at = 0; ; at++) if (slotOf(idOf(`user-${at}`)) === slot) return `user-${at}`;
  });

/** Does what Next does before it joins a call, and as the leader of one. */
export function requestOn({ next, Handler }: ReturnType<typeof nextReplica>) {
  const work: WorkStore = { pendingCacheInvocations: new Map() };
  const storage = next.workAsyncStorage;
  storage.run(work, () => {});
  const completed = work.completedCacheInvocations!;
  function lead(suffix = '') {
    const {
      promise: pendingCompletion,
      resolve: end,
      reject: fail,
    } = Promise.withResolvers<void>();
    const call = Promise.resolve({ entry: { pendingMetadata: {}, pendingCompletion } });
    work.pendingCacheInvocations!.set('key', call);
    const read = storage.run(work, () => Handler.get(`key${suffix}`, []));
    return { call, read, end, fail };
  }
  return { completed, lead };
}
