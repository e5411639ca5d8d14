/**
 * Lets the store share a thread with another installation of `lmdb`.
 *
 * Package managers hard-link equal files, and the system loads such a binary only once. LMDB copies each
 * value that it reads into one buffer per thread and binary, and loading it again replaces that buffer.
 * The installation that was loaded first then reads stale bytes.
 */
import fs from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { packageRequire } from '../package-require.ts';

/** Beyond the length of any value. */
const never = 2 ** 32 - 1;

/**
 * Protects the store from a later installation. A database with compression has its own read buffer,
 * and with these settings no value is ever compressed or decompressed.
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
  // Given plain settings, LMDB would load a module, which fails once Jest has ended an earlier sandbox.
  const { Compression } = Reflect.get(lmdb, 'nativeAddon');
  return Object.assign(new Compression(settings), settings);
}

/**
 * Protects an earlier installation from the store: ours gets the addon that is already loaded, as when
 * one installation is both imported and required. Call it before importing `lmdb`.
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
