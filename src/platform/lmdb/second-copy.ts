/**
 * Keeps reads correct when the application loads its own copy of the `lmdb` package.
 *
 * Package managers hard-link identical files, so the OS may load one native addon for both copies.
 * The addon returns values through one buffer per thread, and initializing it a second time
 * replaces that buffer. The copy that was loaded first then reads stale bytes.
 */
import fs from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { packageRequire } from '../package-require.ts';

/** Larger than any value, so compression never starts. */
const never = 2 ** 32 - 1;

/**
 * Returns compression settings that compress nothing. A database with compression gets a private
 * read buffer, which a copy of `lmdb` that is loaded later cannot replace.
 */
export function ownReadBuffer(lmdb: object): object {
  const getValueBytes = Object.assign(Buffer.alloc(0), { maxLength: 0 });
  Object.defineProperty(getValueBytes, 'length', { value: 0, writable: true, configurable: true });
  const settings = {
    threshold: never,
    startingOffset: never,
    dictionary: Buffer.alloc(0),
    getValueBytes,
  };
  // Given a plain object, `lmdb` would require() a module, which fails after a Jest sandbox teardown.
  const { Compression } = Reflect.get(lmdb, 'nativeAddon');
  return Object.assign(new Compression(settings), settings);
}

/**
 * If the application's copy of `lmdb` has already loaded the same native addon, makes our copy reuse
 * it. Initializing it again would corrupt the application's reads. Call this before importing `lmdb`.
 */
export function reuseLoadedAddon(): void {
  try {
    aliasTwin(packageRequire());
  } catch {
    // Other module loaders may lack Node's cache. If `lmdb` itself is missing, the import reports it.
  }
}

function aliasTwin(require: NodeJS.Require): void {
  const loaded = Object.keys(require.cache).filter((file) => /lmdb.*\.node$/.test(file));
  if (loaded.length === 0) return;
  const main = require.resolve('lmdb');
  const loader = createRequire(main)('node-gyp-build-optional-packages');
  const ours = fs.realpathSync(loader.resolve(path.dirname(path.dirname(main))));
  if (loaded.includes(ours)) return;
  const twin = loaded.find((file) => isSameFile(file, ours));
  if (twin !== undefined) require.cache[ours] = require.cache[twin];
}

function isSameFile(a: string, b: string): boolean {
  const [first, second] = [a, b].map((file) =>
    fs.statSync(file, { bigint: true, throwIfNoEntry: false }),
  );
  return first !== undefined && first.dev === second?.dev && first.ino === second.ino;
}
