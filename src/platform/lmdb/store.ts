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
import { assert } from '../../base/assert.ts';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import type { Done } from '../../ports/callbacks.ts';
import {
  type OrderedStore,
  type StorePair,
  type StoreRange,
  type StoreSize,
  type StoreSnapshot,
  type StoreWrite,
  storeKeyBytesMax,
} from '../../ports/store.ts';
import { syncDirectory } from '../files/durable-files.ts';
import { systemProfile } from '../process/system-profile.ts';
import { diskError } from '../system-errors.ts';
import { checkFile } from './check-file.ts';
import { replaceClosed } from './closed-replacement.ts';
import { loadLmdb, openDatabase } from './database.ts';
import { endLongBatch, writeLongBatch } from './long-batch.ts';
import { endedError, OpenFile } from './open-file.ts';
import { Scrubbing } from './scrubbing.ts';
import { MissedWrites, removeCopy, StoreCopy } from './store-copy.ts';
import { storeError } from './store-error.ts';

const fileName = 'data.mdb';
const lockName = 'lock.mdb';

/** Between two parts of a conversion, so that it takes little from whoever uses the store. */
const convertEveryMs = 50;
/** When that has failed; the disk may be full. */
const convertAgainMs = 5_000;

/** The file may also be out of reach for a moment, as with too many files open: LMDB has its own. */
const lastingCodes: ReadonlySet<ErrorCode> = new Set(['store-damaged', 'disk-failed']);

/** Opens the store in a directory, made if it is not there; `name` is for errors. */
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
    // A process that was killed may not have come to this: what is written from now on rests on names
    // that a loss of power must not take back.
    const above = path.dirname(directory);
    for (const each of [directory, above, path.dirname(above)]) await syncDirectory(each);
    await checkFile(file, name);
    const opened = new OpenFile(openDatabase(directory), name);
    await endLongBatch(opened).catch((error) => opened.close().then(() => Promise.reject(error)));
    return new LmdbStore(opened, directory, name);
  } catch (error) {
    return storeError(error, `opening the store ${name}`, file);
  }
}

/** LMDB ends the process over a file that it may not open. */
function mayUse(file: string, name: string): void {
  try {
    fs.closeSync(fs.openSync(file, 'a+', 0o600));
  } catch (error) {
    throw diskError(error, { doing: 'opening', path: name });
  }
}

class LmdbStore implements OrderedStore {
  #file: OpenFile;
  /** Files that others have replaced, as long as somebody reads an earlier state there. */
  readonly #replaced = new Set<OpenFile>();
  readonly #directory: string;
  readonly #path: string;
  readonly #name: string;
  #writing = 0;
  /** What the next write has to wait for, since a long batch was begun; if that fails, it is ended first. */
  #long: Promise<unknown> | undefined;
  /** What was asked for while nothing might be written. */
  #held: (() => void)[] | undefined;
  /** Called when nothing is being written. */
  #still: (() => void) | undefined;
  /** Who waits for the file to be written anew. */
  #shrinking: Done[] = [];
  /** What the copy that is being made lacks. */
  #missed: MissedWrites | undefined;
  /** The next step of what goes on beside the requests: conversion, then scrubbing. */
  #upkeep: NodeJS.Timeout | undefined;
  #closed: Done | undefined;
  #ended = false;

  constructor(file: OpenFile, directory: string, name: string) {
    this.#file = file;
    this.#directory = directory;
    this.#path = path.join(directory, fileName);
    this.#name = name;
    this.#goOnConverting();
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
    assert(this.#closed === undefined, 'the store is closed');
    for (const { key } of batch) {
      assert(key.length > 0 && key.length <= storeKeyBytesMax, 'a key is too long, or empty');
    }
    this.#inOrder(() => {
      this.#note(batch);
      const written = this.#afterLong(() => this.#file.writer.write(batch));
      this.#settle('writing to', written, done);
    });
  }

  writeLong(batch: Iterable<StoreWrite>, done: Done): void {
    // A copy that is being made has to be told what to catch up with, as a whole.
    if (this.#shrinking.length > 0) return this.write([...batch], done);
    assert(this.#closed === undefined, 'the store is closed');
    this.#inOrder(() => {
      const isLast = (): boolean => this.#closed !== undefined && this.#isDoneAfter(1);
      this.#long = this.#afterLong(() => writeLongBatch(this.#file, batch, isLast));
      this.#settle('writing to', this.#long, done);
    });
  }

  clear(done: Done): void {
    assert(this.#closed === undefined, 'the store is closed');
    const clear = (): Promise<unknown> => this.#file.writer.clear();
    this.#inOrder(() => {
      this.#note(undefined);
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
    const fileBytes = fs.statSync(this.#path).size;
    const pages = (stats.treeBranchPageCount ?? 0) + (stats.treeLeafPageCount ?? 0);
    const usedBytes = (pages + (stats.overflowPages ?? 0)) * stats.pageSize;
    return { fileBytes, usedBytes: Math.min(fileBytes, usedBytes) };
  }

  get damage(): QuorateError | undefined {
    return this.#file.source.damage;
  }

  /** Copies what there is into a new file, which takes the place of this one. Reads and writes go on. */
  shrink(done: Done): void {
    assert(this.#closed === undefined, 'the store is closed');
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
    this.#writeAnew().then(
      () => end(null),
      (error: unknown) => end(storeError(error, `shrinking the store ${this.#name}`, this.#path)),
    );
  }

  close(done: Done): void {
    assert(this.#closed === undefined, 'the store is closed');
    this.#closed = done;
    clearTimeout(this.#upkeep);
    this.#endIfStill();
  }

  /** Whoever still reads when the member ends is told so. */
  #refuseIfEnded(): void {
    if (this.#ended) throw endedError();
  }

  /** Nothing may be written between the parts of a long batch, and nothing after one that has failed halfway. */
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
    if (this.#held === undefined) begin();
    else this.#held.push(begin);
  }

  #settle(doing: string, written: Promise<unknown>, done: Done): void {
    this.#writing++;
    const end = (error: QuorateError | null): void => {
      this.#writing--;
      // Else reads would see the state before for the rest of the turn.
      this.#file.database.resetReadTxn();
      if (error !== null && this.#missed !== undefined) this.#missed.failure ??= error;
      // What is damaged, or has lost its name, keeps nothing for sure.
      done(error ?? this.damage ?? null);
      if (this.#writing === 0) this.#still?.();
      this.#endIfStill();
    };
    written.then(
      () => end(null),
      async (error: unknown) => {
        // The reason of a failed commit arrives in a promise of its own.
        const { commitError } = error as { commitError?: Promise<never> };
        const cause = commitError === undefined ? error : await commitError.catch((why) => why);
        end(storeError(cause, `${doing} the store ${this.#name}`, this.#path));
      },
    );
  }

  /** Gives checksums to records that have none, while nothing else is written. */
  #goOnConverting(afterMs = convertEveryMs): void {
    if (this.#closed !== undefined) return;
    if (this.#writing === 0 && !this.#file.writer.isConverting) {
      this.#file.reader.form = 'all';
      return this.#goOnScrubbing(new Scrubbing(this.#path, this.#name));
    }
    this.#upkeep = setTimeout(() => this.#convert(), afterMs);
    this.#upkeep.unref();
  }

  /** Looks for what the disk has lost since the start, while nothing is written. */
  #goOnScrubbing(scrubbing: Scrubbing): void {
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
      this.#goOnScrubbing(scrubbing);
    };
    this.#upkeep = setTimeout(step, scrubbing.pauseMs);
    this.#upkeep.unref();
  }

  #convert(): void {
    if (this.#writing > 0 || !this.#file.writer.isConverting) return this.#goOnConverting();
    this.#file.database.resetReadTxn();
    this.#held = [];
    // What fails now is tried again; whoever writes next is told why.
    const converted = this.#afterLong(() => this.#file.writer.convertSome());
    this.#settle('converting', converted, (error) => {
      this.#release();
      this.#goOnConverting(error === null ? convertEveryMs : convertAgainMs);
    });
  }

  async #writeAnew(): Promise<void> {
    // The copy has all checksums; but who gives them here holds others up by himself.
    while (this.#file.writer.isConverting) {
      this.#refuseIfClosing();
      await new Promise((resolve) => void setTimeout(resolve, convertEveryMs));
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

  /** Nothing is being written. */
  async #replace(copy: StoreCopy): Promise<void> {
    const file = copy.takePlace();
    const before = this.#file;
    this.#use(file);
    this.#replaced.add(before);
    before.whenLeft(() => {
      this.#replaced.delete(before);
      before.close().catch(() => {});
    });
    try {
      await syncDirectory(this.#directory);
    } catch (error) {
      // After a loss of power the file before might be back, without what is written from now on.
      file.source.damage = storeError(error, `replacing the store ${this.#name}`);
      throw error;
    }
  }

  /** For the copy that is being made. */
  #note(batch: readonly StoreWrite[] | undefined): void {
    this.#missed?.add(batch);
    if (this.#missed?.isFull === true) this.#held ??= [];
  }

  /** Settles when nothing is being written; what is asked for then waits for {@link #release}. */
  async #stillness(): Promise<void> {
    this.#held ??= [];
    while (this.#writing > 0) {
      await new Promise<void>((resolve) => {
        this.#still = resolve;
      });
    }
    this.#still = undefined;
  }

  /** Settles when no part of a long batch that has failed is left, which the copy would have too. */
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

/** For the copy's meta pages and lock file. */
const copyOverheadBytes = 256 * 2 ** 10;

/**
 * A copy must leave twice the free space at which a server rejects puts, so that it does not raise the
 * alarm. If the volume is that full already, or the copy reclaims more than that, it only has to fit.
 */
function refuseIfFull(directory: string, { usedBytes, fileBytes }: StoreSize): void {
  const { bavail, bsize, blocks } = fs.statfsSync(directory);
  const marginBytes = Math.min(32 * 2 ** 20, (blocks * bsize) / 16);
  const freeBytes = bavail * bsize;
  const isWayOut = freeBytes < marginBytes || fileBytes - usedBytes > marginBytes;
  const neededBytes = usedBytes + (isWayOut ? copyOverheadBytes : marginBytes);
  if (freeBytes >= neededBytes) return;
  const text = `defragmenting needs ${neededBytes} free bytes, but the volume has ${freeBytes}: delete and compact more, or enlarge the volume`;
  throw new QuorateError('disk-full', text);
}

/** What `getStats` tells, as far as it is needed here. */
interface LmdbStats {
  readonly pageSize: number;
  readonly treeBranchPageCount?: number;
  readonly treeLeafPageCount?: number;
  readonly overflowPages?: number;
}
