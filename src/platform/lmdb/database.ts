/**
 * The store's LMDB wrapper. Reads return copies, and options that weaken durability are disabled.
 */
import fs from 'node:fs';
import path from 'node:path';
import type { open, RootDatabase, Transaction } from 'lmdb';
import { assert } from '../../base/assert.ts';
import { type ByteAllocator, ByteSlab } from '../../base/byte-slab.ts';
import { QuorateError } from '../../base/errors.ts';
import { withoutAdditions } from '../../base/prototypes.ts';
import { type StorePair, type StoreRange, storeKeyBytesMax } from '../../ports/store.ts';
import { withCloseOnExec } from '../files/close-on-exec.ts';
import { ownReadBuffer, reuseLoadedAddon } from './second-copy.ts';
import { asRange } from './value-range.ts';

export const dataFileName = 'data.mdb';

export type Database = RootDatabase<Uint8Array, Uint8Array>;

/** How many snapshots and readers of one store may be open at a time. */
const readersMax = 1024;

let lmdb: { readonly open: typeof open } | undefined;
/** The no-op compression settings that give all our databases one private read buffer. */
let compression: object | undefined;

/**
 * Loads LMDB on first use, so that everything that keeps no store on disk works without native code.
 * @throws QuorateError `unsupported-platform`
 */
export async function loadLmdb(): Promise<void> {
  if (lmdb !== undefined) return;
  reuseLoadedAddon();
  try {
    lmdb = await import('lmdb');
  } catch (cause) {
    throw new QuorateError(
      'unsupported-platform',
      `cannot load LMDB's native code on ${process.platform}-${process.arch} (${String(cause).split('\n')[0]}). ` +
        'Install dependencies on the target platform, without --omit=optional. Linux needs glibc 2.34 or newer, or musl',
      { cause },
    );
  }
}

/** @param options `noSync`: nothing is durable until the caller syncs the file */
export function openDatabase(
  directory: string,
  options: { readonly noSync?: boolean } = {},
): Database {
  assert(lmdb !== undefined, 'LMDB is not loaded');
  const { open } = lmdb;
  compression ??= withoutAdditions(() => ownReadBuffer(lmdb!));
  const shared = {
    path: directory,
    // Otherwise a directory name with a dot would be treated as a file name.
    noSubdir: false,
    // We batch writes ourselves. LMDB's batching creates promises whose rejections cannot be caught.
    eventTurnBatching: false,
    overlappingSync: false,
    safeRestore: true,
    maxReaders: readersMax,
    maxDbs: 1,
    // A retained free list can be saved incompletely. See "Large values" in storage/README.md.
    maxFreeSpaceToRetain: 0,
    ...options,
  };
  const settings = { ...shared, encoder: valueCode, keyEncoder: keyCode, compression };
  const file = path.join(directory, dataFileName);
  // LMDB sets close-on-exec on its other descriptors, but not on the data file.
  const database = withCloseOnExec(file, () =>
    withoutAdditions(() => open(settings as Parameters<typeof open>[0])),
  ) as Database;
  origins.set(database, { file, inode: fs.statSync(file, { bigint: true }).ino, settings: shared });
  return database;
}

/** What another thread needs to open the same database. */
export interface Origin {
  readonly file: string;
  readonly inode: bigint;
  readonly settings: object;
}

const origins = new WeakMap<Database, Origin>();

export function originOf(database: Database): Origin {
  return origins.get(database)!;
}

/** LMDB's read buffers are valid only until the next read, so copy them to plain Uint8Arrays. */
const sharedSlab = new ByteSlab();
let slab: ByteAllocator = sharedSlab;

/** Takes one step of a scan, and copies the record to `target`. */
export function nextInto(
  target: ByteAllocator,
  scan: Iterator<StorePair>,
): IteratorResult<StorePair> {
  slab = target;
  try {
    return scan.next();
  } finally {
    slab = sharedSlab;
  }
}

const valueCode = {
  encode: asRange,
  decode: (lent: Uint8Array): Uint8Array => slab.copyRange(lent, 0, lent.length),
};

const keyCode = {
  writeKey(key: Uint8Array, into: Uint8Array, at: number): number {
    into.set(key, at);
    return at + key.length;
  },
  readKey: (lent: Uint8Array, from: number, end: number): Uint8Array =>
    slab.copyRange(lent, from, end),
};

/**
 * Commits what `write` puts and removes. Additions to `Object.prototype` are hidden meanwhile: `lmdb`
 * would mistake an inherited `address` or `start` for its own field and copy from the wrong memory.
 */
export function writeBatch(database: Database, write: () => void): Promise<unknown> {
  return withoutAdditions(() => database.batch(write));
}

/** Reads a record's raw value, including its checksum. */
export function readRecord(
  database: Database,
  key: Uint8Array,
  transaction: Transaction | undefined,
): Uint8Array | undefined {
  if (key.length === 0 || key.length > storeKeyBytesMax) return undefined;
  return transaction === undefined ? database.get(key) : database.get(key, { transaction });
}

/** Counts the keys from `start` up to but excluding `end`, but at most `limit`. It reads no values. */
export function countKeys(
  database: Database,
  start: Uint8Array,
  end: Uint8Array,
  limit: number,
): number {
  return withoutAdditions(() => [...database.getKeys({ start, end, limit })].length);
}

/** The smallest key. LMDB's default start applies only to its own key encoding. */
const firstKey = Uint8Array.of(0);

/** Iterates over records in order, with raw values as from {@link readRecord}. */
export function scanRecords(
  database: Database,
  range: StoreRange,
  transaction: Transaction | undefined,
): IterableIterator<StorePair> {
  // LMDB includes the start and excludes the end. A reverse scan starts at `to`, so it needs the
  // opposite.
  const reverse = range.reverse === true;
  const from = range.from ?? firstKey;
  const start = reverse ? range.to : from;
  const end = reverse ? from : range.to;
  const options = {
    // A `limit` or `offset` added to `Object.prototype` would shorten the scan.
    __proto__: null,
    start,
    end,
    reverse,
    inclusiveEnd: reverse,
    exclusiveStart: reverse,
    transaction,
  };
  // LMDB's types reject undefined fields, although it treats them as absent.
  const iterator = database
    .getRange(options as Parameters<Database['getRange']>[0])
    [Symbol.iterator]() as IterableIterator<StorePair>;
  iterator[Symbol.iterator] = () => iterator;
  return iterator;
}
