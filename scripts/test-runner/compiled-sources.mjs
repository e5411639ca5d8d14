/**
 * Lets Node load the product's modules itself. Otherwise vitest rewrites each of them, and every test
 * process fetches hundreds from the main process, one at a time.
 */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative, resolve, sep } from 'node:path';
import { transformSync } from 'rolldown/utils';
import { root } from '../set-up/root.mjs';

const sources = join(root, 'src');
const isSource = (/** @type {string} */ path) =>
  path.startsWith(sources + sep) && /(?<!\.test)\.ts$/.test(path);
/** @param {string} folder @param {string} source */
const compiledPath = (folder, source) =>
  join(folder, relative(root, source)).replace(/\.ts$/, '.js');

/**
 * Strips the types from src/. The build won't do, because its entry points are bundles.
 * @param {string} folder below the root, so that packages resolve
 */
export function compileSources(folder) {
  const names = readdirSync(sources, { recursive: true, encoding: 'utf8' });
  for (const source of names.map((name) => join(sources, name)).filter(isSource)) {
    const { code, map, errors } = transformSync(source, readFileSync(source, 'utf8'), {
      tsconfig: false,
      target: 'node26',
      sourcemap: true,
      typescript: { rewriteImportExtensions: true, onlyRemoveTypeImports: true },
    });
    if (errors.length > 0) throw errors[0];
    const path = compiledPath(folder, source);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, `${code}\n//# sourceMappingURL=${basename(path)}.map\n`);
    writeFileSync(`${path}.map`, JSON.stringify({ ...map, sources: [source], sourcesContent: [] }));
  }
  // For each import, Node parses the `exports` of the nearest package.json, and ours take a third of
  // the loading time. Only platform/ needs them, to find the package by its name.
  for (const layer of readdirSync(join(folder, 'src'), { withFileTypes: true })) {
    if (layer.isDirectory() && layer.name !== 'platform')
      writeFileSync(join(folder, 'src', layer.name, 'package.json'), '{ "type": "module" }');
  }
}

/**
 * Points the tests' imports at the output of {@link compileSources}.
 * @param {string} folder
 * @returns {import('vite').Plugin}
 */
export function compiledSources(folder) {
  return {
    name: 'compiled-sources',
    enforce: 'pre',
    resolveId(specifier, importer) {
      if (importer === undefined || !specifier.startsWith('.')) return null;
      const path = resolve(dirname(importer), specifier);
      return isSource(path) ? compiledPath(folder, path).split(sep).join('/') : null;
    },
  };
}
