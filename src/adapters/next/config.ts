/** The options of `next.config` that Quorate needs. Each fails late or silently if it is forgotten. */
import { wrongValue } from '../../base/known-options.ts';
import { defaultExportOf } from '../../platform/default-export.ts';

interface NextConfig {
  readonly cacheHandler?: string;
  readonly cacheHandlers?: Readonly<Record<string, string>>;
  readonly compiler?: { readonly runAfterProductionCompile?: (build: object) => unknown };
  readonly serverExternalPackages?: readonly string[];
  readonly outputFileTracingIncludes?: Readonly<Record<string, readonly string[]>>;
}

/** `output: 'standalone'` cannot trace the store's worker thread or the native binaries. */
const untraced = [
  './node_modules/quorate/dist/{lib,src,worker}/**/*.js',
  './node_modules/{@lmdb,@koromix,koffi}/**/*',
];
const absolute = /^(file:\/\/|[/\\]|[a-z]:[/\\])/i;

/**
 * Returns a Next.js configuration that uses `module` for all of its caches, keeps Quorate
 * out of the bundles, and includes it in standalone output.
 *
 * @param module the absolute path or file URL of the module whose default export is a `cacheHandler()`
 * @throws QuorateError `invalid-config`
 */
export function withQuorate<Config extends object>(config: Config, module: string): Config {
  if (typeof config !== 'object' || config === null || config instanceof Promise)
    throw wrongValue('the configuration', config, 'an object: call withQuorate() on the result');
  if (typeof module !== 'string' || !absolute.test(module))
    throw wrongValue('the module', module, "absolute, as from import.meta.resolve('./store.mjs')");
  const given: NextConfig = config;
  const { cacheHandlers = {}, outputFileTracingIncludes: includes = {} } = given;
  const other = given.cacheHandler ?? cacheHandlers.default ?? cacheHandlers.remote;
  if (other !== undefined)
    throw wrongValue('a cache handler', other, 'left out, because withQuorate() sets them');
  return {
    ...config,
    // Next loads these before a request's `cacheHandler`, and the module makes it the default one.
    cacheHandlers: { ...cacheHandlers, default: module, remote: module },
    compiler: {
      ...given.compiler,
      async runAfterProductionCompile(build: object) {
        await checkExport(module);
        await given.compiler?.runAfterProductionCompile?.(build);
      },
    },
    serverExternalPackages: [...new Set(given.serverExternalPackages).add('quorate')],
    outputFileTracingIncludes: { ...includes, '/**': [...(includes['/**'] ?? []), ...untraced] },
  };
}

/** Next accepts any export, and its replicas would then silently keep their revalidations to themselves. */
async function checkExport(module: string): Promise<void> {
  // Next sets it only a little later, and `cacheHandler()` needs it to open no store.
  process.env.NEXT_PHASE = 'phase-production-build';
  const found = await defaultExportOf(module);
  if (typeof found !== 'function' || !('updateTags' in found))
    throw wrongValue(`the default export of ${module}`, found, 'the result of cacheHandler()');
}
