/** Enforces the path rules of {@link file://./disk.ts}, for all its implementations. */
import { QuorateError } from '../base/errors.ts';
import { nameCharactersMax } from './disk.ts';

const part = /^[A-Za-z0-9._-]+$/;

/** Splits a path into components (none for the root), or returns `invalid-config`. */
export function pathParts(path: string): readonly string[] | QuorateError {
  if (path === '') return [];
  const parts = path.split('/');
  for (const name of parts) {
    if (name === '.' || name === '..' || !part.test(name) || name.length > nameCharactersMax) {
      return new QuorateError(
        'invalid-config',
        `invalid path ${JSON.stringify(path.slice(0, 300))}: each component must have 1 to ` +
          `${nameCharactersMax} letters, digits or . _ -`,
        { details: { path } },
      );
    }
  }
  return parts;
}

/** Returns a path's parent directory, which is the root for a single component. */
export function parentPath(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')));
}

/** Returns `invalid-config` unless both paths are valid, not the root, and in one directory. */
export function checkRename(from: string, to: string): QuorateError | null {
  for (const path of [from, to]) {
    const parts = pathParts(path);
    if (parts instanceof QuorateError) return parts;
  }
  if (from !== '' && to !== '' && parentPath(from) === parentPath(to)) return null;
  return new QuorateError(
    'invalid-config',
    `cannot rename ${from || 'the root'} to ${to || 'the root'}: both must be in the same directory`,
    { details: { path: from, to } },
  );
}
