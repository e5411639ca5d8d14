/** Built checkouts of the releases, made from the repository's history and cached in `.cache/`. */
import { execFile, spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';

/** The released commits, oldest first. */
export const releases = [
  'b2e5ee1',
  '350120c',
  'e5ad7aa',
  'a8fd7da8',
  'b235f3d3',
  'c5ea54b4',
  '01d60b18',
  '5f9d711c',
  'd325c1ad',
] as const;
export type Release = (typeof releases)[number];
export const latestRelease = releases.at(-1)!;

// Found by name, because benchmarks run this file from dist/.
const root = path.dirname(createRequire(import.meta.url).resolve('quorate/package.json'));
const run = promisify(execFile);
const buildScript = `
  const { runBuild } = await import('./scripts/set-up/build.mjs');
  const failure = await runBuild(process.cwd());
  if (failure !== undefined) throw new Error(failure);`;

/**
 * Returns the directory of the release's built checkout, or skips the test in a shallow clone. Safe
 * to call in parallel: a caller waits for a build in progress. If two still build at once, each
 * uses a private directory, and the first to rename it into place wins.
 */
export async function releasedCheckout(
  context: { skip(condition: boolean, reason: string): void },
  commit: Release = 'b2e5ee1',
): Promise<string> {
  const cached = path.join(root, '.cache/released', commit);
  if (existsSync(cached)) return cached;
  const known = spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: root });
  context.skip(known.status !== 0, `the history here does not have ${commit}`);
  mkdirSync(path.dirname(cached), { recursive: true });
  const prefix = `${cached}-build-`;
  while (isBeingBuilt(prefix)) await pause(250);
  if (existsSync(cached)) return cached;
  const folder = mkdtempSync(`${prefix}${process.pid}-`);
  try {
    await build(commit, folder);
    renameSync(folder, cached);
  } catch (error) {
    // The rename fails if another caller finished first.
    if (!existsSync(cached)) throw error;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
  return cached;
}

/** A killed run leaves its build directory behind, so check that the PID in its name is alive. */
function isBeingBuilt(prefix: string): boolean {
  const start = path.basename(prefix);
  return readdirSync(path.dirname(prefix)).some((name) => {
    try {
      return (
        name.startsWith(start) && process.kill(Number.parseInt(name.slice(start.length), 10), 0)
      );
    } catch {
      return false;
    }
  });
}

async function build(commit: Release, folder: string): Promise<void> {
  const archive = path.join(folder, 'checkout.tar');
  await run('git', ['archive', '-o', archive, commit], { cwd: root });
  await run('tar', ['-xf', path.basename(archive)], { cwd: folder });
  rmSync(archive);
  symlinkSync(path.join(root, 'node_modules'), path.join(folder, 'node_modules'), 'junction');
  trimBuild(folder);
  await runNode(['--input-type=module', '--eval', buildScript], folder);
}

/** Tests only run a release's JavaScript, so its type check, types and web pages are left out. */
function trimBuild(folder: string): void {
  const file = path.join(folder, 'tsconfig.build.json');
  const settings = JSON.parse(readFileSync(file, 'utf8'));
  Object.assign(settings.compilerOptions, {
    noCheck: true,
    declaration: false,
    stripInternal: false,
    sourceMap: false,
  });
  writeFileSync(file, JSON.stringify({ ...settings, include: ['src'] }));
  const pages = path.join(folder, 'scripts/set-up/page.mjs');
  writeFileSync(pages, 'export const buildPages = async () => true;');
}

/** Rejects with the program's error output if it fails. */
export async function runNode(args: readonly string[], cwd = root): Promise<void> {
  await run(process.execPath, args, { cwd });
}
