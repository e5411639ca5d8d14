/** Tarballs and runtimes that several test files need, prepared once per test run. */
import { createHash } from 'node:crypto';
import { existsSync, mkdtempSync, renameSync } from 'node:fs';
import { join } from 'node:path';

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
  if (existsSync(directory)) return directory;
  const unfinished = mkdtempSync(`${directory}-`);
  fill(unfinished);
  try {
    renameSync(unfinished, directory);
  } catch (error) {
    // Another test file may have finished first.
    if (!existsSync(directory)) throw error;
  }
  return directory;
}
