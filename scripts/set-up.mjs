/**
 * Prepares a checkout before any other script runs: checks the Node version, installs dependencies
 * if they differ from the lockfile, and builds into dist/ if a source has changed. The first
 * command on a fresh clone therefore works, and later ones pay almost nothing.
 *
 * This file and its imports may import only Node built-ins, since nothing else is installed yet.
 */
import { pathToFileURL } from 'node:url';
import { buildIsCurrent, runBuild } from './set-up/build.mjs';
import { installIsCurrent, runInstall } from './set-up/install.mjs';
import { withLock } from './set-up/lock.mjs';
import { nodeVersionProblem } from './set-up/node-version.mjs';
import { root } from './set-up/root.mjs';

/** An error that the user can act on. It is printed without a stack trace. */
export class SetUpError extends Error {}

/**
 * Brings node_modules/ and dist/ up to date. Throws a {@link SetUpError} saying what to do.
 * @param {{ build?: boolean, install?: boolean }} [options] `build: false` for a script that can do
 *   without dist/, `install: false` where npm has just installed
 */
export async function setUp({ build = true, install = true } = {}) {
  const built = () => !build || buildIsCurrent(root);
  const installed = () => !install || installIsCurrent(root);
  const problem = nodeVersionProblem(root, process.versions.node);
  if (problem !== undefined) throw new SetUpError(problem);
  if (installed() && built()) return;
  // Concurrent scripts would corrupt each other's install. The second one waits, then finds nothing
  // left to do.
  await withLock(root, async () => {
    if (!installed()) {
      console.log('Installing what package-lock.json names (npm ci) …');
      const failure = runInstall(root);
      if (failure !== undefined) throw new SetUpError(failure);
    }
    if (!built()) {
      console.log('Building into dist/ …');
      const failure = await runBuild(root);
      if (failure !== undefined) throw new SetUpError(failure);
    }
  });
}

/**
 * Runs {@link setUp}, or prints why it failed and exits.
 * @param {{ build?: boolean, install?: boolean }} [options]
 */
export async function setUpOrExit(options) {
  try {
    await setUp(options);
  } catch (error) {
    if (!(error instanceof SetUpError)) throw error;
    console.error(error.message);
    process.exit(1);
  }
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) await setUpOrExit();
