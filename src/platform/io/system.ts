/**
 * The functions of Node that use libuv's pool, which all threads of a process share. A member calls them
 * through this module, so that the store's worker thread can replace them; see leave-pool.ts.
 */
import crypto from 'node:crypto';
import nodeFs from 'node:fs';
import type { LookupFunction } from 'node:net';
import type { IoThreads } from './io-threads.ts';
import type { FileSystem, PathBatches } from './thread-files.ts';

export type Scrypt = (
  password: Uint8Array,
  salt: Uint8Array,
  hashBytes: number,
  options: crypto.ScryptOptions,
  done: (error: Error | null, hash: Uint8Array) => void,
) => void;

export interface CommitThreads extends Pick<IoThreads, 'run'> {
  /** The file that a thread requires to get `lmdb`. */
  lmdbPath(): string;
}

/** For the data directory. */
export let fs: FileSystem = nodeFs;
/** For other places, such as a directory bucket, so that a volume that hangs does not hold up another. */
export let outsideFs: FileSystem = nodeFs;
export let outsideBatches: PathBatches = {
  readdir: (paths) => Promise.all(paths.map((path) => nodeFs.promises.readdir(path))),
  stat: (paths) => Promise.all(paths.map((path) => nodeFs.promises.stat(path))),
};
export let scrypt: Scrypt = (...args) => crypto.scrypt(...args);
/** Undefined means Node's own. */
export let lookup: LookupFunction | undefined;
/** Where LMDB commits. Undefined means in libuv's pool. */
export let commitThreads: CommitThreads | undefined;

export interface System {
  readonly fs: FileSystem;
  readonly outsideFs: FileSystem;
  readonly outsideBatches: PathBatches;
  readonly scrypt: Scrypt;
  readonly lookup: LookupFunction | undefined;
  readonly commitThreads: CommitThreads | undefined;
}

/** Applies to the whole thread, which must have no file open. */
export function replaceSystem(system: System): void {
  ({ fs, outsideFs, outsideBatches, scrypt, lookup, commitThreads } = system);
}
