/**
 * Next's two cache interfaces in one export: the class is a `cacheHandler`, and its static methods are one of the
 * `cacheHandlers`. Next's own caches hold the entries, and `tag-times.ts` decides which of them may be served.
 */
import type {
  Durations,
  FileCache,
  FileCacheContext,
  FileEntry,
  FunctionCache,
  FunctionEntry,
  GetContext,
  NextModules,
} from './next-modules.ts';
import { RequestCalls } from './request-calls.ts';
import { RunningLoads } from './running-loads.ts';
import type { SharedTags } from './shared-tags.ts';

/**
 * Next stamps a page or a `fetch` when it is stored, which hides a revalidation during its load. So we add when
 * the load began, to the part that Next keeps whole in memory and on disk: a `fetch`'s value, a page's `cacheControl`.
 */
interface Marked {
  readonly quorateLoad?: { readonly by: string; readonly beganMs: number };
}

export interface Handler extends FunctionCache {
  new (context: FileCacheContext): FileCache;
  refreshTags(): Promise<void>;
  updateTags(tags: readonly string[], durations?: Durations): Promise<void>;
}

/** Next's default `cacheMaxMemorySize`. */
const bytesMaxDefault = 50 * 2 ** 20;
const manifestTagsMax = 10_000;

const secondsOf = (durations: Durations | undefined): number =>
  durations === undefined ? 0 : (durations.expire ?? Number.POSITIVE_INFINITY);

/** For `next build` and `next dev`, which share nothing. */
export function unsharedHandler(next: NextModules) {
  return Object.assign(
    class extends next.FileSystemCache {},
    next.createDefaultCacheHandler(bytesMaxDefault),
  );
}

/** @param processId differs for every process that may have written to the same disk */
export function sharedHandler(next: NextModules, tags: SharedTags, processId: string): Handler {
  const { nowMs } = tags;
  /** Only the class is told the size, and a request constructs it before it calls a function. */
  let bytesMax = bytesMaxDefault;
  const functions = functionHandler(next, tags, () => bytesMax);

  /** Next constructs it for each request. */
  class QuorateCacheHandler {
    readonly #files: FileCache;
    readonly #createdMs = nowMs();
    /** By key, the first `get()` that no `set()` has followed. A load begins after it. */
    readonly #readMs = new Map<string, number>();
    #refreshed: Promise<void> | undefined;
    /** Resolves when the request's revalidations so far are acknowledged, or the store is late. */
    revalidated: Promise<unknown> | undefined;

    constructor(context: FileCacheContext) {
      this.#files = new next.FileSystemCache(context);
      bytesMax = context.maxMemoryCacheSize ?? bytesMax;
      void tags.open();
    }

    refresh(): Promise<void> {
      this.#refreshed ??= tags.refresh();
      return this.#refreshed;
    }

    async get(key: string, context: GetContext): Promise<FileEntry | null> {
      const entry = await this.#files.get(key, context);
      const names = tagsOf(entry, context);
      if (entry !== null && names.length === 0) return entry;
      await this.refresh();
      this.#readMs.getOrInsert(key, nowMs());
      if (entry === null) return null;
      const marked = entry.value?.kind === 'FETCH' ? entry.value : entry.cacheControl;
      const load = (marked as Marked | undefined)?.quorateLoad;
      const verdict = tags.times.judge(names, load?.by === processId ? load.beganMs : 0);
      if (verdict.is === 'stale') return asStale(next, entry, verdict.tag, verdict.sinceMs);
      return verdict.is === 'fresh' ? entry : null;
    }

    set(key: string, value: FileEntry['value'], context: { cacheControl?: object }): Promise<void> {
      const beganMs = this.#readMs.get(key) ?? this.#createdMs;
      this.#readMs.delete(key);
      const mark: Marked = { quorateLoad: { by: processId, beganMs } };
      if (value?.kind === 'FETCH') return this.#files.set(key, { ...value, ...mark }, context);
      const cacheControl = context.cacheControl && { ...context.cacheControl, ...mark };
      return this.#files.set(key, value, { ...context, ...(cacheControl && { cacheControl }) });
    }

    revalidateTag(names: string | readonly string[], durations?: Durations): Promise<void> {
      const sent = functions.updateTags([names].flat(), durations);
      this.revalidated = Promise.all([this.revalidated, sent]);
      return sent;
    }

    resetRequestCache(): void {
      this.#refreshed = undefined;
    }
  }
  return Object.assign(QuorateCacheHandler, functions);
}

/** The handler of `'use cache'`. */
function functionHandler(next: NextModules, tags: SharedTags, bytesMax: () => number) {
  let created: FunctionCache | undefined;
  const entries = () => (created ??= next.createDefaultCacheHandler(bytesMax()));
  const loads = new RunningLoads(tags.times);
  const { workAsyncStorage: storage } = next;
  tags.onStart(() => {
    const run = storage.run.bind(storage);
    storage.run = (work, ...rest) => {
      if (work) work.completedCacheInvocations ??= new RequestCalls(work, tags, loads);
      return run(work, ...rest);
    };
  });
  return {
    async get(key: string, softTags: readonly string[]): Promise<FunctionEntry | undefined> {
      const found = storage.getStore()?.completedCacheInvocations;
      const calls = found instanceof RequestCalls ? found : undefined;
      calls?.lead(key);
      // With a `cacheHandler()` for each of Next's options, the calls may belong to another one.
      await (calls?.tags === tags ? calls : tags).refresh();
      const entry = await entries().get(key, softTags);
      if (entry === undefined) return undefined;
      const verdict = tags.times.judge([...entry.tags, ...softTags], entry.timestamp);
      if (verdict.is === 'stale') return { ...entry, revalidate: -1 };
      return verdict.is === 'fresh' ? entry : undefined;
    },
    async set(key: string, pending: Promise<FunctionEntry>): Promise<void> {
      await entries().set(key, pending);
      const entry = await pending;
      tags.times.noteLoadEnd(entry.tags, entry.timestamp);
    },
    /** `get()` catches up. During a wait here, others could join a call whose key we don't know yet. */
    refreshTags: async (): Promise<void> => {},
    /** Tells Next that `get()` checks the path's tags. */
    getExpiration: async (): Promise<number> => Number.POSITIVE_INFINITY,
    updateTags(names: readonly string[], durations?: Durations): Promise<void> {
      trimManifest(next);
      return tags.revalidate(names, secondsOf(durations));
    },
  };
}

/** The class's interface cannot say "stale". Next finds that in its own table, for an entry that is older. */
function asStale(next: NextModules, entry: FileEntry, tag: string, sinceMs: number): FileEntry {
  const stale = Math.floor(sinceMs);
  trimManifest(next);
  next.tagsManifest.set(tag, { ...next.tagsManifest.get(tag), stale });
  return { ...entry, lastModified: Math.min(entry.lastModified, stale - 1) };
}

/** Next adds to its table, and never removes. No verdict depends on it. */
function trimManifest({ tagsManifest }: NextModules): void {
  if (tagsManifest.size >= manifestTagsMax) tagsManifest.clear();
}

/** A page has its tags in a header. Those of a `fetch` come with the read. */
function tagsOf(entry: FileEntry | null, { tags = [], softTags = [] }: GetContext): string[] {
  const header = entry?.value?.headers?.['x-next-cache-tags'];
  return typeof header === 'string' ? header.split(',') : [...tags, ...softTags];
}
