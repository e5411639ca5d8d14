/** Makes a store's worker thread independent of libuv's pool. */
import { fileURLToPath } from 'node:url';
import { loadLmdb } from '../lmdb/database.ts';
import { lookupWithFallback } from '../net/fallback-lookup.ts';
import { packageRequire } from '../package-require.ts';
import type { CallBoard } from './call-board.ts';
import { IoThreads } from './io-threads.ts';
import { replaceSystem, type System } from './system.ts';
import { threadBatches, threadFiles } from './thread-files.ts';

/** Threads start at their first call. */
export function ioThreadsOf({ counters, exiting }: CallBoard) {
  const free = [...counters];
  const threads = (workingMax: number, withStuckMax: number) =>
    new IoThreads({ workingMax, exiting, counters: free.splice(0, withStuckMax) });
  // A thread takes about 10 MiB. The data directory has two, so that the log can pass a commit or a snapshot.
  return { data: threads(2, 12), outside: threads(1, 6) };
}

export function systemOn({ data, outside }: ReturnType<typeof ioThreadsOf>): System {
  return {
    fs: threadFiles(data),
    outsideFs: threadFiles(outside),
    outsideBatches: threadBatches(outside),
    commitThreads: { run: (call) => data.run(call), lmdbPath },
    lookup: lookupWithFallback(),
    scrypt: (password, salt, hashBytes, options, done) =>
      data.run({
        name: 'scrypt',
        args: [password, salt, hashBytes, options],
        done: (error, hash) => done(error, hash as Uint8Array),
      }),
  };
}

/** A traced build, such as Next's standalone output, has only the ES modules that are imported. */
function lmdbPath(): string {
  try {
    return packageRequire().resolve('lmdb');
  } catch {
    return fileURLToPath(import.meta.resolve('lmdb'));
  }
}

export async function leavePool(board: CallBoard): Promise<void> {
  // They have no such pool, and their threads do not share descriptors in the same way.
  if (process.versions.bun !== undefined || process.versions.deno !== undefined) return;
  replaceSystem(systemOn(ioThreadsOf(board)));
  // Node reads modules through the pool, so load what a running replica may need later. Whatever
  // uses one of them loads it again, and reports a failure.
  await Promise.allSettled([loadLmdb(), import('../files/set-aside.ts')]);
}
