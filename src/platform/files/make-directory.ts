/** Creates a directory and its missing parents. */
import fs from 'node:fs';
import path from 'node:path';

/**
 * Makes a directory and those above it, for the user alone; answers the first that was made, or
 * nothing if it was there.
 *
 * Node 20's own `recursive` never ends where a file system takes no directories, as /proc does.
 */
export function makeDirectory(at: string): string | undefined {
  if (isMade(at)) return at;
  if (fs.statSync(at, { throwIfNoEntry: false })?.isDirectory() === true) return undefined;
  const first = makeDirectory(path.dirname(at));
  fs.mkdirSync(at, { mode });
  return first ?? at;
}

const mode = 0o700;

/** Whether it was made now: what stands in the way may be that it is there, or that the one above is not. */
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
