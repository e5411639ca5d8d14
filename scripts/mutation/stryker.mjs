/** Installs Stryker into `.cache` on first use: it is large, and only mutation testing needs it. */
import { execSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { root } from '../set-up/root.mjs';

const version = '10.3.0';
export const strykerFolder = join(root, '.cache', 'stryker');

const entryOf = (/** @type {string} */ name) =>
  pathToFileURL(join(strykerFolder, 'node_modules/@stryker-mutator', name, 'dist/src/index.js'))
    .href;

export async function loadStryker() {
  const marker = join(strykerFolder, `installed-${version}`);
  if (!existsSync(marker)) {
    mkdirSync(strykerFolder, { recursive: true });
    writeFileSync(join(strykerFolder, 'package.json'), '{ "private": true }');
    // `--legacy-peer-deps` skips peer dependencies, so the runner uses the project's own vitest.
    execSync(
      `npm install --ignore-scripts --legacy-peer-deps --no-audit --no-fund @stryker-mutator/core@${version} @stryker-mutator/vitest-runner@${version}`,
      { cwd: strykerFolder, stdio: 'inherit' },
    );
    writeFileSync(marker, '');
  }
  const { Stryker } = await import(entryOf('core'));
  const { Instrumenter } = await import(entryOf('instrumenter'));
  return { Stryker, Instrumenter, vitestPlugin: entryOf('vitest-runner') };
}
