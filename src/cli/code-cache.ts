/**
 * Enables V8's compile cache, which cuts startup time by a fifth. The cache
 * is in `NODE_COMPILE_CACHE`, or else `node-compile-cache` in the temporary directory. It is
 * skipped if that is not writable or if `NODE_DISABLE_COMPILE_CACHE=1`. Deno has none.
 */

/** Call before loading the modules to cache. */
export function useCodeCache(): void {
  const { enableCompileCache } = process.getBuiltinModule('node:module');
  const { NODE_COMPILE_CACHE: chosen, NODE_DISABLE_COMPILE_CACHE: disabled } = process.env;
  if (enableCompileCache === undefined || chosen !== undefined || disabled !== undefined) return;
  const { join } = process.getBuiltinModule('node:path');
  const folder = join(process.getBuiltinModule('node:os').tmpdir(), 'node-compile-cache');
  if (isPrivateFolder(folder)) enableCompileCache(folder);
}

/** Flushes the cache now, because a long-running process may be killed before a clean exit. */
export function writeCodeCache(): void {
  const { flushCompileCache } = process.getBuiltinModule('node:module');
  flushCompileCache?.();
}

/**
 * Whether the folder exists or can be created, and only this user can write to it. Anyone else with
 * write access could inject code.
 */
function isPrivateFolder(folder: string): boolean {
  const { lstatSync, mkdirSync } = process.getBuiltinModule('node:fs');
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    const found = lstatSync(folder);
    // Windows has no user ids, but each user has a separate temporary folder.
    const user = process.getuid?.();
    return (
      found.isDirectory() &&
      (user === undefined || (found.uid === user && (found.mode & 0o022) === 0))
    );
  } catch {
    return false;
  }
}
