/**
 * Writes checksummed records, and adds checksums to those of earlier releases. Each batch of that
 * upgrade commits with its progress marker, so it needs space only for the checksums and can be
 * interrupted at any point.
 */

import { ByteArena } from '../../base/byte-arena.ts';
import { BytePair } from '../../base/byte-pair.ts';
import type { PackedWrites } from '../../ports/packed-writes.ts';
import type { StorePair, StoreWrite } from '../../ports/store.ts';
import { type Commits, commitsOf } from './commits.ts';
import { type Database, scanRecords } from './database.ts';
import { encodeForm, formKey, hasSum, isFormKey, type RecordForm, withSum } from './record-form.ts';

/** How many bytes of old records get checksums per batch. More would delay other writes. */
const convertedBytes = 256 * 2 ** 10;

/** The records that LMDB's threads are reading, for all stores, and the number of their batches. */
let inFlight = { arena: new ByteArena(), batches: 0 };

export class RecordWriter {
  readonly #database: Database;
  readonly #commits: Commits;
  #form: RecordForm;
  /**
   * Whether the format record is stored. `clear` replaces this object, so that a write that started
   * before it cannot set the flag afterwards.
   */
  #formKept: { isSo: boolean };

  /** @param form undefined if the store is empty */
  constructor(database: Database, form: RecordForm | undefined) {
    this.#database = database;
    this.#commits = commitsOf(database);
    this.#form = form ?? 'all';
    this.#formKept = { isSo: form !== undefined };
  }

  /** Whether some records still lack a checksum. */
  get isConverting(): boolean {
    return this.#form !== 'all';
  }

  write(batch: readonly StoreWrite[]): Promise<unknown> {
    const shared = inFlight;
    shared.batches++;
    // If this throws, the count stays, and later batches allocate once the arena is full.
    const written = this.#write(batch, shared.arena);
    written.then(
      () => {
        if (--shared.batches === 0) shared.arena.reset();
      },
      () => {
        // The caller gets the error. LMDB may still read this batch, so its memory is not reused.
        inFlight = { arena: new ByteArena(), batches: 0 };
      },
    );
    return written;
  }

  #write(batch: readonly StoreWrite[], arena: ByteArena): Promise<unknown> {
    const form = this.#form;
    const records = batch.map(
      ({ key, value }) =>
        new BytePair(key, value && hasSum(form, key) ? withSum(key, value, arena) : value),
    );
    const kept = this.#formKept;
    if (kept.isSo || batch.length === 0) return this.#commits.write(records);
    return this.#commits.write([...records, formRecord(form)]).then(() => {
      kept.isSo = true;
    });
  }

  /** See {@link Commits.packedCountMax}. Packed records have checksums, so it is 0 while some lack them. */
  get packedCountMax(): number {
    return this.isConverting ? 0 : this.#commits.packedCountMax;
  }

  async writePacked(parts: PackedWrites): Promise<void> {
    const kept = this.#formKept;
    await this.#commits.writePacked(parts, kept.isSo ? [] : [formRecord(this.#form)]);
    kept.isSo = true;
  }

  /** Appends records that sort after all existing ones, which fills pages completely. */
  append(batch: readonly StorePair[]): Promise<unknown> {
    const records = batch.map(({ key, value }) => new BytePair(key, withSum(key, value)));
    return this.#commits.write(records, true);
  }

  /**
   * Writes the format record.
   * @param chunks the chunk count of a long batch in progress, or 0
   * @param removed keys to delete in the same transaction
   */
  async keepForm(chunks = 0, removed: readonly Uint8Array[] = []): Promise<void> {
    const kept = this.#formKept;
    const removals = removed.map((key) => ({ key, value: undefined }));
    await this.#commits.write([...removals, formRecord(this.#form, chunks)]);
    kept.isSo = true;
  }

  clear(): Promise<unknown> {
    this.#form = 'all';
    this.#formKept = { isSo: false };
    return this.#commits.clear();
  }

  /** Adds checksums to the next batch of records. No other write may run concurrently. */
  async convertSome(): Promise<void> {
    const form = this.#form;
    if (form === 'all') return;
    const records: StoreWrite[] = [];
    let bytes = 0;
    let next: RecordForm = 'all';
    const from = form.before.length === 0 ? {} : { from: form.before };
    for (const { key, value } of scanRecords(this.#database, from, undefined)) {
      if (isFormKey(key)) continue;
      if (bytes >= convertedBytes) {
        next = { before: key };
        break;
      }
      records.push({ key, value: withSum(key, value) });
      bytes += key.length + value.length;
    }
    await this.#commits.write([...records, formRecord(next)]);
    this.#form = next;
  }

  /** See {@link Commits.attach}. */
  attach(): Promise<void> {
    return this.#commits.attach();
  }

  /** Waits for pending writes, and closes the database. */
  close(): Promise<void> {
    return this.#commits.close();
  }
}

function formRecord(form: RecordForm, chunks = 0): StoreWrite {
  return { key: formKey, value: withSum(formKey, encodeForm(form, chunks)) };
}
