/**
 * The cluster's record: one small JSON object in the bucket, changed only by compare-and-swap. It
 * decides which cluster may accept writes, and tells new replicas where to find it.
 */
import type { CancelSignal } from '../base/cancel-signal.ts';
import { QuorateError } from '../base/errors.ts';
import { parseJson } from '../base/json.ts';
import { encodeJson } from '../base/json-bytes.ts';
import type { ArchivedGroup } from '../member/archive/archive.ts';
import type { MemberId } from '../raft/entry.ts';
import type { BucketAccess } from './bucket-access.ts';

/** A member's name and peer address. */
export interface Endpoint {
  readonly name: string;
  readonly address: string;
}

/** A backup that an operator's restore has replaced. It is kept until its retention ends. */
export interface FormerArchive {
  readonly id: string;
  /** The value of the record's `restores` when this backup was current. */
  readonly restores: number;
  readonly replacedMs: number;
}

/** The state that an operator's restore has chosen. */
export interface Recovery {
  /** Absent if there was no backup at all. */
  readonly archive?: string | undefined;
  readonly restores: number;
  readonly atMs?: number | undefined;
}

/** What the last member records at a clean shutdown, when the backup is complete (sealed). */
export interface Seal {
  /** The last member's applied index in each group. The backup must reach these. */
  readonly groups: readonly ArchivedGroup[];
  /** Lets the next member count the downtime; see kv/store/clock-anchor.ts. */
  readonly clockOffsetMs?: number | undefined;
}

export interface ClusterRecord {
  /** Identifies the store. It stays the same through every shutdown and restore. */
  readonly storeId: string;
  /**
   * The cluster's generation. It grows at each bootstrap, restart from the backup, two-voter
   * takeover and restore.
   */
  readonly epoch: number;
  /** The Raft cluster of this epoch; 0 after an operator's restore, until a replica starts one. */
  readonly clusterId: number;
  /** While `sealed`, no cluster accepts writes, and any replica may restore the backup. */
  readonly state: 'running' | 'sealed';
  readonly members: readonly (Endpoint & { readonly id: MemberId })[];
  /** The id of the continuous backup. */
  readonly archive: string;
  /** Set if a clean shutdown made the state `sealed`, rather than an operator's restore. */
  readonly sealed?: Seal | undefined;
  /** The number of restores by an operator. Each may have lost writes. */
  readonly restores: number;
  /** The state that the latest restore by an operator started from. */
  readonly recovery?: Recovery | undefined;
  readonly formerArchives: readonly FormerArchive[];
  /**
   * The lowest revision of an assignment of voters that may still be recorded in `pair`. It makes a
   * delayed write of an older pair fail.
   */
  readonly revision: number;
  /** Two voters, each of which has every committed entry and may take over. */
  readonly pair?: readonly MemberId[] | undefined;
  /**
   * Set from when one of two voters takes over until the other has been removed from every group.
   */
  readonly takeover?: { readonly by: MemberId; readonly evicted: MemberId } | undefined;
}

interface Stored extends ClusterRecord {
  readonly format: number;
  /** Counts the writes, so that no two versions have the same content and ETag. */
  readonly serial: number;
}

export const recordKey = 'cluster.json';
const recordFormat = 1;
const conflictsMax = 20;

/** The record of a store's first epoch. */
export function firstRecord(storeId: string, clusterId: number, archive: string): ClusterRecord {
  const empty = { members: [], restores: 0, formerArchives: [], revision: 0 };
  return { storeId, epoch: 1, clusterId, state: 'running', archive, ...empty };
}

export function noRecordError(location: string): QuorateError {
  return new QuorateError(
    'file-not-found',
    `the bucket ${location} has no cluster: check its prefix`,
  );
}

export class RecordRepository {
  readonly access: BucketAccess;
  #latest: Stored | undefined;

  constructor(access: BucketAccess) {
    this.access = access;
  }

  /** The newest record seen so far, which may be out of date. */
  get latest(): ClusterRecord | undefined {
    return this.#latest;
  }

  /** Resolves to undefined only if the bucket confirms that there is no record. */
  async read(signal?: CancelSignal): Promise<ClusterRecord | undefined> {
    return (await this.#fetch(signal))?.record;
  }

  /**
   * Replaces the record with the result of `change`, unless that is undefined, and resolves to the
   * record in effect. If it rejects, the write may still take effect.
   * @throws QuorateError `bucket-failed`, `bucket-rejected`, `backup-damaged`, `format-too-new`
   */
  async update(
    change: (record: ClusterRecord | undefined) => ClusterRecord | undefined,
    signal?: CancelSignal,
  ): Promise<ClusterRecord | undefined> {
    for (let conflicts = 0; conflicts < conflictsMax; conflicts++) {
      const found = await this.#fetch(signal);
      const changed = change(found?.record);
      if (changed === undefined) return found?.record;
      await this.access.probe(signal);
      const next = { ...changed, format: recordFormat, serial: (found?.record.serial ?? 0) + 1 };
      const version = await this.access.request(signal, (bucket, options) =>
        bucket.swap(recordKey, encodeJson(next), found?.version, options),
      );
      if (version === undefined) continue;
      this.#note(next);
      return next;
    }
    const text = `the cluster record in ${this.access.opened.location} changed during ${conflictsMax} attempts to update it`;
    throw new QuorateError('bucket-failed', text);
  }

  async #fetch(signal: CancelSignal | undefined) {
    const object = await this.access.request(signal, (bucket, options) =>
      bucket.get(recordKey, options),
    );
    if (object === undefined) return undefined;
    const record = decodeRecord(object.bytes, this.access.opened.location);
    this.#note(record);
    return { record, version: object.version };
  }

  /** Keeps the newest version of the record, although responses can arrive out of order. */
  #note(record: Stored): void {
    const latest = this.#latest;
    const isOlder =
      latest?.storeId === record.storeId &&
      latest.archive === record.archive &&
      latest.serial > record.serial;
    if (!isOlder) this.#latest = record;
  }
}

function decodeRecord(bytes: Uint8Array, location: string): Stored {
  const damaged = (cause?: unknown) => {
    const text = `${recordKey} in ${location} is not a cluster record: check the bucket's prefix, or put back the previous version of that object`;
    return new QuorateError('backup-damaged', text, { cause });
  };
  let record: Stored;
  try {
    record = Object(parseJson(new TextDecoder().decode(bytes)));
  } catch (cause) {
    throw damaged(cause);
  }
  if (record.format > recordFormat) {
    const text = `${recordKey} in ${location} has format ${record.format}, but this release reads only up to ${recordFormat}: upgrade it`;
    throw new QuorateError('format-too-new', text);
  }
  const { format, serial, epoch, clusterId, restores, revision } = record;
  const isValid =
    [format, serial, epoch, clusterId, restores, revision].every(Number.isSafeInteger) &&
    [record.storeId, record.archive].every((id) => typeof id === 'string') &&
    [record.members, record.formerArchives].every(Array.isArray) &&
    ['running', 'sealed'].includes(record.state);
  if (!isValid) throw damaged();
  return record;
}
