/**
 * Keeps child processes from inheriting a file that native code opens without `O_CLOEXEC`. Node cannot
 * call `fcntl`, so this uses the optional package koffi, and does nothing where that is unavailable.
 */
import fs from 'node:fs';
import { packageRequire } from '../package-require.ts';

/** `F_GETFD`, `F_SETFD` and `FD_CLOEXEC`, which are the same on Linux, macOS and the BSDs. */
const getFlags = 1;
const setFlags = 2;
const closeOnExec = 1;

/**
 * How many descriptor numbers to probe for the file before falling back to listing all open ones,
 * which is slow in a process with many sockets.
 */
const likelyDescriptors = 32;

type Fcntl = (descriptor: number, command: number, type: 'int', argument: number) => number;

let loaded: { readonly fcntl: Fcntl | undefined } | undefined;

/** Calls `open`, and sets close-on-exec on the descriptor that it opened for `file`. */
export function withCloseOnExec<T>(file: string, open: () => T): T {
  loaded ??= { fcntl: loadFcntl() };
  const { fcntl } = loaded;
  if (fcntl === undefined) return open();
  const lowestFree = unlessFailing(lowestFreeDescriptor) ?? 0;
  const opened = open();
  const wanted = unlessFailing(() => fs.statSync(file, { bigint: true }));
  if (wanted === undefined) return opened;
  for (const descriptor of candidates(lowestFree)) {
    const flags = fcntl(descriptor, getFlags, 'int', 0);
    if (flags < 0 || (flags & closeOnExec) !== 0) continue;
    const found = unlessFailing(() => fs.fstatSync(descriptor, { bigint: true }));
    if (found?.dev !== wanted.dev || found.ino !== wanted.ino) continue;
    fcntl(descriptor, setFlags, 'int', flags | closeOnExec);
    break;
  }
  return opened;
}

function* candidates(lowestFree: number): Generator<number> {
  for (let at = 0; at < likelyDescriptors; at++) yield lowestFree + at;
  const directory = process.platform === 'linux' ? '/proc/self/fd' : '/dev/fd';
  for (const name of unlessFailing(() => fs.readdirSync(directory)) ?? []) yield Number(name);
}

function lowestFreeDescriptor(): number {
  const descriptor = fs.openSync('/dev/null', 'r');
  fs.closeSync(descriptor);
  return descriptor;
}

function loadFcntl(): Fcntl | undefined {
  // Windows does not pass LMDB's handles on. On Bun and Deno, a faulty addon could crash the host.
  const { bun, deno } = process.versions;
  if (process.platform === 'win32' || bun !== undefined || deno !== undefined) return undefined;
  return unlessFailing(() => {
    // Not an import, which a bundler would follow into koffi's native files.
    const koffi = packageRequire()('koffi') as typeof import('koffi');
    return koffi.load(null).func('int fcntl(int descriptor, int command, ...)') as Fcntl;
  });
}

/**
 * Ignores errors: an inherited descriptor is no reason to fail the store, and other threads may
 * close a descriptor while it is being inspected.
 */
function unlessFailing<T>(run: () => T): T | undefined {
  try {
    return run();
  } catch {
    return undefined;
  }
}
