/**
 * A program as few files, packages included: loading some five hundred modules one by one is half of
 * what a start costs. The library's doors stay modules of their own.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { rolldown } from 'rolldown';
import { licencesOf } from './licences.mjs';

/** Packages that hold native code, or that are found by their place: they stay where npm puts them. */
const leftOut = /^(?:node:|lmdb$|koffi$|bcryptjs$)/;

/** What is used of prom-client. The rest of it loads more of Node than a server does otherwise. */
const metrics = ['Counter', 'Gauge', 'Histogram', 'Registry'];
const onlyMetrics = {
  name: 'only-metrics',
  /** @param {string} id */
  load(id) {
    if (!/prom-client[\\/]index\.js$/.test(id)) return null;
    const from = metrics.map(
      (name) => `{ default as ${name} } from './lib/${name.toLowerCase()}.js'`,
    );
    return from.map((each) => `export ${each};`).join('\n');
  },
};

/** Descriptions of messages are kept as base64, which Node decodes without V8 compiling a loop for it. */
const quickDescriptors = {
  name: 'quick-descriptors',
  /** @param {string} code @param {string} id */
  transform(code, id) {
    if (!/protobuf[\\/]dist[\\/]esm[\\/]codegenv2[\\/]file\.js$/.test(id)) return null;
    return code.replace('base64Decode(b64)', "Buffer.from(b64, 'base64')");
  },
};

/**
 * Bundles a program that was built, with what it imports of this package.
 * @param {string} root
 * @param {string} program below dist/
 * @param {string} into a folder below the root, from where packages are found; it is emptied first
 */
export async function bundleProgram(root, program, into) {
  const bundle = await rolldown({
    input: join(root, 'dist', program),
    platform: 'node',
    resolve: { alias: { quorate: join(root, 'dist', 'src', 'index.js') } },
    external: leftOut,
    plugins: [onlyMetrics, quickDescriptors],
  });
  // Chunks take their names from what they hold: those of the last build may have had others.
  rmSync(into, { recursive: true, force: true });
  const { output } = await bundle.write({
    dir: into,
    entryFileNames: '[name].js',
    chunkFileNames: '[name].js',
    // They would be read at each start.
    comments: { jsdoc: false, annotation: false },
  });
  await bundle.close();
  const modules = output.flatMap((part) => (part.type === 'chunk' ? part.moduleIds : []));
  writeFileSync(join(into, 'LICENSES.txt'), licencesOf(modules));
}
