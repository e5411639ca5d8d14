/**
 * A program as few files, packages included: loading some five hundred modules one by one is half of
 * what a start costs. The library's doors stay modules of their own.
 */
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { basename, isAbsolute, join } from 'node:path';
import { rolldown } from 'rolldown';
import { licencesOf } from './licences.mjs';

/** Packages that hold native code, or that are found by their place: they stay where npm puts them. */
const leftOut = /^(?:node:|lmdb$|koffi$|bcryptjs$)/;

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
    plugins: [quickDescriptors],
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

/**
 * Bundles the entry points as CommonJS, for loaders that cannot `require` an ES module, such as Jest's.
 * Node and bundlers resolve `require` to the ES modules, so a program has one copy of each class.
 * @param {string} root
 * @param {string} into emptied first
 */
export async function bundleCommonJs(root, into) {
  const built = join(root, 'dist', 'src');
  const entries = readdirSync(built).filter((name) => name.endsWith('.js'));
  const bundle = await rolldown({
    input: entries.map((name) => join(built, name)),
    platform: 'node',
    external: (id) => !id.startsWith('.') && !isAbsolute(id),
  });
  rmSync(into, { recursive: true, force: true });
  await bundle.write({
    dir: into,
    format: 'cjs',
    exports: 'named',
    strict: true,
    keepNames: true,
    entryFileNames: '[name].cjs',
    chunkFileNames: 'chunks/[name].cjs',
    // Jest supports `import()` only behind a Node flag.
    dynamicImportInCjs: false,
    comments: { jsdoc: false, annotation: false },
  });
  await bundle.close();
  for (const name of entries) {
    writeFileSync(
      join(into, `${basename(name, '.js')}.d.cts`),
      `export * from '../src/${name}';\n`,
    );
  }
}
