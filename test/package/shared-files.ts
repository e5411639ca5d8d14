/** Tarballs and runtimes that several test files need, prepared once per test run. */
import { createHash } from 'node:crypto';
import { existsSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

/** A killed test file leaves its unfinished directory behind, so the wait for it is limited. */
const waitMsMax = 180_000;

/**
 * Returns a directory that `fill` has filled. Treat it as read-only.
 * @param fallback the parent directory when Vitest runs without the project's runner
 */
export function sharedDirectory(
  name: string,
  fallback: string,
  fill: (directory: string) => void,
): string {
  const parent = process.env.QUORATE_TEST_SHARED ?? fallback;
  const directory = join(parent, createHash('sha256').update(name).digest('hex').slice(0, 16));
  waitWhileFilling(directory);
  if (existsSync(directory)) return directory;
  const unfinished = mkdtempSync(`${directory}-`);
  try {
    fill(unfinished);
    renameSync(unfinished, directory);
  } catch (error) {
    // Another test file may have finished first.
    if (!existsSync(directory)) throw error;
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
  return directory;
}

/** Test files that start together would otherwise each do the same work. */
function waitWhileFilling(directory: string): void {
  const isFilling = () =>
    readdirSync(dirname(directory)).some((name) => name.startsWith(`${basename(directory)}-`));
  const untilMs = performance.now() + waitMsMax;
  while (!existsSync(directory) && isFilling() && performance.now() < untilMs)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 250);
}
