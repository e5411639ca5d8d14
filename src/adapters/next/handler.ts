/**
 * Next's two cache interfaces in one export: the class is a `cacheHandler`, and its static methods are one of the
 * `cacheHandlers`. Next's own caches hold the entries, and `tag-times.ts` decides which of them may be served.
 */
import { notConfigured } from './config.ts';
import { guardLateRevalidations } from './late-revalidations.ts';
import type {
  Durations,
  FileCache,
  FileCacheContext,
  FileEntry,
  FunctionCache,
  FunctionEntry,
  GetContext,
  NextModules,
  SetContext,
} from './next-modules.ts';
import { RequestCalls } from './request-calls.ts';
import { RunningLoads } from './running-loads.ts';
import type { SharedTags } from './shared-tags.ts';
import type { Origin, Position } from './tag-times.ts';

/**
 * Next dates a page or a `fetch` when it is stored, which hides a revalidation during its load. So we add when
 * the load began, to the part that Next keeps whole in memory and on disk: a `fetch`'s value, a page's `cacheControl`.
 */
interface Marked {
  readonly quorateLoad?: LoadStart & { readonly by: string };
}

interface LoadStart {
  readonly beganMs: number;
  /** For other processes on the same disk. Release 0.9 wrote none. */
  readonly position?: Position | undefined;
}

export interface HandlerInit {
  /** Differs for every process that may have written to the same disk. */
  readonly processId: string;
  readonly wrapsNext: boolean;
  /** Undefined if the build was made without `withQuorate()`. */
  buildBeganMs(serverDistDir: string): number | undefined;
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

export function sharedHandler(next: NextModules, tags: SharedTags, init: HandlerInit): Handler {
  const { nowMs, times } = tags;
  const { processId, wrapsNext } = init;
  const startNow = (): LoadStart => ({ beganMs: nowMs(), position: times.position });
  let builtMs: number | undefined;
  /** Only the class is told the size, and a request constructs it before it calls a function. */
  let bytesMax = bytesMaxDefault;
  const functions = functionHandler(next, tags, wrapsNext, () => bytesMax);

  function originOf({ value, cacheControl, lastModified }: FileEntry): Origin {
    const isFetch = value?.kind === 'FETCH';
    const load = ((isFetch ? value : cacheControl) as Marked | undefined)?.quorateLoad;
    if (load?.by === processId) return { by: 'this process', beganMs: load.beganMs };
    if (load !== undefined) return { by: 'another process', position: load.position };
    // A volume can keep the `fetch` cache of an earlier build.
    return { by: 'the build', beganMs: isFetch && lastModified < builtMs! ? 0 : builtMs! };
  }

  /** Next constructs it for each request. */
  class QuorateCacheHandler {
    readonly #files: FileCache;
    readonly #created = startNow();
    /** By key, the first `get()` that no `set()` has followed. A load begins after it. */
    readonly #reads = new Map<string, LoadStart>();
    /** The keys of entries that were served before the tags were known, and must stay. */
    readonly #unchecked = new Set<string>();
    #refreshed: Promise<void> | undefined;
    /** Resolves when the request's revalidations so far are acknowledged, or the store is late. */
    revalidated: Promise<unknown> | undefined;

    constructor(context: FileCacheContext) {
      builtMs ??= init.buildBeganMs(context.serverDistDir);
      if (builtMs === undefined) throw notConfigured();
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
      if (context.kind === 'PAGES' || (entry !== null && names.length === 0)) return entry;
      await this.refresh();
      this.#reads.getOrInsert(key, startNow());
      if (entry === null) return null;
      const verdict = times.judge(names, originOf(entry));
      if (verdict.is === 'stale') return asStale(next, entry, verdict.tag, verdict.sinceMs);
      if (verdict.is !== 'unchecked') return verdict.is === 'fresh' ? entry : null;
      this.#unchecked.add(key);
      // With its real age, Next might render it again for every request.
      return { ...(wrapsNext ? entry : withNoStore(entry)), lastModified: nowMs() };
    }

    async set(key: string, value: FileEntry['value'], context: SetContext): Promise<void> {
      const { beganMs, position } = this.#reads.get(key) ?? this.#created;
      this.#reads.delete(key);
      if (this.#unchecked.delete(key)) return;
      // Only this process knows whether the load has joined a call that a revalidation overtook.
      const verdict = times.judge(tagsOf({ value }, context), { by: 'this process', beganMs });
      const shared = verdict.is === 'fresh' ? position : undefined;
      const mark: Marked = { quorateLoad: { by: processId, beganMs, position: shared } };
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
function functionHandler(
  next: NextModules,
  tags: SharedTags,
  wrapsNext: boolean,
  bytesMax: () => number,
) {
  let created: FunctionCache | undefined;
  const entries = () => (created ??= next.createDefaultCacheHandler(bytesMax()));
  const loads = new RunningLoads(tags.times);
  const storage = wrapsNext ? next.workAsyncStorage : undefined;
  tags.onStart(() => {
    if (storage === undefined) return;
    guardLateRevalidations(storage);
    const run = storage.run.bind(storage);
    storage.run = (work, ...rest) => {
      if (work) work.completedCacheInvocations ??= new RequestCalls(work, tags, loads);
      return run(work, ...rest);
    };
  });
  return {
    async get(key: string, softTags: readonly string[]): Promise<FunctionEntry | undefined> {
      const found = storage?.getStore()?.completedCacheInvocations;
      const calls = found instanceof RequestCalls ? found : undefined;
      calls?.lead(key);
      // With a `cacheHandler()` for each of Next's options, the calls may belong to another one.
      await (calls?.tags === tags ? calls : tags).refresh();
      const entry = await entries().get(key, softTags);
      if (entry === undefined) return undefined;
      const verdict = tags.times.judge([...entry.tags, ...softTags], {
        by: 'this process',
        beganMs: entry.timestamp,
      });
      if (verdict.is === 'stale') return { ...entry, revalidate: -1 };
      return verdict.is === 'expired' ? undefined : entry;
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

/** Where `next-server.ts` cannot set the header. Next leaves it out of the response to a prefetch. */
function withNoStore(entry: FileEntry): FileEntry {
  const { value } = entry;
  if (value?.headers === undefined) return entry;
  return {
    ...entry,
    value: { ...value, headers: { ...value.headers, 'cache-control': 'no-store' } },
  };
}

/** Next adds to its table, and never removes. No verdict depends on it. */
function trimManifest({ tagsManifest }: NextModules): void {
  if (tagsManifest.size >= manifestTagsMax) tagsManifest.clear();
}

/** A page has its tags in a header. Those of a `fetch` come with the read. */
function tagsOf(
  entry: Pick<FileEntry, 'value'> | null,
  { tags = [], softTags = [] }: GetContext,
): string[] {
  const header = entry?.value?.headers?.['x-next-cache-tags'];
  return typeof header === 'string' ? header.split(',') : [...tags, ...softTags];
}
