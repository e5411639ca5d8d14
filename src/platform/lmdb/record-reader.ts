/** Reads records and verifies their checksums. */

import type { Transaction } from 'lmdb';
import { QuorateError } from '../../base/errors.ts';
import { recordSum, sumBytes } from '../../base/record-sum.ts';
import type { StorePair, StoreRange } from '../../ports/store.ts';
import { type Database, nextInto, readRecord, scanRecords } from './database.ts';
import {
  decodeChunkCount,
  decodeForm,
  formKey,
  hasSum,
  isFormKey,
  type RecordForm,
  withoutSums,
} from './record-form.ts';
import { ScanBuffer } from './scan-buffer.ts';
import { storeError } from './store-error.ts';

/** The database and its health, shared by all readers. */
export interface RecordSource {
  readonly database: Database;
  /** The store's name, for error messages. */
  readonly name: string;
  /** Why the store is no longer readable, usually a corrupt record. */
  damage?: QuorateError;
}

export class RecordReader {
  readonly #source: RecordSource;
  readonly #transaction: Transaction | undefined;
  /** Adjacent records usually share a buffer, so one view serves them all. */
  #view = new DataView(new ArrayBuffer(0) as ArrayBufferLike);
  /** Which records have checksums. Undefined while that can change: each read then looks it up. */
  form: RecordForm | undefined;

  /** @param transaction the transaction to read from; defaults to the current state */
  constructor(source: RecordSource, transaction?: Transaction) {
    this.#source = source;
    this.#transaction = transaction;
  }

  /** Returns a reader of the same store within a transaction. */
  within(transaction: Transaction): RecordReader {
    const reader = new RecordReader(this.#source, transaction);
    reader.form = this.form ?? reader.findForm();
    return reader;
  }

  /** @throws QuorateError `store-damaged`, `disk-failed` */
  get(key: Uint8Array): Uint8Array | undefined {
    const record = this.#read(key);
    return record && this.#valueOf(key, record, this.form ?? this.findForm());
  }

  #read(key: Uint8Array): Uint8Array | undefined {
    try {
      return readRecord(this.#source.database, key, this.#transaction);
    } catch (error) {
      throw this.#failure(error);
    }
  }

  /** LMDB errors have numeric codes and make the store unusable. Anything else is a bug. */
  #failure(error: unknown): unknown {
    if (typeof (error as { code?: unknown }).code !== 'number') return error;
    this.#source.damage = storeError(error, `reading the store ${this.#source.name}`);
    return this.#source.damage;
  }

  /** @throws QuorateError `store-damaged`, `disk-failed`, `format-too-new` */
  findForm(): RecordForm {
    const record = this.#read(formKey);
    return record === undefined ? withoutSums : decodeForm(this.#valueOf(formKey, record, 'all'));
  }

  /** Returns the chunk count of a long batch in progress, or 0. @throws as {@link get} */
  findChunkCount(): number {
    const record = this.#read(formKey);
    return record === undefined ? 0 : decodeChunkCount(this.#valueOf(formKey, record, 'all'));
  }

  /** @throws QuorateError `store-damaged`, `disk-failed`, on reaching an unreadable record */
  range(range: StoreRange, mayReuse = false): IterableIterator<StorePair> {
    const iterator = scanRecords(this.#source.database, range, this.#transaction);
    const form = this.form ?? this.findForm();
    return new Scan(iterator, mayReuse ? new ScanBuffer() : undefined, {
      opened: (key, record) => this.#valueOf(key, record, form),
      failure: (error) => this.#failure(error),
    });
  }

  #valueOf(key: Uint8Array, record: Uint8Array, form: RecordForm): Uint8Array {
    if (form !== 'all' && !hasSum(form, key)) return record;
    const { buffer, byteOffset: from } = record;
    if (this.#view.buffer !== buffer) this.#view = new DataView(buffer);
    const end = from + record.length - sumBytes;
    const span = { bytes: key, from: 0, end: key.length };
    if (end >= from && recordSum(span, this.#view, from, end) === this.#view.getUint32(end, true)) {
      return new Uint8Array(buffer, from, end - from);
    }
    const message = `the store ${this.#source.name} is corrupt: a record does not match its checksum`;
    this.#source.damage = new QuorateError('store-damaged', message);
    throw this.#source.damage;
  }
}

/** What an iterator needs from its reader. */
interface ScanReader {
  /** Verifies a record and returns its value. */
  opened(key: Uint8Array, record: Uint8Array): Uint8Array;
  /** Converts an LMDB error to the error to throw. */
  failure(error: unknown): unknown;
}

class Scan implements IterableIterator<StorePair> {
  readonly #records: IterableIterator<StorePair>;
  readonly #buffer: ScanBuffer | undefined;
  readonly #reader: ScanReader;

  constructor(
    records: IterableIterator<StorePair>,
    buffer: ScanBuffer | undefined,
    reader: ScanReader,
  ) {
    this.#records = records;
    this.#buffer = buffer;
    this.#reader = reader;
  }

  [Symbol.iterator](): this {
    return this;
  }

  next(): IteratorResult<StorePair, undefined> {
    this.#buffer?.advance();
    for (;;) {
      const step = this.#step();
      if (step.done === true) return { done: true, value: undefined };
      const { key, value } = step.value;
      if (isFormKey(key)) continue;
      return { done: false, value: { key, value: this.#reader.opened(key, value) } };
    }
  }

  #step(): IteratorResult<StorePair> {
    try {
      return this.#buffer ? nextInto(this.#buffer, this.#records) : this.#records.next();
    } catch (error) {
      throw this.#reader.failure(error);
    }
  }

  return(): IteratorResult<StorePair, undefined> {
    this.#records.return?.();
    return { done: true, value: undefined };
  }
}
