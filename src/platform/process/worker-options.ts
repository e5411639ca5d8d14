/**
 * Keeps the application's preloads (`--require`, `--import`, loaders) out of Quorate's worker threads.
 * They would start a second tracing agent there, or bind a port twice.
 */
import type { WorkerOptions } from 'node:worker_threads';

type Parent = Pick<NodeJS.Process, 'execArgv' | 'env'>;
type Options = Pick<WorkerOptions, 'execArgv' | 'env'>;

const preload = /^(?:-r|--require|--import|--loader|--experimental-loader)$/;
/** Yarn Plug'n'Play resolves every package through these files. */
const resolver = /[\\/]\.pnp\.(?:c?js|loader\.mjs)$/;
const takesValue =
  /^(?:-C|--conditions|--disable-warning|--allow-fs-(?:read|write)|--dns-result-order|--network-family-autoselection-attempt-timeout|--max-http-header-size)$/;
/**
 * The flags that a worker keeps: those about modules, permissions and connections. It would reject
 * process-wide flags.
 */
const inherited =
  /^--(?:preserve-symlinks|enable-source-maps|no-(?:warnings|deprecation|addons)|(?:experimental-)?permission|allow-[a-z-]+|tls-(?:min|max)-v1\.\d|(?:no-|enable-)?network-family-autoselection|(?:no-)?use-(?:env-proxy|system-ca))$/;

/**
 * Worker options without the preloads. Empty if there are none, so the worker inherits everything.
 */
export function withoutPreloads(parent: Parent = process): Options {
  return sortFlags(parent).hasPreload ? keptOptions(parent) : {};
}

/** Worker options with only the flags that it needs, which leaves out `--input-type` too. */
export function keptOptions(parent: Parent = process): Options {
  return { execArgv: sortFlags(parent).kept, env: { ...parent.env, NODE_OPTIONS: '' } };
}

function sortFlags({ execArgv, env }: Parent) {
  const words = [...wordsOf(env.NODE_OPTIONS ?? ''), ...execArgv];
  const kept: string[] = [];
  let hasPreload = false;
  for (let at = 0; at < words.length; at++) {
    const [name = '', joined] = words[at]!.split(/=(.*)/s);
    const flag = name.replaceAll('_', '-');
    const isPreload = preload.test(flag);
    if (!isPreload && !takesValue.test(flag)) {
      if (inherited.test(flag)) kept.push(words[at]!);
      continue;
    }
    const value = joined ?? words[++at] ?? '';
    if (isPreload && !resolver.test(value)) hasPreload = true;
    else kept.push(flag, value);
  }
  return { kept, hasPreload };
}

/** Splits `NODE_OPTIONS` as Node does: at spaces outside double quotes. */
function wordsOf(options: string): string[] {
  const quoted = /"((?:\\.|[^"\\])*)"/gs;
  return (options.match(/(?:"(?:\\.|[^"\\])*"|[^ "])+/gs) ?? []).map((word) =>
    word.replace(quoted, (_, inner: string) => inner.replace(/\\(.)/gs, '$1')),
  );
}
