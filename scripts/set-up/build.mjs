/**
 * Compiles into dist/ with tsc and bundles the CLI. The build is skipped if a fingerprint of the
 * sources' names, sizes and times matches that of the last successful build. Types are not checked
 * here, which halves tsc's time: `npm test` checks them.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join, relative, sep } from 'node:path';
import { compilerEnvironment, compilerFlags } from './compiler.mjs';
import { buildPages } from './page.mjs';

/** The folders that tsconfig.build.json compiles, and the files that affect the build. */
const sourceFolders = ['src', 'bench', 'systems', 'test', 'web'];
/** Each web page's folder, and the sources it depends on besides `package-lock.json`. */
const pages = [
  { folder: 'web', sources: ['web', join('src', 'console')] },
  // The laboratory page runs cluster members in the browser, so it depends on src/ too.
  { folder: join('web', 'lab'), sources: ['web', 'src'] },
];
const bundlers = ['bundle.mjs', 'licences.mjs'].map((name) => join('scripts', 'set-up', name));
const settingsFiles = [
  'package.json',
  'package-lock.json',
  'tsconfig.json',
  'tsconfig.build.json',
  ...bundlers,
];

/** @param {string} root */
export function buildIsCurrent(root) {
  const stamp = stampPath(root);
  return existsSync(stamp) && readFileSync(stamp, 'utf8') === fingerprint(root);
}

/**
 * Compiles changed sources and removes output whose source was deleted.
 * @param {string} root
 * @returns {Promise<string | undefined>} an error message, or undefined on success
 */
export async function runBuild(root) {
  const dist = join(root, 'dist');
  // A finished build writes a stamp file. Without one, dist/ may be incomplete.
  if (!existsSync(stampPath(root))) rmSync(dist, { recursive: true, force: true });
  mkdirSync(dist, { recursive: true });
  // Fingerprint first, so that a source that changes while tsc runs is rebuilt next time.
  const before = fingerprint(root);
  rmSync(stampPath(root), { force: true });
  const building = buildPages(
    root,
    pages.map(({ folder, sources }) => {
      return { folder, fingerprint: fingerprint(root, sources, ['package-lock.json']) };
    }),
  );
  const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  const result = spawnSync(process.execPath, [tsc, '-p', 'tsconfig.build.json', ...compilerFlags], {
    cwd: root,
    env: { ...process.env, ...compilerEnvironment },
    stdio: ['ignore', 'inherit', 'inherit'],
  });
  const arePagesBuilt = await building;
  if (result.status !== 0 || !arePagesBuilt) return 'The build failed; see above.';
  for (const orphan of orphans(root)) rmSync(orphan);
  // Imported late: it needs a package that a fresh clone lacks when this file is loaded.
  const { bundleCommonJs, bundleLibrary, bundleProgram } = await import('./bundle.mjs');
  await bundleProgram(root, join('src', 'cli', 'main.ts'), bundlePath(root));
  await bundleLibrary(root);
  await bundleCommonJs(root, join(dist, 'cjs'));
  writeFileSync(stampPath(root), before);
  return undefined;
}

/** @param {string} root */
function bundlePath(root) {
  return join(root, 'dist', 'cli');
}

/** @param {string} root */
function stampPath(root) {
  return join(root, 'dist', '.stamp');
}

/** @param {string} root */
function fingerprint(root, folders = sourceFolders, files = settingsFiles) {
  const hash = createHash('sha256');
  const sources = folders.flatMap((folder) => filesBelow(join(root, folder)));
  const settings = files.map((name) => join(root, name));
  for (const path of [...settings, ...sources].sort()) {
    if (path.endsWith('.test.ts')) continue;
    const { size, mtimeMs } = statSync(path);
    hash.update(`${relative(root, path)} ${size} ${mtimeMs}\n`);
  }
  return hash.digest('hex');
}

/**
 * Files in dist/ whose source was deleted. tsc leaves them, and a program could still import them.
 * @param {string} root
 */
function orphans(root) {
  const dist = join(root, 'dist');
  return filesBelow(dist).filter((path) => {
    const isBundled = [bundlePath(root), join(dist, 'console')].some((folder) =>
      path.startsWith(folder + sep),
    );
    if (isBundled) return false;
    const stem = /^(.*?)(?:\.d\.ts|\.js)(?:\.map)?$/.exec(path)?.[1];
    return stem !== undefined && !existsSync(`${join(root, relative(dist, stem))}.ts`);
  });
}

/**
 * @param {string} folder
 * @returns {string[]} absolute paths; empty if the folder does not exist
 */
function filesBelow(folder) {
  if (!existsSync(folder)) return [];
  return readdirSync(folder, { withFileTypes: true }).flatMap((item) => {
    const path = `${folder}${sep}${item.name}`;
    return item.isDirectory() ? filesBelow(path) : [path];
  });
}
