/**
 * An ordered store on LMDB (Howard Chu, "MDB: A Memory-Mapped Database and Backend for OpenLDAP",
 * 2011), a copy-on-write B+tree whose root is replaced last. Commits are crash-atomic, readers hold
 * snapshots without blocking writers, and unreferenced pages are reused without a cleanup pause.
 *
 * Each batch is one transaction, synced before it is acknowledged. LMDB trusts its file, so the
 * file is verified before opening (check-file.ts) and each record's checksum on read
 * (record-form.ts).
 */

import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { assert } from '../../base/assert.ts';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import type { Done } from '../../ports/callbacks.ts';
import {
  type LongBatch,
  type OrderedStore,
  type StorePair,
  type StoreRange,
  type StoreSize,
  type StoreSnapshot,
  type StoreWrite,
  storeKeyBytesMax,
} from '../../ports/store.ts';
import { spaceOf } from '../files/disk-space.ts';
import { syncDirectory } from '../files/durable-files.ts';
import { commitThreads } from '../io/system.ts';
import { Pacer } from '../process/pacer.ts';
import { systemProfile } from '../process/system-profile.ts';
import { diskError } from '../system-errors.ts';
import { checkFile } from './check-file.ts';
import { replaceClosed } from './closed-replacement.ts';
import { dataFileName as fileName, loadLmdb } from './database.ts';
import { canPack, packedCopy, writeFlush } from './flush.ts';
import { endLongBatch } from './long-batch.ts';
import { endedError, OpenFile } from './open-file.ts';
import { Scrubbing } from './scrubbing.ts';
import { MissedWrites, removeCopy, StoreCopy } from './store-copy.ts';
import { storeError } from './store-error.ts';

const lockName = 'lock.mdb';

/** The pause between batches that add checksums to old records, to limit the impact on requests. */
const convertEveryMs = 50;
/** The pause after adding checksums has failed, since the disk may be full. */
const convertAgainMs = 5_000;

/** The errors of a background integrity check that disable the store. Others may be transient. */
const lastingCodes: ReadonlySet<ErrorCode> = new Set(['store-damaged', 'disk-failed']);

/** Opens the store in a directory, creating it if necessary. `name` is for errors. */
export async function openStore(
  directory: string,
  name: string,
): Promise<OrderedStore | QuorateError> {
  const file = path.join(directory, fileName);
  try {
    await loadLmdb();
    fs.mkdirSync(directory, { recursive: true, mode: 0o700 });
    for (const each of [fileName, lockName]) mayUse(path.join(directory, each), `${name}/${each}`);
    removeCopy(directory);
    // A killed process may not have synced these directories, and later writes are durable only if
    // their entries survive a power loss.
    const above = path.dirname(directory);
    for (const each of [directory, above, path.dirname(above)]) await syncDirectory(each);
    await checkFile(file, name);
    const opened = OpenFile.open(directory, name);
    try {
      await opened.writer.attach();
      await endLongBatch(opened);
    } catch (error) {
      await opened.close();
      throw error;
    }
    return new LmdbStore(opened, directory, name);
  } catch (error) {
    return storeError(error, `opening the store ${name}`, file);
  }
}

/** Checks access first, because LMDB crashes the process on a file that it cannot open. */
function mayUse(file: string, name: string): void {
  try {
    fs.closeSync(fs.openSync(file, 'a+', 0o600));
  } catch (error) {
    throw diskError(error, { doing: 'opening', path: name });
  }
}

class LmdbStore implements OrderedStore {
  #file: OpenFile;
  /** Replaced files that still have open snapshots. */
  readonly #replaced = new Set<OpenFile>();
  readonly #directory: string;
  readonly #path: string;
  readonly #name: string;
  #writing = 0;
  /** The large batch in progress. The next write must wait for it, or recover from its failure. */
  #long: Promise<unknown> | undefined;
  /** Writes that were requested while writing was paused. */
  #held: (() => void)[] | undefined;
  /** Called when no write is in flight. */
  #still: (() => void) | undefined;
  /** The callbacks of pending `shrink` calls. */
  #shrinking: Done[] = [];
  /** The writes that the defragmented copy in progress does not have yet. */
  #missed: MissedWrites | undefined;
  /** The timer of the next background step: adding checksums, then verifying them. */
  #maintenanceTimer: NodeJS.Timeout | undefined;
  #closed: Done | undefined;
  #ended = false;

  constructor(file: OpenFile, directory: string, name: string) {
    this.#file = file;
    this.#directory = directory;
    this.#path = path.join(directory, fileName);
    this.#name = name;
    this.#continueConverting();
  }

  get(key: Uint8Array): Uint8Array | undefined {
    this.#refuseIfEnded();
    return this.#file.reader.get(key);
  }

  range(range: StoreRange): IterableIterator<StorePair> {
    this.#refuseIfEnded();
    return this.#file.reader.range(range);
  }

  write(batch: readonly StoreWrite[], done: Done): void {
    if (this.#rejectIfClosed(done)) return;
    for (const { key } of batch) {
      assert(key.length > 0 && key.length <= storeKeyBytesMax, 'a key is too long, or empty');
    }
    this.#inOrder(() => {
      this.#missed?.add(batch);
      const written = this.#afterLong(() => this.#file.writer.write(batch));
      this.#settle('writing to', written, done);
    });
  }

  writeLong(batch: LongBatch, done: Done, mayPause = (): boolean => false): void {
    if (this.#rejectIfClosed(done)) return;
    if (this.#shrinking.length > 0) return this.#writeWhole(batch, done);
    this.#inOrder(() => {
      const isLast = (): boolean => this.#closed !== undefined && this.#isDoneAfter(1);
      const pacer = new Pacer(
        () => this.#closed === undefined && this.#isDoneAfter(1) && mayPause(),
      );
      this.#long = this.#afterLong(() => writeFlush(this.#file, batch, isLast, pacer));
      this.#settle('writing to', this.#long, done);
    });
  }

  /** For defragmentation, whose copy must record the whole batch to catch up. */
  #writeWhole(batch: LongBatch, done: Done): void {
    if (!canPack(this.#file, batch)) return this.write([...batch], done);
    this.#inOrder(() => {
      const parts = packedCopy(batch);
      const packingEnded = Promise.allSettled([parts]);
      this.#missed?.addPacked(parts);
      const written = this.#afterLong(async () => this.#file.writer.writePacked(await parts));
      // The caller may reuse the batch afterwards, even if the write failed before it began.
      this.#long = written.finally(() => packingEnded);
      this.#settle('writing to', this.#long, done);
    });
  }

  get takesLargeBatches(): boolean {
    return commitThreads !== undefined;
  }

  /** Defragmentation keeps batches until its copy has them too. */
  get hasCopiedWrites(): boolean {
    return this.#shrinking.length === 0;
  }

  clear(done: Done): void {
    if (this.#rejectIfClosed(done)) return;
    const clear = (): Promise<unknown> => this.#file.writer.clear();
    this.#inOrder(() => {
      this.#missed?.add(undefined);
      if (this.#long !== undefined) this.#long = this.#long.then(clear, clear);
      this.#settle('clearing', this.#long ?? clear(), done);
    });
  }

  snapshot(): StoreSnapshot {
    this.#refuseIfEnded();
    return this.#file.snapshot();
  }

  size(): StoreSize {
    this.#refuseIfEnded();
    const stats = this.#file.database.getStats() as LmdbStats;
    const pages = (stats.treeBranchPageCount ?? 0) + (stats.treeLeafPageCount ?? 0);
    const usedBytes = (pages + (stats.overflowPages ?? 0)) * stats.pageSize;
    const fileBytes = this.#fileBytes() ?? usedBytes;
    return { fileBytes, usedBytes: Math.min(fileBytes, usedBytes) };
  }

  /** Undefined if the file is out of reach. Writes to it would not last, so the next one reports that. */
  #fileBytes(): number | undefined {
    try {
      return fs.statSync(this.#path).size;
    } catch (error) {
      const doing = `measuring the store ${this.#name}`;
      this.#file.source.damage ??= storeError(error, doing, this.#path);
      return undefined;
    }
  }

  get damage(): QuorateError | undefined {
    return this.#file.source.damage;
  }

  /** Copies all records to a new file that replaces this one. Reads and writes continue. */
  shrink(done: Done): void {
    if (this.#rejectIfClosed(done)) return;
    this.#shrinking.push(done);
    if (this.#shrinking.length > 1) return;
    const end = (failure: QuorateError | null): void => {
      this.#missed = undefined;
      const waiting = this.#shrinking;
      this.#shrinking = [];
      this.#release();
      for (const each of waiting) each(failure);
      this.#endIfStill();
    };
    this.#rewrite().then(
      () => end(null),
      (error: unknown) => end(storeError(error, `shrinking the store ${this.#name}`, this.#path)),
    );
  }

  close(done: Done): void {
    assert(this.#closed === undefined, 'the store is closed');
    this.#closed = done;
    clearTimeout(this.#maintenanceTimer);
    this.#endIfStill();
  }

  /**
   * Fails `done` if the store is closed. The callback of an in-flight write may start another write
   * after `close`.
   */
  #rejectIfClosed(done: Done): boolean {
    if (this.#closed !== undefined) setImmediate(done, endedError());
    return this.#closed !== undefined;
  }

  /** Rejects reads after the store has closed. */
  #refuseIfEnded(): void {
    if (this.#ended) throw endedError();
  }

  /**
   * Runs `write` after any large batch in progress has finished or, if it failed, has been
   * recovered.
   */
  #afterLong(write: () => Promise<unknown>): Promise<unknown> {
    if (this.#long === undefined) return write();
    const ended = this.#long.catch(() => endLongBatch(this.#file));
    this.#long = ended;
    return ended.then(() => {
      if (this.#long === ended) this.#long = undefined;
      return write();
    });
  }

  #inOrder(begin: () => void): void {
    if (this.#missed?.isFull === true) this.#held ??= [];
    if (this.#held === undefined) begin();
    else this.#held.push(begin);
  }

  #settle(doing: string, written: Promise<unknown>, done: Done): void {
    this.#writing++;
    const end = (error: QuorateError | null): void => {
      this.#writing--;
      // Otherwise reads would miss this write until the next event loop turn.
      this.#file.database.resetReadTxn();
      if (error !== null && this.#missed !== undefined) this.#missed.failure ??= error;
      // Even a successful write is not durable if the file is corrupt or its replacement was not
      // synced.
      done(error ?? this.damage ?? null);
      if (this.#writing === 0) this.#still?.();
      this.#endIfStill();
    };
    written.then(
      () => end(null),
      async (error: unknown) => {
        // `lmdb` reports the cause of a failed commit by rejecting `commitError`.
        const { commitError } = error as { commitError?: Promise<never> };
        const cause = commitError === undefined ? error : await commitError.catch((why) => why);
        end(storeError(cause, `${doing} the store ${this.#name}`, this.#path));
      },
    );
  }

  /** Adds missing checksums while no other write is in flight. */
  #continueConverting(afterMs = convertEveryMs): void {
    if (this.#closed !== undefined) return;
    if (this.#writing === 0 && !this.#file.writer.isConverting) {
      this.#file.reader.form = 'all';
      return this.#continueScrubbing(new Scrubbing(this.#path, this.#name));
    }
    this.#maintenanceTimer = setTimeout(() => this.#convert(), afterMs);
    this.#maintenanceTimer.unref();
  }

  /** Scans for corruption that occurred since startup, while no write is in flight. */
  #continueScrubbing(scrubbing: Scrubbing): void {
    const step = (): void => {
      try {
        if (this.#writing === 0) scrubbing.step();
      } catch (error) {
        const failure = storeError(error, `verifying the store ${this.#name}`);
        if (lastingCodes.has(failure.code)) {
          this.#file.source.damage ??= failure;
          return;
        }
      }
      this.#continueScrubbing(scrubbing);
    };
    this.#maintenanceTimer = setTimeout(step, scrubbing.pauseMs);
    this.#maintenanceTimer.unref();
  }

  #convert(): void {
    if (this.#writing > 0 || !this.#file.writer.isConverting) return this.#continueConverting();
    this.#file.database.resetReadTxn();
    this.#held = [];
    // A failed conversion is retried later. The next write reports the cause to its caller.
    const converted = this.#afterLong(() => this.#file.writer.convertSome());
    this.#settle('converting', converted, (error) => {
      this.#release();
      this.#continueConverting(error === null ? convertEveryMs : convertAgainMs);
    });
  }

  async #rewrite(): Promise<void> {
    // Adding checksums and copying both pause writes, so they must not run concurrently.
    while (this.#file.writer.isConverting) {
      this.#refuseIfClosing();
      await sleep(convertEveryMs);
    }
    const [directory, name] = [this.#directory, this.#name];
    refuseIfFull(directory, this.size());
    const check = (): void => this.#refuseIfClosing();
    const copy = new StoreCopy({ directory, fileName, name, check });
    await this.#stillness();
    await this.#wholeness();
    const missed = new MissedWrites();
    this.#missed = missed;
    const snapshot = this.snapshot();
    this.#release();
    try {
      await copy.fill(snapshot);
      snapshot.close();
      await copy.catchUp(missed);
      const pause = (): Promise<void> => this.#stillness().then(() => copy.catchUp(missed));
      if (systemProfile().renamesOpenFiles) {
        await copy.attachWriter();
        await pause();
        await this.#replace(copy);
      } else {
        const use = (file: OpenFile): void => this.#use(file);
        await replaceClosed({ directory, name, check, pause, use, file: () => this.#file }, copy);
      }
    } finally {
      snapshot.close();
      await copy.discard();
    }
  }

  #use(file: OpenFile): void {
    file.reader.form = 'all';
    this.#file = file;
  }

  /** Switches to the defragmented copy. Call it only while no write is in flight. */
  async #replace(copy: StoreCopy): Promise<void> {
    const before = this.#file;
    await before.prepareUnlink(this.#path);
    const file = copy.takePlace();
    this.#use(file);
    this.#replaced.add(before);
    let freed: Promise<unknown> | undefined;
    before.whenLeft(() => {
      // A file that fails to close stays in the set, so that closing the store reports the error.
      freed = before.close().then(
        () => this.#replaced.delete(before),
        () => {},
      );
    });
    try {
      await syncDirectory(this.#directory);
    } catch (error) {
      // Disable the store: a power loss could bring back the old file, without any later writes.
      file.source.damage = storeError(error, `replacing the store ${this.#name}`);
      throw error;
    }
    // The caller measures the free space next. Writes need not wait for it, and a snapshot may last.
    this.#missed = undefined;
    this.#release();
    await freed;
  }

  /** Resolves when no write is in flight. New writes wait for {@link #release}. */
  async #stillness(): Promise<void> {
    this.#held ??= [];
    while (this.#writing > 0) {
      await new Promise<void>((resolve) => {
        this.#still = resolve;
      });
    }
    this.#still = undefined;
  }

  /**
   * Resolves once any failed large batch is recovered, so that none of its staged chunks is copied.
   */
  #wholeness(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#settle(
        'writing to',
        this.#afterLong(async () => {}),
        (error) => {
          if (error === null) resolve();
          else reject(error);
        },
      );
    });
  }

  #release(): void {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const begin of held) this.#inOrder(begin);
  }

  #refuseIfClosing(): void {
    if (this.#closed !== undefined) throw endedError();
  }

  #endIfStill(): void {
    if (this.#closed !== undefined && !this.#ended && this.#isDoneAfter(0)) this.#end();
  }

  #isDoneAfter(writes: number): boolean {
    return this.#writing === writes && this.#shrinking.length === 0;
  }

  #end(): void {
    const done = this.#closed!;
    this.#ended = true;
    Promise.all([this.#file, ...this.#replaced].map((file) => file.close())).then(
      () => done(null),
      (error: unknown) => done(storeError(error, `closing the store ${this.#name}`)),
    );
  }
}

/** Extra disk space for the meta pages and lock file of a defragmented copy. */
const copyOverheadBytes = 256 * 2 ** 10;

/**
 * Throws unless the volume has room for a defragmented copy plus a margin, which is twice the free
 * space at which a server raises its no-space alarm. The margin is waived if less than that is free
 * already, or if defragmenting reclaims more than that.
 */
function refuseIfFull(directory: string, { usedBytes, fileBytes }: StoreSize): void {
  const { totalBytes, freeBytes, rootFreeBytes } = spaceOf(fs.statfsSync(directory));
  const marginBytes = Math.min(32 * 2 ** 20, totalBytes / 16);
  const isWayOut = freeBytes < marginBytes || fileBytes - usedBytes > marginBytes;
  const neededBytes = usedBytes + (isWayOut ? copyOverheadBytes : marginBytes);
  // ext4 keeps blocks for root. Once root has filled those, space that it frees is not "available".
  const usableBytes = isWayOut && process.geteuid?.() === 0 ? rootFreeBytes : freeBytes;
  if (usableBytes >= neededBytes) return;
  const text = `defragmenting needs ${neededBytes} free bytes, but the volume has ${usableBytes}: delete and compact more, or enlarge the volume`;
  throw new QuorateError('disk-full', text);
}

/** The fields of `getStats` that are used here. */
interface LmdbStats {
  readonly pageSize: number;
  readonly treeBranchPageCount?: number;
  readonly treeLeafPageCount?: number;
  readonly overflowPages?: number;
}
