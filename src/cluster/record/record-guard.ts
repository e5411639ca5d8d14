/**
 * Keeps a replica from acting on a bucket that has gone back in time, as after a failover of the storage,
 * or that a mistyped prefix has put in the place of its own. Every read of the record passes through it.
 */
import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import type { OpenedBucket } from '../../ports/bucket.ts';
import { runRestore, shellWord } from '../replica/notices.ts';

/** The fields of the record that identify its epoch. */
export interface SeenEpoch {
  readonly storeId: string;
  readonly epoch: number;
  readonly clusterId: number;
  readonly archive: string;
  readonly restores: number;
}

/** What a directory that holds a member knows from its earlier runs. */
export interface Remembered {
  readonly seen?: SeenEpoch | undefined;
  /** The location of the bucket that has its record. */
  readonly home?: string | undefined;
}

export interface GuardInit extends Remembered {
  readonly opened: OpenedBucket;
  /** Undefined for a replica that stays a client. */
  readonly dataDir: string | undefined;
  /** Called for the first record, and for each new epoch. */
  remember(seen: SeenEpoch): void;
}

/** Whether a record precedes an epoch of its store, or repeats its number with another cluster. */
export function isOlder(record: SeenEpoch, seen: SeenEpoch): boolean {
  if (record.storeId !== seen.storeId) return false;
  if (record.clusterId !== seen.clusterId) return record.epoch <= seen.epoch;
  // A member that recreates a deleted record starts a new backup, and may have missed a takeover.
  const isRecreated = record.archive !== seen.archive && record.clusterId !== 0;
  return record.epoch < seen.epoch && !isRecreated;
}

/** Whether the error means that the replica must stop and keep its data. */
export function isWrongBucket(error: unknown): error is QuorateError {
  return hasCode(error, 'wrong-cluster') && error.details.setting === 'cluster.bucket';
}

export class RecordGuard {
  readonly #init: GuardInit;
  /** Undefined until this process has found a record. */
  #seen: SeenEpoch | undefined;

  constructor(init: GuardInit) {
    this.#init = init;
  }

  /**
   * Call it before a read, and the result with what was found. A slow response may rightly be older
   * than what was seen meanwhile. The result throws `wrong-cluster`.
   */
  expect(): (found: SeenEpoch | undefined) => void {
    const { opened, home = opened.location, dataDir } = this.#init;
    const seen = this.#seen ?? this.#init.seen;
    const rejected = (text: string) =>
      new QuorateError('wrong-cluster', text, { details: { setting: 'cluster.bucket' } });
    return (found) => {
      if (found === undefined && this.#seen === undefined && home !== opened.location)
        throw rejected(
          `\`cluster.bucket\` is ${opened.location}, which has no store, but ${dataDir} belongs to the store in ${home}: correct it. To move the store, shut it down cleanly there, use empty directories, and run: quorate restore --bucket ${shellWord(home)} --into ${shellWord(opened.location)}. If the old bucket is gone, delete cluster/state.json in the directory`,
        );
      if (found === undefined || seen === undefined || !isOlder(found, seen)) return;
      const isFork = found.epoch === seen.epoch;
      const data = opened.flags ? `--data ${shellWord(dataDir ?? 'DIR')}` : 'with `dataDir`';
      throw rejected(
        `the bucket ${opened.location} has gone back to an older state, or is an old copy: cluster.json has epoch ${found.epoch}${isFork ? ' of another cluster' : ''}, but this replica has seen epoch ${seen.epoch}. Its data was kept. Put the latest cluster.json back, or empty the data directories to accept the loss. To go on from a member's newer data, stop it and ${runRestore(opened, { force: isFork })} ${data}`,
      );
    };
  }

  /** Call it with each record that was read or written. */
  note({ storeId, epoch, clusterId, archive, restores }: SeenEpoch): void {
    const next = { storeId, epoch, clusterId, archive, restores };
    const seen = this.#seen ?? this.#init.seen;
    if (seen !== undefined && isOlder(next, seen)) return;
    // The record of another store must not erase what is known about the own one.
    const isForeign =
      seen !== undefined && seen.storeId !== storeId && seen.clusterId !== clusterId;
    if (isForeign && this.#init.home !== undefined) return;
    if (this.#seen?.epoch === epoch && this.#seen.archive === archive) return;
    this.#seen = next;
    this.#init.remember(next);
  }
}
