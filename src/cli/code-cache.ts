/**
 * Enables V8's compile cache (Node 22.1 and later), which cuts startup time by a fifth. The cache
 * is in `NODE_COMPILE_CACHE`, or else `node-compile-cache` in the temporary directory. It is
 * skipped if that is not writable or if `NODE_DISABLE_COMPILE_CACHE=1`.
 */

/** To be called before what is to be kept is loaded. */
export function useCodeCache(): void {
  const { enableCompileCache } = nodeModule();
  const { NODE_COMPILE_CACHE: chosen, NODE_DISABLE_COMPILE_CACHE: disabled } = process.env;
  if (enableCompileCache === undefined || chosen !== undefined || disabled !== undefined) return;
  const { join } = process.getBuiltinModule('node:path');
  const folder = join(process.getBuiltinModule('node:os').tmpdir(), 'node-compile-cache');
  if (isOurs(folder)) enableCompileCache(folder);
}

/** Writes it down now: a program that stays may be killed before it ends in order. */
export function writeCodeCache(): void {
  const { flushCompileCache } = nodeModule();
  flushCompileCache?.();
}

/** Releases without `getBuiltinModule` have no compile cache API either. */
function nodeModule(): Partial<NewerModule> {
  return (process.getBuiltinModule?.('node:module') ?? {}) as Partial<NewerModule>;
}

/** What the types of the oldest Node that is supported do not know yet. */
interface NewerModule {
  enableCompileCache(folder: string): unknown;
  flushCompileCache(): void;
}

/**
 * Whether a folder is there, or can be made, that nobody but this user can write to. Whoever could put
 * code of their own there would have it run.
 */
function isOurs(folder: string): boolean {
  const { lstatSync, mkdirSync } = process.getBuiltinModule('node:fs');
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    const found = lstatSync(folder);
    // Windows has no such numbers, and a folder for temporary files for each user.
    const user = process.getuid?.();
    return (
      found.isDirectory() &&
      (user === undefined || (found.uid === user && (found.mode & 0o022) === 0))
    );
  } catch {
    return false;
  }
}
