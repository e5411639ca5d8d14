/**
 * Locates the console's built assets in the package, whether this module runs unbundled, in the CLI
 * bundle or in an application's bundle.
 */
import { readdir, readFile } from 'node:fs/promises';
import { dirname, extname, join } from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import type { PageFile } from '../../ports/console-page.ts';
import { packageRequire } from '../package-require.ts';

const types: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
};

let files: Promise<ReadonlyMap<string, PageFile>> | undefined;

/** See `ReadConsolePage`. The assets are read on first use and cached. */
export function readConsolePage(): Promise<ReadonlyMap<string, PageFile>> {
  files ??= read().catch((cause: unknown) => {
    files = undefined;
    const text =
      "the web console's assets were not found: mark quorate as external in your bundler";
    throw new QuorateError('file-not-found', text, { cause });
  });
  return files;
}

async function read(): Promise<ReadonlyMap<string, PageFile>> {
  const manifest = packageRequire().resolve('quorate/package.json');
  const folder = join(dirname(manifest), 'dist', 'console');
  const names = (await readdir(folder)).filter((name) => extname(name) in types);
  const texts = await Promise.all(names.map((name) => readFile(join(folder, name), 'utf8')));
  return new Map(
    names.map((name, at) => [name, { text: texts[at]!, type: types[extname(name)]! }]),
  );
}
