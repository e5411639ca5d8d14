/**
 * What every collection is built on: an ordered table of keys and values that maintains its hash,
 * records each change in the journal, and can be frozen. `memory-table.ts` has the implementation in
 * memory, `stored-table.ts` the one on disk.
 */
import type { QuorateError } from '../base/errors.ts';
import type { Journal } from './journal.ts';
import type { Key } from './key.ts';
import type { Absent, ScanRange } from './key-tree.ts';

/** An immutable view of a table. */
export interface FrozenTable {
  readonly size: number;
  /** The entries as stored, for encoding. */
  entries(): IterableIterator<[Key, unknown]>;
}

/** Each layer of a scan wraps this function, because a generator for each would double the scan's cost. */
export type Picker<Picked> = (key: Key, value: unknown) => Picked;

/** What a collection needs of its table. */
export interface CollectionTable {
  readonly size: number;
  get(key: Key): unknown | Absent;
  has(key: Key): boolean;
  /**
   * @returns the value as `freezeValue` returns it, if the table keeps that
   * @throws QuorateError `read-only`, `over-quota`, `unsupported-value`, `value-too-large`
   */
  set(key: Key, value: unknown): unknown;
  /** Returns whether the key existed. */
  delete(key: Key): boolean;
  clear(): void;
  /** Yields what `pick` makes of each key and value, which are safe to return to readers. */
  scan<Picked>(pick: Picker<Picked>, range?: ScanRange): IterableIterator<Picked>;
  /** The first or, in reverse, the last entry. */
  end(reverse: boolean): [Key, unknown] | undefined;
  /**
   * Rejects an option of `range()`. A table without it ignores unknown options and `prefix`, as the old
   * entries of a group's log require.
   */
  invalidRange?(error: QuorateError): never;
  /** The same table without copies, for reads that need only keys. */
  readonly unchecked?: CollectionTable;
}

export interface Table extends CollectionTable {
  readonly name: string;
  /** The sum of the entries' hashes. */
  readonly hash: number;
  freeze(): FrozenTable;
  /** Writes an entry during a restore, without recording it in the undo journal. */
  load(key: Key, value: unknown): void;
  /** Removes all entries before a restore. */
  reset(): void;
}

/** Options for opening a table. */
export interface TableInit {
  readonly name: string;
  readonly journal: Journal;
  readonly entriesMax: number;
}

/** An immutable view of a state. */
export interface FrozenState {
  /** Call it when the view is no longer needed. */
  close(): void;
  readonly tables: readonly { readonly name: string; readonly table: FrozenTable }[];
  readonly plain: readonly { readonly name: string; readonly bytes: Uint8Array }[];
}
