/** Creates a directory and its missing parents. */
import fs from 'node:fs';
import path from 'node:path';

/**
 * Creates a directory and its parents with owner-only access. Returns the first one created, or
 * undefined if it existed. Node 20's `recursive` option loops forever on a file system that does
 * not allow new directories, such as /proc.
 */
export function makeDirectory(at: string): string | undefined {
  if (isMade(at)) return at;
  if (fs.statSync(at, { throwIfNoEntry: false })?.isDirectory() === true) return undefined;
  const first = makeDirectory(path.dirname(at));
  fs.mkdirSync(at, { mode });
  return first ?? at;
}

const mode = 0o700;

/** Tries to create a directory. Returns false if it exists or its parent is missing. */
function isMade(at: string): boolean {
  try {
    fs.mkdirSync(at, { mode });
    return true;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EEXIST' || (code === 'ENOENT' && path.dirname(at) !== at)) return false;
    throw error;
  }
}
