/** The private modules of Next that we use, and the parts of its interfaces that we read. */
import { QuorateError } from '../../base/errors.ts';
import { AsyncLocalStorage } from '../../platform/process/async-context.ts';

export interface Durations {
  /** In seconds. */
  readonly expire?: number;
}

/** A page, a route's response, or the result of `fetch` or `unstable_cache`. */
export interface FileEntry {
  readonly lastModified: number;
  readonly value: { readonly kind: string; readonly headers?: Record<string, unknown> } | null;
  readonly cacheControl?: object;
}

export interface GetContext {
  readonly kind?: string;
  readonly tags?: readonly string[];
  readonly softTags?: readonly string[];
}

export interface SetContext extends GetContext {
  readonly cacheControl?: object;
}

export interface FileCache {
  get(key: string, context: GetContext): Promise<FileEntry | null>;
  set(key: string, value: FileEntry['value'], context: SetContext): Promise<void>;
}

export interface FileCacheContext {
  readonly serverDistDir: string;
  readonly maxMemoryCacheSize?: number;
}

/** The result of a `'use cache'` function. `timestamp` is when the call began. */
export interface FunctionEntry {
  readonly tags: readonly string[];
  readonly timestamp: number;
  readonly revalidate: number;
}

export interface FunctionCache {
  get(key: string, softTags: readonly string[]): Promise<FunctionEntry | undefined>;
  set(key: string, entry: Promise<FunctionEntry>): Promise<void>;
}

export interface CallResult {
  readonly entry?: { readonly pendingMetadata: unknown; readonly pendingCompletion?: unknown };
}

/** The state of a request. */
export interface WorkStore {
  readonly pendingCacheInvocations?: Map<string, Promise<CallResult>>;
  pendingRevalidatedTags?: unknown[];
  readonly incrementalCache?: unknown;
  readonly cacheLifeProfiles?: unknown;
  readonly afterContext?: {
    readonly isRequestClosed: boolean;
    executeRevalidations(work: WorkStore): unknown;
    /** As `after()` with a promise: a shutdown waits for it, and its failure is logged. */
    addThenable(task: Promise<unknown>): void;
  };
  completedCacheInvocations?: Map<string, Promise<CallResult>>;
}

interface WithHandler {
  readonly incrementalCache: {
    readonly requestHeaders?: object;
    /** Ours, unless the application uses Quorate only for `'use cache'`. */
    readonly cacheHandler: { refresh?(): Promise<void>; readonly revalidated?: unknown };
  };
}

export interface ResponseCache {
  readonly getBatcher: { readonly pending: Map<string, unknown> };
  readonly revalidateBatcher: { readonly pending: Map<string, unknown> };
  get(key: string | null, render: unknown, context: WithHandler): Promise<unknown>;
  revalidate(key: string, ...rest: unknown[]): Promise<unknown>;
}

export interface NextResponse {
  readonly headersSent: boolean;
  setHeader(name: string, value: string): unknown;
}

export interface RouteModule {
  prepare(
    request: { readonly headers: object },
    response: NextResponse | null,
    ...rest: unknown[]
  ): unknown;
  getResponseCache(request: unknown): ResponseCache;
  /** Only a route handler has it. */
  handle?(request: unknown, context: { readonly renderOpts: WithHandler }): Promise<unknown>;
}

export interface NextServer {
  findPageComponents(page: {
    readonly isAppPath: boolean;
  }): Promise<{ readonly components: { readonly routeModule?: RouteModule } } | null>;
  close(): Promise<void>;
}

export interface NextModules {
  readonly FileSystemCache: new (context: FileCacheContext) => FileCache;
  readonly createDefaultCacheHandler: (bytesMax: number) => FunctionCache;
  readonly tagsManifest: Map<string, { stale?: number }>;
  readonly workAsyncStorage: {
    getStore(): WorkStore | undefined;
    run(store: WorkStore | undefined, ...rest: unknown[]): unknown;
  };
  /**
   * Makes `cacheHandlers.default` the `cacheHandler` too, in the way of hosting platforms. Next would import
   * one that its configuration names three times for each request.
   *
   * @param handler takes the place of `cacheHandlers.default`, which then needs no private module
   */
  shareDefaultHandler(handler?: object): void;
  /** The prototype. Loading it changes the process's globals, so only a process that runs it may ask. */
  server(): NextServer;
  /** Checks what no module exports. Only the build can, because standalone output lacks these files. */
  checkSources(textOf: (name: string) => string): void;
}

/** If Next renamed one of them, requests would silently join old loads, or lose a late revalidation. */
const usedNames = {
  'use-cache/use-cache-wrapper': [
    'completedCacheInvocations',
    'pendingCacheInvocations',
    'pendingCompletion',
  ],
  'route-modules/route-module': ['getResponseCache', 'prepare(req, res'],
  'web/spec-extension/revalidate': ['pendingRevalidatedTags.push'],
  'after/after-context': ['isRequestClosed', 'executeRevalidations(workStore)', 'addThenable'],
  'route-modules/app-route/module': ['async handle'],
  'load-components': ['routeModule'],
  'next-server': ['isAppPath'],
};

const supported = 'Next.js 16.5 or later';
/** Even without the wrapping, the handler is made of these. */
const essential = /^lib\/(incremental-cache|cache-handlers)\//;
const wayOut =
  ', or pass `wrapNext: false` to cacheHandler(). A request may then share a load that began before a revalidation';

/** @throws QuorateError `invalid-config` if Next is missing, or has changed one of them */
export function nextModules(load: (name: string) => unknown): NextModules {
  const { version = '' } = Object(load('next/package.json'));
  const unsupported = (cause: string) =>
    new QuorateError('invalid-config', `quorate/next needs ${supported}, but ${cause}`);
  if (version === '') throw unsupported('found none: install it');
  const [major, minor] = version.split('.').map(Number);
  if (major < 16 || (major === 16 && minor < 5)) throw unsupported(`found ${version}: upgrade it`);
  const changed = (name: string, file: string, hasWayOut = !essential.test(file)) =>
    unsupported(
      `${version} has changed ${name} in ${file}.js: upgrade Quorate${hasWayOut ? wayOut : ''}`,
    );
  const read = <Found>(file: string, name: string, isValid: (found: never) => boolean): Found => {
    const found = Object(load(`next/dist/server/${file}.js`))[name];
    if (isValid(found as never)) return found;
    throw changed(name, file);
  };
  const has = (found: unknown, ...methods: string[]): boolean =>
    methods.every((name) => typeof Object(found)[name] === 'function');
  const isCache = (found: unknown): boolean => has(found, 'get', 'set');
  // Next's modules expect it there, and an application may load us before Next has set it.
  if (!('AsyncLocalStorage' in globalThis)) Object.assign(globalThis, { AsyncLocalStorage });
  return {
    FileSystemCache: read('lib/incremental-cache/file-system-cache', 'default', (found) =>
      isCache(Object(found).prototype),
    ),
    createDefaultCacheHandler: read(
      'lib/cache-handlers/default',
      'createDefaultCacheHandler',
      (found: unknown) => typeof found === 'function' && isCache(found(0)),
    ),
    tagsManifest: read('lib/incremental-cache/tags-manifest.external', 'tagsManifest', isCache),
    get workAsyncStorage() {
      return read<NextModules['workAsyncStorage']>(
        'app-render/work-async-storage.external',
        'workAsyncStorage',
        (found) => has(found, 'run', 'getStore'),
      );
    },
    shareDefaultHandler(handler) {
      const entries = handler
        ? () => Object.entries({ default: handler })
        : read<() => Iterable<[string, unknown]> | undefined>(
            'use-cache/handlers',
            'getCacheHandlerEntries',
            (found) => typeof found === 'function',
          );
      const symbol = Symbol.for('@next/cache-handlers');
      const platform = Reflect.get(globalThis, symbol) ?? {};
      Reflect.set(globalThis, symbol, platform);
      const use = (get: () => unknown) =>
        Object.defineProperty(platform, 'FetchCache', { get, configurable: true });
      class Probe {}
      use(() => Probe);
      const options = { requestHeaders: {}, previewProps: {}, prerenderManifest: {} };
      const file = 'lib/incremental-cache/index';
      read(file, 'IncrementalCache', (found) => {
        const cache = made(found, options);
        if (cache !== undefined) return cache.cacheHandler instanceof Probe;
        // That it needs other options does not show that it ignores the handler.
        if (handler === undefined) throw changed('IncrementalCache', file, true);
        return true;
      });
      use(() => {
        for (const [kind, each] of entries() ?? [])
          if (kind === 'default' && typeof each === 'function') return each;
        return undefined;
      });
    },
    server() {
      read('response-cache/index', 'default', (found) => {
        const cache = made(found, { route: 'image' }) ?? {};
        const tables = [cache.getBatcher?.pending, cache.revalidateBatcher?.pending];
        return has(cache, 'get', 'revalidate') && tables.every((each) => each instanceof Map);
      });
      return read<{ prototype: NextServer }>('next-server', 'default', (found) =>
        has(Object(found).prototype, 'findPageComponents', 'close'),
      ).prototype;
    },
    checkSources(textOf) {
      for (const [file, names] of Object.entries(usedNames)) {
        const text = textOf(`next/dist/server/${file}.js`);
        for (const name of names) if (!text.includes(name)) throw changed(name, file);
      }
    },
  };
}

/** Undefined if the constructor no longer accepts these options. */
function made(found: unknown, options: object) {
  try {
    return typeof found === 'function' ? Reflect.construct(found, [options]) : {};
  } catch {
    return undefined;
  }
}
