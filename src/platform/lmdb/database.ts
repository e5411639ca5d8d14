/**
 * The store's LMDB wrapper. Reads return copies, and options that weaken durability are disabled.
 */
import type { open, RootDatabase, Transaction } from 'lmdb';
import { assert } from '../../base/assert.ts';
import { ByteSlab } from '../../base/byte-slab.ts';
import { QuorateError } from '../../base/errors.ts';
import { type StorePair, type StoreRange, storeKeyBytesMax } from '../../ports/store.ts';

export type Database = RootDatabase<Uint8Array, Uint8Array>;

/** How many snapshots and readers of one store may be open at a time. */
const readersMax = 1024;

let lmdb: { readonly open: typeof open } | undefined;

/**
 * Loads LMDB on first use, so that everything that keeps no store on disk works without native code.
 * @throws QuorateError `unsupported-platform`
 */
export async function loadLmdb(): Promise<void> {
  try {
    lmdb ??= await import('lmdb');
  } catch (cause) {
    throw new QuorateError(
      'unsupported-platform',
      `cannot load LMDB's native code on ${process.platform}-${process.arch} (${String(cause).split('\n')[0]}). ` +
        'Install dependencies on the target platform, without --omit=optional. Linux needs glibc 2.34 or newer, or musl',
      { cause },
    );
  }
}

/** @param options `noSync`: nothing is durable before somebody syncs the file */
export function openDatabase(
  directory: string,
  options: { readonly noSync?: boolean } = {},
): Database {
  assert(lmdb !== undefined, 'LMDB is not loaded');
  return lmdb.open({
    path: directory,
    // A directory's name may have a dot, which would otherwise pass for a file's.
    noSubdir: false,
    encoder: valueCode,
    keyEncoder: keyCode,
    // Batches are put together here. LMDB's own way leaves promises behind that nobody can catch.
    eventTurnBatching: false,
    overlappingSync: false,
    safeRestore: true,
    maxReaders: readersMax,
    maxDbs: 1,
    ...options,
  } as Parameters<typeof open>[0]);
}

/** LMDB lends what it reads until the next reading: these make copies, and so no Buffers get out. */
const slab = new ByteSlab();

const valueCode = {
  encode: (value: Uint8Array): Uint8Array => value,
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

/** What a record has behind its key, the checksum included. */
export function readRecord(
  database: Database,
  key: Uint8Array,
  transaction: Transaction | undefined,
): Uint8Array | undefined {
  if (key.length === 0 || key.length > storeKeyBytesMax) return undefined;
  return transaction === undefined ? database.get(key) : database.get(key, { transaction });
}

/** The first of all keys. LMDB's own idea of it is for keys that it encodes itself. */
const firstKey = Uint8Array.of(0);

/** Records in order, with values as {@link readRecord} gives them. */
export function walkRecords(
  database: Database,
  range: StoreRange,
  transaction: Transaction | undefined,
): IterableIterator<StorePair> {
  // LMDB's own bounds of a backward walk are the other way round in what they include, so such a
  // walk begins at the bound and leaves it out itself.
  const reverse = range.reverse === true;
  const from = range.from ?? firstKey;
  const start = reverse ? range.to : from;
  const end = reverse ? from : range.to;
  const options = {
    start,
    end,
    reverse,
    inclusiveEnd: reverse,
    exclusiveStart: reverse,
    transaction,
  };
  // The types of LMDB know no undefined fields, which mean the same as absent ones.
  const walk = database
    .getRange(options as Parameters<Database['getRange']>[0])
    [Symbol.iterator]() as IterableIterator<StorePair>;
  walk[Symbol.iterator] = () => walk;
  return walk;
}
