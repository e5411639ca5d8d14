/** Options that keep fencing tokens growing across a restore, which otherwise rewinds them. */

import { wrongValue } from '../../base/known-options.ts';
import type { BackupGroupHead } from '../../engine/backup/backup-format.ts';
import type { LayeredStore } from '../../storage/layered-store.ts';
import type { BackupChunk } from './backup-iterator.ts';

/**
 * Amounts by which a restore raises revisions and terms. All members of the new cluster must use
 * the same.
 */
export interface RestoreBumps {
  /**
   * Added to the store's revision, from which the fencing tokens of locks come. Choose more than the
   * number of writes since the backup. Default 0.
   */
  readonly bumpRevision?: number;
  /**
   * Drops the store's history, so that watches resumed from the old cluster fail with `compacted`.
   * Default false.
   */
  readonly markCompacted?: boolean;
  /** Added to each group's term, the fencing token of `group.lead()`. Default 0. */
  readonly bumpTerm?: number;
}

/** A key-value group whose revision is to be raised. */
export interface RevisionBump {
  readonly group: BackupGroupHead;
  readonly by: number;
  readonly markCompacted: boolean;
  /** An empty store to work in. */
  readonly scratch: LayeredStore;
  /** Reads the group's contents from the start. */
  read(): AsyncIterable<BackupChunk>;
}

/**
 * Produces a snapshot with the revision raised. Supplied by the key-value layer, which knows the
 * format.
 */
export type RevisionBumper = (bump: RevisionBump) => AsyncIterable<BackupChunk>;

/** The largest increase of a revision or term. It allows thousands of restores before 2^53. */
const bumpMax = 1e12;

/** @throws QuorateError `invalid-config` */
export function checkBump(name: string, value: number): void {
  if (Number.isInteger(value) && value >= 0 && value <= bumpMax) return;
  throw wrongValue(name, value, `an integer from 0 to ${bumpMax}`);
}

/**
 * Whether the group is a key-value store. It falls back to the group's name, which is the only
 * evidence if a stopped member never flushed its store.
 */
export function holdsKeys({ machine, store, name }: BackupGroupHead): boolean {
  return (machine?.kind ?? store ?? name) === 'kv';
}
