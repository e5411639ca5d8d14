/** Bundles the CLI and the library, because loading hundreds of modules dominates startup time. */
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { basename, isAbsolute, join } from 'node:path';
import { rolldown } from 'rolldown';
import { licencesOf } from './licences.mjs';

/** Not bundled: packages that contain native code or are located by their path. */
const leftOut = /^(?:node:|lmdb$|koffi$|bcryptjs$)/;

/**
 * A bundler plugin that makes the protobuf runtime decode its base64 descriptors with `Buffer`.
 * That starts faster than the runtime's own decoder, which V8 must compile first.
 */
const quickDescriptors = {
  name: 'quick-descriptors',
  /** @param {string} code @param {string} id */
  transform(code, id) {
    if (!/protobuf[\\/]dist[\\/]esm[\\/]codegenv2[\\/]file\.js$/.test(id)) return null;
    return { code: code.replace('base64Decode(b64)', "Buffer.from(b64, 'base64')"), map: null };
  },
};

/**
 * A bundler plugin that drops the Prometheus client's exports that the CLI does not use. They load zlib and
 * OpenTelemetry at startup, and Rolldown cannot tell that they are unused.
 */
const metricClassesOnly = {
  name: 'metric-classes-only',
  /** @param {string} code @param {string} id */
  transform(code, id) {
    if (!/@prometheus-io[\\/]client[\\/]index\.js$/.test(id)) return null;
    const unused = /^exports\.(?:Pushgateway|Summary|collectDefaultMetrics|\w+Registry) = .*$/gm;
    return { code: code.replace(unused, ''), map: null };
  },
};

/**
 * A bundler plugin that patches how Rolldown lists a module's exports. Its `for…in` loop throws if
 * the application has added properties to `Object.prototype`.
 */
const ownExports = {
  name: 'own-exports',
  /** @param {string} code */
  renderChunk(code) {
    const loop = 'for (var name in all)';
    if (!code.includes(loop)) return null;
    return { code: code.replace(loop, 'for (var name of Object.keys(all))'), map: null };
  },
};

/**
 * A bundler plugin that escapes the characters beyond ASCII. V8 keeps a module's source in each thread
 * that loads it, and a single character beyond Latin-1 doubles its size. Rolldown undoes this in quoted strings.
 */
const asciiOnly = {
  name: 'ascii-only',
  /** @param {string} code */
  renderChunk(code) {
    const escaped = code.replace(
      /[\u0080-\uffff]/g,
      (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
    );
    return { code: escaped, map: null };
  },
};

/**
 * Bundles a program together with its imports from this package.
 * @param {string} root
 * @param {string} program relative to the root
 * @param {string} into emptied first; must be below the root, so that packages resolve
 */
export async function bundleProgram(root, program, into) {
  const bundle = await rolldown({
    input: join(root, program),
    platform: 'node',
    resolve: { alias: { quorate: join(root, 'dist', 'src', 'index.js') } },
    external: leftOut,
    plugins: [quickDescriptors, ownExports, metricClassesOnly],
  });
  // Chunk names depend on their content, so the last build may have left other files.
  rmSync(into, { recursive: true, force: true });
  const { output } = await bundle.write({
    dir: into,
    entryFileNames: '[name].js',
    chunkFileNames: '[name].js',
    // Strip comments, because Node would parse them on every start.
    comments: { jsdoc: false, annotation: false },
  });
  await bundle.close();
  writeLicences(output, into);
}

/**
 * Replaces the compiled entry points in dist/src with bundles that share the chunks in dist/lib.
 * The other modules in dist/src stay for the benchmarks and the tests, and are not published.
 * @param {string} root
 */
export async function bundleLibrary(root) {
  // `base/errors` is a bundle entry too, so that bundled and unbundled code share one error class.
  const shared = ['worker/main', 'base/errors'].filter((name) =>
    existsSync(join(root, 'src', `${name}.ts`)),
  );
  const bundle = await rolldown({
    input: Object.fromEntries(
      [...entryNames(root), ...shared].map((name) => [name, join(root, 'src', `${name}.ts`)]),
    ),
    platform: 'node',
    // Bundle the protobuf runtime too, because it would load some seventy modules.
    external: (id) => isPackage(id) && !id.startsWith('@bufbuild/protobuf'),
    preserveEntrySignatures: 'strict',
    plugins: [quickDescriptors, ownExports, asciiOnly],
  });
  const chunks = join(root, 'dist', 'lib');
  rmSync(chunks, { recursive: true, force: true });
  mkdirSync(chunks);
  const { output } = await bundle.write({
    dir: join(root, 'dist'),
    entryFileNames: 'src/[name].js',
    chunkFileNames: 'lib/[name].js',
    keepNames: true,
    sourcemap: true,
    sourcemapExcludeSources: true,
    comments: { jsdoc: false },
  });
  await bundle.close();
  writeLicences(output, chunks);
}

/**
 * Bundles the entry points as CommonJS, for loaders that cannot `require` an ES module, such as Jest's.
 * Node and bundlers resolve `require` to the ES modules, so a program has one copy of each class.
 * @param {string} root
 * @param {string} into emptied first
 */
export async function bundleCommonJs(root, into) {
  const entries = entryNames(root);
  const bundle = await rolldown({
    input: entries.map((name) => join(root, 'src', `${name}.ts`)),
    platform: 'node',
    external: isPackage,
    plugins: [ownExports],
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
    // Turn `import()` into `require()`, because Jest supports `import()` only with a Node flag.
    dynamicImportInCjs: false,
    comments: { jsdoc: false, annotation: false },
  });
  await bundle.close();
  // With `module: node16`, TypeScript reports this import of an ES module, but reads its types.
  const allowed = '// @ts-ignore\n';
  for (const name of entries) {
    writeFileSync(join(into, `${name}.d.cts`), `${allowed}export * from '../src/${name}.js';\n`);
  }
}

/** @param {string} root */
function entryNames(root) {
  return readdirSync(join(root, 'src'))
    .filter((name) => /(?<!\.test)\.ts$/.test(name))
    .map((name) => basename(name, '.ts'));
}

/** @param {string} id */
function isPackage(id) {
  return !id.startsWith('.') && !isAbsolute(id);
}

/** @param {import('rolldown').RolldownOutput['output']} output @param {string} into */
function writeLicences(output, into) {
  const modules = output.flatMap((part) => (part.type === 'chunk' ? part.moduleIds : []));
  writeFileSync(join(into, 'LICENSES.txt'), licencesOf(modules));
}
