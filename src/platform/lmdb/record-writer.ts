/**
 * Writes checksummed records, and adds checksums to those of earlier releases. Each batch of that
 * upgrade commits with its progress marker, so it needs space only for the checksums and can be
 * interrupted at any point.
 */
import type { StorePair, StoreWrite } from '../../ports/store.ts';
import { type Database, walkRecords } from './database.ts';
import { encodeForm, formKey, hasSum, isFormKey, type RecordForm, withSum } from './record-form.ts';

/** What is converted at a time: more would keep others waiting. */
const convertedBytes = 256 * 2 ** 10;

/** LMDB's types know only a version in this place. */
const appended = { append: true } as unknown as number;

export class RecordWriter {
  readonly #database: Database;
  #form: RecordForm;
  /** Whether the store itself says what its form is; anew after each clearing, whatever ends late. */
  #formKept: { isSo: boolean };

  /** @param form undefined: the store is empty */
  constructor(database: Database, form: RecordForm | undefined) {
    this.#database = database;
    this.#form = form ?? 'all';
    this.#formKept = { isSo: form !== undefined };
  }

  /** Whether records are left that have no checksum. */
  get isConverting(): boolean {
    return this.#form !== 'all';
  }

  write(batch: readonly StoreWrite[]): Promise<unknown> {
    const form = this.#form;
    const records = batch.map(({ key, value }) =>
      value === undefined || !hasSum(form, key)
        ? { key, value }
        : { key, value: withSum(key, value) },
    );
    const kept = this.#formKept;
    if (kept.isSo || batch.length === 0) return this.#apply(records);
    return this.#apply([...records, formRecord(form)]).then(() => {
      kept.isSo = true;
    });
  }

  /** Records behind all that are there: so their pages are filled to the end. */
  append(batch: readonly StorePair[]): Promise<unknown> {
    const database = this.#database;
    return database.batch(() => {
      for (const { key, value } of batch) {
        void database.put(key, withSum(key, value), appended);
      }
    });
  }

  /**
   * Has the store itself say what its form is.
   * @param pieces of a long batch that is on its way; 0: there is none
   * @param removed what is removed in the same step
   */
  async keepForm(pieces = 0, removed: readonly Uint8Array[] = []): Promise<void> {
    const kept = this.#formKept;
    const removals = removed.map((key) => ({ key, value: undefined }));
    await this.#apply([...removals, formRecord(this.#form, pieces)]);
    kept.isSo = true;
  }

  clear(): Promise<unknown> {
    this.#form = 'all';
    this.#formKept = { isSo: false };
    return this.#database.clearAsync();
  }

  /** Nothing else may be written meanwhile. */
  async convertSome(): Promise<void> {
    const form = this.#form;
    if (form === 'all') return;
    const records: StoreWrite[] = [];
    let bytes = 0;
    let next: RecordForm = 'all';
    const from = form.before.length === 0 ? {} : { from: form.before };
    for (const { key, value } of walkRecords(this.#database, from, undefined)) {
      if (isFormKey(key)) continue;
      if (bytes >= convertedBytes) {
        next = { before: key };
        break;
      }
      records.push({ key, value: withSum(key, value) });
      bytes += key.length + value.length;
    }
    await this.#apply([...records, formRecord(next)]);
    this.#form = next;
  }

  #apply(records: readonly StoreWrite[]): Promise<unknown> {
    const database = this.#database;
    return database.batch(() => {
      for (const { key, value } of records) {
        if (value === undefined) void database.remove(key);
        else void database.put(key, value);
      }
    });
  }
}

function formRecord(form: RecordForm, pieces = 0): StoreWrite {
  return { key: formKey, value: withSum(formKey, encodeForm(form, pieces)) };
}
