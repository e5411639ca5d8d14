/** How transactions reach an LMDB file: through libuv's pool, or through a thread of the store's own. */
import { type PackedWrites, packedRecords } from '../../ports/packed-writes.ts';
import type { StoreWrite } from '../../ports/store.ts';
import { commitThreads } from '../io/system.ts';
import { type Database, originOf, writeBatch } from './database.ts';
import { ThreadCommits } from './thread-commits.ts';

/** Changes take effect in the order of the calls. Their bytes must stay unchanged until they have. */
export interface Commits {
  /** The most records that `writePacked` takes without blocking the event loop for long. */
  readonly packedCountMax: number;
  /** Opens what changes need, so that a later shortage of descriptors or a rename cannot fail them. */
  attach(): Promise<void>;
  /** @param isAppend the keys sort after all existing ones */
  write(records: readonly StoreWrite[], isAppend?: boolean): Promise<unknown>;
  /** Commits the packed records and then `last` as one transaction. */
  writePacked(parts: PackedWrites, last: readonly StoreWrite[]): Promise<unknown>;
  clear(): Promise<unknown>;
  /** Waits for the changes, and closes the database. It closes at once if there never were any. */
  close(): Promise<void>;
}

/** The options for `put`, cast because `lmdb` types that argument as a version number. */
const appended = { append: true } as unknown as number;

/** `lmdb` must get all records of a transaction in one turn. A flush is due at fewer than this. */
const pooledCountMax = 6_000;
/** A record of up to this size gets no pages of its own. */
const inlineBytesMax = 1_024;

export function commitsOf(database: Database): Commits {
  if (commitThreads !== undefined)
    return new ThreadCommits(commitThreads, originOf(database), () => database.close());
  const write: Commits['write'] = (records, isAppend) =>
    writeBatch(database, () => {
      for (const { key, value } of records) {
        if (value === undefined) void database.remove(key);
        else if (isAppend) void database.put(key, value, appended);
        else void database.put(key, value);
      }
    });
  return {
    packedCountMax: pooledCountMax,
    attach: async () => {},
    write,
    writePacked: (parts, last) => write(withoutReplaced([...packedRecords(parts), ...last])),
    clear: () => database.clearAsync(),
    close: () => database.close(),
  };
}

/** Keeps only each key's last write, if a value is large. See "Large values" in storage/README.md. */
function withoutReplaced(records: readonly StoreWrite[]): readonly StoreWrite[] {
  const hasLargeValue = records.some(
    ({ key, value }) => key.length + (value?.length ?? 0) > inlineBytesMax,
  );
  if (!hasLargeValue) return records;
  return [...new Map(records.map((record) => [textOf(record.key), record])).values()];
}

/** For keys of 1,000 bytes, `latin1()` takes over ten times as long, and all of this runs in one turn. */
function textOf({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString('latin1');
}
