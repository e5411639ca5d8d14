/** The options of `next.config` that Quorate needs. Each fails late or silently if it is forgotten. */
import { QuorateError } from '../../base/errors.ts';
import { wrongValue } from '../../base/known-options.ts';
import { defaultExportOf } from '../../platform/default-export.ts';
import { addToTraces, type NextBuild, recordBuild } from '../../platform/next-output.ts';

interface NextConfig {
  readonly cacheHandler?: string;
  readonly cacheHandlers?: Readonly<Record<string, string>>;
  readonly compiler?: { readonly runAfterProductionCompile?: (build: object) => unknown };
  readonly serverExternalPackages?: readonly string[];
  readonly output?: string;
}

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
  const { cacheHandlers = {} } = given;
  const other = given.cacheHandler ?? cacheHandlers.default ?? cacheHandlers.remote;
  if (other !== undefined)
    throw wrongValue('a cache handler', other, 'left out, because withQuorate() sets them');
  // The build's workers inherit it.
  process.env.__QUORATE_NEXT_CONFIGURED = 'true';
  return {
    ...config,
    // Next loads these before a request's `cacheHandler`, and the module makes it the default one.
    cacheHandlers: { ...cacheHandlers, default: module, remote: module },
    compiler: {
      ...given.compiler,
      async runAfterProductionCompile(build: NextBuild) {
        await checkExport(module);
        recordBuild(build);
        addToTraces(build, given.output === 'standalone');
        await given.compiler?.runAfterProductionCompile?.(build);
      },
    },
    serverExternalPackages: [...new Set(given.serverExternalPackages).add('quorate')],
  };
}

/** Some of Next's caches would then miss the revalidations. */
export const notConfigured = (): QuorateError =>
  new QuorateError(
    'invalid-config',
    'cacheHandler() needs withQuorate(): call it in next.config, instead of setting `cacheHandler` or `cacheHandlers`, and build again',
  );

/** Next accepts any export, and its replicas would then silently keep their revalidations to themselves. */
async function checkExport(module: string): Promise<void> {
  // Next sets it only a little later, and `cacheHandler()` needs it to open no store.
  process.env.NEXT_PHASE = 'phase-production-build';
  const found = await defaultExportOf(module);
  if (typeof found !== 'function' || !('updateTags' in found))
    throw wrongValue(`the default export of ${module}`, found, 'the result of cacheHandler()');
}
