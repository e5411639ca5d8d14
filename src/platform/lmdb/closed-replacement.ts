/**
 * Replaces a store's file with its defragmented copy on Windows, which cannot rename open files.
 * Reads are synchronous and cannot wait, so the file is closed, replaced and reopened in one tick.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { QuorateError } from '../../base/errors.ts';
import { retryWhileInUse } from '../files/durable-files.ts';
import { OpenFile } from './open-file.ts';
import type { StoreCopy } from './store-copy.ts';
import { storeError } from './store-error.ts';

const pollMs = 10;
/**
 * How long to wait for snapshots to close: first while writes continue, then while they are paused.
 */
const readersTimeoutMs = 30_000;
const pausedTimeoutMs = 2_000;

interface ReplacedStore {
  readonly directory: string;
  readonly name: string;
  file(): OpenFile;
  use(file: OpenFile): void;
  /** Throws if the store is closing. */
  check(): void;
  /** Pauses writes and brings the copy up to date. */
  pause(): Promise<void>;
}

/** @throws QuorateError `file-in-use` if a snapshot stays open; the store is then unchanged */
export async function replaceClosed(store: ReplacedStore, copy: StoreCopy): Promise<void> {
  await withoutSnapshots(store, readersTimeoutMs, () => store.pause());
  await copy.close();
  // LMDB closes a handle synchronously only if it has never written, so switch to a fresh one first.
  await withoutSnapshots(store, pausedTimeoutMs, () => {
    const written = store.file();
    reopen(store);
    return written.close();
  });
  await retryWhileInUse(() => withoutSnapshots(store, pausedTimeoutMs, () => swap(store, copy)));
}

function swap(store: ReplacedStore, copy: StoreCopy): Promise<void> {
  const closed = store.file().close();
  try {
    copy.rename();
  } finally {
    // Both files have the same records, so the store can continue with either.
    reopen(store);
  }
  return closed;
}

function reopen(store: ReplacedStore): void {
  const { source } = store.file();
  try {
    const file = OpenFile.open(store.directory, store.name);
    if (source.damage !== undefined) file.source.damage = source.damage;
    store.use(file);
  } catch (error) {
    source.damage ??= storeError(error, `reopening the store ${store.name}`);
    throw source.damage;
  }
}

/** Calls `run` in a tick in which the store has no open snapshot. */
async function withoutSnapshots(
  store: ReplacedStore,
  timeoutMs: number,
  run: () => Promise<void>,
): Promise<void> {
  const deadlineMs = performance.now() + timeoutMs;
  while (store.file().hasSnapshots) {
    store.check();
    if (performance.now() > deadlineMs) {
      throw new QuorateError(
        'file-in-use',
        `cannot defragment the store ${store.name}: a snapshot or backup is still reading it after ${timeoutMs} ms; retry when that has finished`,
      );
    }
    await sleep(pollMs);
  }
  return run();
}
