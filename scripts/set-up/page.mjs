/**
 * Bundles the console and the single-file laboratory into dist/console/ with Vite. It runs in
 * parallel with tsc, and only if their sources have changed.
 */
import { spawn } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * @typedef {object} Page
 * @property {string} folder contains its Vite configuration
 * @property {string} fingerprint of its sources
 */

/**
 * A script that runs Vite on each given config file. It runs in a child process, because this
 * process blocks while it waits for tsc.
 */
const program = `
  import { build } from 'vite';
  for (const configFile of process.argv.slice(1)) await build({ configFile });`;

/**
 * Starts building the pages that are out of date.
 * @param {string} root
 * @param {readonly Page[]} pages
 * @returns {Promise<boolean>} whether the build succeeded
 */
export function buildPages(root, pages) {
  const first = pages.findIndex((page) => !isCurrent(root, page));
  if (first < 0) return Promise.resolve(true);
  // Building the first page empties the output folder, so later pages are rebuilt with it.
  const stale = pages.slice(first);
  const configurations = stale.map(({ folder }) => join(root, folder, 'vite.config.ts'));
  const child = spawn(
    process.execPath,
    ['--input-type=module', '--eval', program, ...configurations],
    { cwd: root, stdio: ['ignore', 'inherit', 'inherit'] },
  );
  return new Promise((resolve) => {
    child.once('error', () => resolve(false));
    child.once('exit', (code) => {
      for (const page of code === 0 ? stale : []) {
        writeFileSync(stampPath(root, page), page.fingerprint);
      }
      resolve(code === 0);
    });
  });
}

/**
 * @param {string} root
 * @param {Page} page
 */
function isCurrent(root, page) {
  const stamp = stampPath(root, page);
  return existsSync(stamp) && readFileSync(stamp, 'utf8') === page.fingerprint;
}

/**
 * @param {string} root
 * @param {Page} page
 */
function stampPath(root, { folder }) {
  return join(root, 'dist', 'console', `.stamp-${folder.replace(/\W/g, '-')}`);
}
