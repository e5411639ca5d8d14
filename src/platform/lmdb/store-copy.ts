/**
 * Defragments a store by copying it into a subdirectory, because LMDB reuses free pages but never
 * shrinks its file. The copy replaces the file by an atomic rename. Leftovers of a crash are
 * removed when the store is opened.
 */
import fs from 'node:fs';
import path from 'node:path';
import { assert } from '../../base/assert.ts';
import type { QuorateError } from '../../base/errors.ts';
import type { PackedWrites } from '../../ports/packed-writes.ts';
import type { StorePair, StoreSnapshot, StoreWrite } from '../../ports/store.ts';
import { removeTree, renameNow, syncFile } from '../files/durable-files.ts';
import { openDatabase } from './database.ts';
import { OpenFile } from './open-file.ts';
import { RecordWriter } from './record-writer.ts';

/** The time limit for reading one batch. Writing it takes about as long. */
const turnMs = 4;
/** The size limit of one batch. */
const turnBytes = 2 ** 20;

/** How much may be written during a copy. Beyond that, writes wait for it to catch up. */
const missedBytesMax = 64 * 2 ** 20;

/** The writes made while the store is being copied for defragmentation, in order. */
export class MissedWrites {
  readonly #writes: ((writer: RecordWriter) => Promise<unknown>)[] = [];
  #bytes = 0;
  /** Set if a recorded write failed in the store. The copy would differ, so it must be aborted. */
  failure: QuorateError | undefined;

  /** @param batch undefined for a `clear` */
  add(batch: readonly StoreWrite[] | undefined): void {
    this.#writes.push((writer) => (batch === undefined ? writer.clear() : writer.write(batch)));
    for (const { key, value } of batch ?? []) this.#bytes += key.length + (value?.length ?? 0);
  }

  /** Takes the write's place in the order now, although it is still being packed. */
  addPacked(packing: Promise<PackedWrites>): void {
    this.#writes.push(async (writer) => writer.writePacked(await packing));
    packing.then(
      (parts) => {
        for (const { length } of parts) this.#bytes += length;
      },
      // The store's own write reports the error, and so does the copy's.
      () => {},
    );
  }

  /** Whether the backlog is so large that further writes should wait. */
  get isFull(): boolean {
    return this.#bytes > missedBytesMax;
  }

  take(): readonly ((writer: RecordWriter) => Promise<unknown>)[] {
    return this.#writes.splice(0);
  }
}

export class StoreCopy {
  readonly #storeDirectory: string;
  readonly #directory: string;
  readonly #fileName: string;
  readonly #name: string;
  /** Throws if the copy must be aborted. */
  readonly #check: () => void;
  #file: OpenFile | undefined;

  /** @param init the store's directory, its data file's name, and the store's name for errors */
  constructor(init: {
    readonly directory: string;
    readonly fileName: string;
    readonly name: string;
    readonly check: () => void;
  }) {
    this.#storeDirectory = init.directory;
    this.#directory = copyDirectory(init.directory);
    this.#fileName = init.fileName;
    this.#name = init.name;
    this.#check = init.check;
  }

  /** Copies all records, yielding to the event loop between batches. */
  async fill(snapshot: StoreSnapshot): Promise<void> {
    removeCopy(this.#storeDirectory);
    fs.mkdirSync(this.#directory, { mode: 0o700 });
    // LMDB would create the file readable by other users.
    fs.writeFileSync(path.join(this.#directory, this.#fileName), '', { mode: 0o600 });
    // The copy is synced once, when it is complete.
    const database = openDatabase(this.#directory, { noSync: true });
    const writer = new RecordWriter(database, undefined);
    try {
      let count = 0;
      for (const batch of turnsOf(snapshot.range({}))) {
        await writer.append(batch);
        count += batch.length;
        this.#check();
      }
      await writer.keepForm();
      database.resetReadTxn();
      const { entryCount } = database.getStats() as { readonly entryCount: number };
      assert(entryCount === count + 1, 'the store copy is missing records');
    } finally {
      await writer.close();
    }
    await syncFile(path.join(this.#directory, this.#fileName));
    this.#file = OpenFile.open(this.#directory, this.#name);
  }

  /** Applies the writes that the copy has missed. */
  async catchUp(missed: MissedWrites): Promise<void> {
    for (const write of missed.take()) {
      this.#check();
      await write(this.#file!.writer);
    }
    if (missed.failure !== undefined) throw missed.failure;
  }

  /** A thread that commits opens the file by its name, so it must do so before {@link takePlace}. */
  attachWriter(): Promise<void> {
    return this.#file!.writer.attach();
  }

  /** Renames the open copy over the store's file. Sync the directory before acknowledging writes. */
  takePlace(): OpenFile {
    const file = this.#file!;
    file.database.resetReadTxn();
    this.rename();
    this.#file = undefined;
    return file;
  }

  /** Moves the copy over the store's file. On Windows both must be closed. */
  rename(): void {
    renameNow(
      path.join(this.#directory, this.#fileName),
      path.join(this.#storeDirectory, this.#fileName),
    );
  }

  async close(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    await file?.close();
  }

  /** Closes the copy and removes whatever remains of it. */
  async discard(): Promise<void> {
    await this.close();
    await removeTree(this.#directory);
  }
}

/** Removes a partial copy left by a crash. */
export function removeCopy(storeDirectory: string): void {
  fs.rmSync(copyDirectory(storeDirectory), { recursive: true, force: true });
}

function copyDirectory(storeDirectory: string): string {
  return path.join(storeDirectory, 'copy');
}

/** Splits records into batches that are each read and written in one step. */
function* turnsOf(records: Iterable<StorePair>): Generator<readonly StorePair[], void> {
  let batch: StorePair[] = [];
  let bytes = 0;
  let endsMs = performance.now() + turnMs;
  for (const pair of records) {
    batch.push(pair);
    bytes += pair.key.length + pair.value.length;
    if (bytes < turnBytes && performance.now() < endsMs) continue;
    yield batch;
    batch = [];
    bytes = 0;
    endsMs = performance.now() + turnMs;
  }
  if (batch.length > 0) yield batch;
}
