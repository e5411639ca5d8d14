/** A cluster that has spent its burst of uploads, which would take a benchmark 100,000 of them. */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';

/** The flusher's allowance, as the build writes it. */
const allowance = /\b\d+ \* sharedRunEveryMs/;

/** Copies this build with a burst of one upload, and returns the URL of its `quorate/store`. */
export function buildWithSpentBurst(): string {
  const root = resolve('.cache/bench-spent-burst');
  rmSync(root, { recursive: true, force: true });
  for (const path of ['package.json', 'dist/lib', 'dist/src/store.js', 'dist/src/worker/main.js'])
    cpSync(path, join(root, path), { recursive: true });
  const folder = join(root, 'dist/lib');
  const [file, ...others] = readdirSync(folder)
    .map((name) => join(folder, name))
    .filter((path) => path.endsWith('.js') && allowance.test(readFileSync(path, 'utf8')));
  if (file === undefined || others.length > 0)
    throw new Error(`cannot find the burst of uploads in dist/lib: update ${allowance}`);
  writeFileSync(file, readFileSync(file, 'utf8').replace(allowance, '0'));
  return pathToFileURL(join(root, 'dist/src/store.js')).href;
}
