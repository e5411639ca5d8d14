/**
 * Bundles the console and the single-file laboratory into dist/console/ with Vite. It runs in
 * parallel with tsc, and only if their sources have changed.
 */
import { spawn } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * @typedef {object} Page
 * @property {string} folder where its configuration lies
 * @property {string} fingerprint of what it is made of
 */

/** Builds each configuration that it is given. In a process of its own, for the compiler stops this one. */
const program = `
  import { build } from 'vite';
  for (const configFile of process.argv.slice(1)) await build({ configFile });`;

/**
 * Begins to build pages, unless that is done.
 * @param {string} root
 * @param {readonly Page[]} pages
 * @returns {Promise<boolean>} whether it went well
 */
export function buildPages(root, pages) {
  const first = pages.findIndex((page) => !isCurrent(root, page));
  if (first < 0) return Promise.resolve(true);
  // The first one's build empties the folder: what comes after a page is built anew with it.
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
