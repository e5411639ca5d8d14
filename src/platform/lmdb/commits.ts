/** How transactions reach an LMDB file: through libuv's pool, or through a thread of the store's own. */
import type { StoreWrite } from '../../ports/store.ts';
import { commitThreads } from '../io/system.ts';
import { type Database, originOf, writeBatch } from './database.ts';
import { ThreadCommits } from './thread-commits.ts';

/** Changes take effect in the order of the calls. Their bytes must stay unchanged until they have. */
export interface Commits {
  /** Opens what changes need, so that a later shortage of descriptors or a rename cannot fail them. */
  attach(): Promise<void>;
  /** @param isAppend the keys sort after all existing ones */
  write(records: readonly StoreWrite[], isAppend?: boolean): Promise<unknown>;
  clear(): Promise<unknown>;
  /** Waits for the changes, and closes the database. It closes at once if there never were any. */
  close(): Promise<void>;
}

/** The options for `put`, cast because `lmdb` types that argument as a version number. */
const appended = { append: true } as unknown as number;

export function commitsOf(database: Database): Commits {
  if (commitThreads !== undefined)
    return new ThreadCommits(commitThreads, originOf(database), () => database.close());
  return {
    attach: async () => {},
    write: (records, isAppend) =>
      writeBatch(database, () => {
        for (const { key, value } of records) {
          if (value === undefined) void database.remove(key);
          else if (isAppend) void database.put(key, value, appended);
          else void database.put(key, value);
        }
      }),
    clear: () => database.clearAsync(),
    close: () => database.close(),
  };
}
