/** The three private modules of Next that hold its entries, and the parts of its interfaces that we read. */
import { QuorateError } from '../../base/errors.ts';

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
  readonly tags?: readonly string[];
  readonly softTags?: readonly string[];
}

export interface FileCache {
  get(key: string, context: GetContext): Promise<FileEntry | null>;
  set(key: string, value: FileEntry['value'], context: { cacheControl?: object }): Promise<void>;
}

export interface FileCacheContext {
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

export interface NextModules {
  readonly FileSystemCache: new (context: FileCacheContext) => FileCache;
  readonly createDefaultCacheHandler: (bytesMax: number) => FunctionCache;
  readonly tagsManifest: Map<string, { stale?: number }>;
}

const supported = 'Next.js 16.5 or a later 16';

/** @throws QuorateError `invalid-config` if Next is missing, or has changed one of them */
export function nextModules(load: (name: string) => unknown): NextModules {
  const { version = '' } = Object(load('next/package.json'));
  const unsupported = (cause: string) =>
    new QuorateError('invalid-config', `quorate/next needs ${supported}, but ${cause}`);
  if (version === '') throw unsupported('found none: install it');
  const [major, minor] = version.split('.').map(Number);
  if (major < 16 || (major === 16 && minor < 5)) throw unsupported(`found ${version}: upgrade it`);
  const read = <Found>(file: string, name: string, isValid: (found: never) => boolean): Found => {
    const found = Object(load(`next/dist/server/lib/${file}.js`))[name];
    if (isValid(found as never)) return found;
    throw unsupported(`${version} has changed ${name} in ${file}.js: upgrade Quorate`);
  };
  const isCache = (found: Partial<FileCache> | undefined): boolean =>
    typeof found?.get === 'function' && typeof found.set === 'function';
  return {
    FileSystemCache: read('incremental-cache/file-system-cache', 'default', (found) =>
      isCache(Object(found).prototype),
    ),
    createDefaultCacheHandler: read(
      'cache-handlers/default',
      'createDefaultCacheHandler',
      (found: unknown) => typeof found === 'function' && isCache(found(0)),
    ),
    tagsManifest: read('incremental-cache/tags-manifest.external', 'tagsManifest', isCache),
  };
}
