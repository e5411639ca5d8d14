/**
 * The cluster's record: one small JSON object in the bucket, changed only by compare-and-swap. It
 * decides which cluster may accept writes, and tells new replicas where to find it.
 */

import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { windowedReleases } from '../../base/features.ts';
import { hasCode } from '../../base/has-code.ts';
import { parseJson } from '../../base/json.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import type { ArchivedGroup } from '../../member/archive/archive.ts';
import type { StoreChanges } from '../../member/backup/restore-bumps.ts';
import type { BucketObject, OpenedBucket } from '../../ports/bucket.ts';
import type { MemberId } from '../../raft/entry.ts';
import { runRestore } from '../replica/notices.ts';
import type { BucketAccess } from './bucket-access.ts';
import { hasValidFields } from './record-fields.ts';
import type { RecordGuard } from './record-guard.ts';
import { checkChange } from './record-invariants.ts';
import { marksAt, marksOf, type UpgradeFields, validMarks } from './upgrade-marks.ts';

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

/** The state that a restore has chosen. */
export interface Recovery extends StoreChanges {
  /** Absent if there was no backup at all. */
  readonly archive?: string | undefined;
  readonly restores: number;
  readonly atMs?: number | undefined;
}

/** What the last member records at a clean shutdown, when the backup is complete (sealed). */
export interface Seal {
  /** The last member's applied index in each group. The backup must reach these. */
  readonly groups: readonly ArchivedGroup[];
  /** Lets the next member count the downtime; see member/backup/clock-anchor.ts. */
  readonly clockOffsetMs?: number | undefined;
}

/** A member's id, name and address. */
export interface RecordedMember extends Endpoint {
  readonly id: MemberId;
}

/** How long a cluster may go on after its last renewal, and its sessions after that. */
export interface LeaseTerms {
  readonly durationMs: number;
  readonly sessionTtlMs: number;
}

/** Its presence allows automatic recovery. lease.ts has the safety argument. */
export interface Lease extends LeaseTerms {
  /** Grows with each renewal, and when a replica starts to recover. */
  readonly renewals: number;
  /** A replica has started to recover, so this cluster never serves again. */
  readonly isRevoked?: boolean | undefined;
}

/** The latest automatic recovery. */
export interface Loss {
  /** When it happened, in Unix milliseconds. */
  readonly atMs: number;
  /** The time of the last write that was certainly kept. */
  readonly keptUntilMs: number;
}

export interface ClusterRecord extends UpgradeFields {
  /** Identifies the store. It stays the same through every shutdown and restore. */
  readonly storeId: string;
  /**
   * The cluster's generation. It grows at each bootstrap, restart from the backup, two-voter
   * takeover and restore.
   */
  readonly epoch: number;
  /** When the store was founded, in Unix milliseconds. Only for its first minute does that matter. */
  readonly foundedAtMs?: number | undefined;
  /** The Raft cluster of this epoch; 0 after an operator's restore, until a replica starts one. */
  readonly clusterId: number;
  /** While `sealed`, no cluster accepts writes, and any replica may restore the backup. */
  readonly state: 'running' | 'sealed';
  readonly members: readonly RecordedMember[];
  /**
   * While `sealed`: a replica that has restored the backup and is about to start it. It has served
   * nothing, so any other replica may replace it.
   */
  readonly claim?: (RecordedMember & { readonly clusterId: number }) | undefined;
  /** The id of the continuous backup. */
  readonly archive: string;
  /** Set if a clean shutdown made the state `sealed`, rather than an operator's restore. */
  readonly sealed?: Seal | undefined;
  /** The number of restores, by an operator or automatic. Each may have lost writes. */
  readonly restores: number;
  /** How many of the restores were automatic. */
  readonly recoveries?: number | undefined;
  readonly loss?: Loss | undefined;
  /** The Raft clusters that the latest restores replaced. Their directories may hold lost writes. */
  readonly replacedClusters?: readonly number[] | undefined;
  /** Like a seal's, for a restore: keys that expired meanwhile stay gone. */
  readonly clockOffsetMs?: number | undefined;
  /** The state that the latest restore started from. */
  readonly recovery?: Recovery | undefined;
  readonly formerArchives: readonly FormerArchive[];
  /**
   * The lowest revision of an assignment of voters that may still be recorded in `pair`, `sole`
   * or a new `lease`. It makes a delayed write for an older assignment fail.
   */
  readonly revision: number;
  /** Two voters, each of which has every committed entry and may take over. */
  readonly pair?: readonly MemberId[] | undefined;
  /** A voter that is in every quorum, and may take over from the only other one. */
  readonly sole?: MemberId | undefined;
  /**
   * Set from when one of two voters takes over until the other has been removed from every group.
   */
  readonly takeover?: { readonly by: MemberId; readonly evicted: MemberId } | undefined;
  readonly lease?: Lease | undefined;
  /** The store has activated release 0.5. */
  readonly isUpgraded?: boolean | undefined;
  /** After an operator's restore: how long the replaced cluster may still serve under its lease. */
  readonly startHoldMs?: number | undefined;
  /** How long sessions of a replaced cluster may outlive its lease. None is granted until then. */
  readonly sessionHoldMs?: number | undefined;
  /** For how much longer after that hold workers flush their claims. */
  readonly claimFlushMs?: number | undefined;
}

/** Whether the record belongs to this Raft cluster, and that has not shut down. */
export function isRunning(
  record: ClusterRecord | undefined,
  clusterId: number,
): record is ClusterRecord & { readonly state: 'running' } {
  return record?.clusterId === clusterId && record.state === 'running';
}

/** Returns the next record, or undefined to leave it as it is. */
export type RecordChange = (record: ClusterRecord | undefined) => ClusterRecord | undefined;

/** A way to the record's object: the replica's own bucket, or another member's. */
export interface RecordRoute {
  /** The other member, if any. */
  readonly via?: MemberId;
  get(signal: CancelSignal | undefined): Promise<BucketObject | undefined>;
  /** Resolves to whether the object had the expected version. */
  swap(
    bytes: Uint8Array,
    expected: string | undefined,
    signal: CancelSignal | undefined,
  ): Promise<boolean>;
}

interface Stored extends ClusterRecord {
  readonly format: number;
  /** Counts the writes, so that no two versions have the same content and ETag. */
  readonly serial: number;
}

export const recordKey = 'cluster.json';
/** The last format that release 0.5 reads. Each later release reads one more. */
const upgradedFormat = 2;
const recordFormat = upgradedFormat + windowedReleases.length;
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
  readonly ownRoute: RecordRoute;
  readonly #guard: RecordGuard | undefined;
  #latest: Stored | undefined;

  constructor(access: BucketAccess, guard?: RecordGuard) {
    this.#guard = guard;
    this.access = access;
    this.ownRoute = {
      get: (signal) => access.request(signal, (bucket, options) => bucket.get(recordKey, options)),
      swap: async (bytes, expected, signal) => {
        await access.probe(signal);
        const version = await access.request(signal, (bucket, options) =>
          bucket.swap(recordKey, bytes, expected, options),
        );
        return version !== undefined;
      },
    };
  }

  /** The newest record seen so far, which may be out of date. */
  get latest(): ClusterRecord | undefined {
    return this.#latest;
  }

  /** Resolves to undefined only if the bucket confirms that there is no record. */
  async read(signal?: CancelSignal): Promise<ClusterRecord | undefined> {
    return (await this.#fetch(this.ownRoute, signal))?.record;
  }

  /**
   * Replaces the record with the result of `change`, unless that is undefined, and resolves to the
   * record in effect. If it rejects, the write may still take effect.
   * @throws QuorateError `bucket-failed`, `bucket-rejected`, `backup-damaged`, `format-too-new`
   */
  async update(
    change: RecordChange,
    signal?: CancelSignal,
    route = this.ownRoute,
  ): Promise<ClusterRecord | undefined> {
    for (let conflicts = 0; conflicts < conflictsMax; conflicts++) {
      const found = await this.#fetch(route, signal);
      // An older version of the running epoch may name voters that lack writes, so it is written over.
      const current = found?.newer ?? found?.record;
      const changed = change(current) ?? found?.newer;
      if (changed === undefined) return found?.record;
      checkChange(current, changed);
      const serial = (current?.serial ?? 0) + 1;
      const next = {
        ...changed,
        format: formatOf(changed),
        serial,
        ...marksAt(changed, serial),
      };
      if (!(await route.swap(encodeJson(next), found?.version, signal))) continue;
      this.#note(next);
      return next;
    }
    const text = `the cluster record in ${this.access.opened.location} changed during ${conflictsMax} attempts to update it`;
    throw new QuorateError('bucket-failed', text);
  }

  async #fetch(route: RecordRoute, signal: CancelSignal | undefined) {
    const { opened } = this.access;
    const known = this.#latest;
    const check = this.#guard?.expect();
    const object = await route.get(signal).catch((cause: unknown) => {
      throw hasCode(cause, 'backup-damaged') ? damagedError(opened, cause) : cause;
    });
    const record = object && decodeRecord(object.bytes, opened);
    check?.(record);
    if (record === undefined) return undefined;
    this.#note(record);
    const newer = known && isRewound(record, known) ? known : undefined;
    return { record, version: object!.version, newer };
  }

  /** Keeps the newest version of the record, although responses can arrive out of order. */
  #note(record: Stored): void {
    this.#guard?.note(record);
    const latest = this.#latest;
    const isOlder =
      latest?.storeId === record.storeId &&
      latest.archive === record.archive &&
      latest.serial > record.serial;
    if (!isOlder) this.#latest = record;
  }
}

/** Whether the record is an earlier version of the same running epoch, with no decision made on it since. */
function isRewound(record: Stored, known: Stored): boolean {
  const isSameEpoch = record.epoch === known.epoch && record.archive === known.archive;
  if (!isSameEpoch || known.state !== 'running' || !isRunning(record, known.clusterId))
    return false;
  return (
    record.serial < known.serial && record.revision <= known.revision && !record.lease?.isRevoked
  );
}

function damagedError(opened: OpenedBucket, cause?: unknown): QuorateError {
  const text = `${recordKey} in ${opened.location} is not a cluster record: check the bucket's prefix, put back the previous version of that object, or ${runRestore(opened, { force: true })}`;
  return new QuorateError('backup-damaged', text, { cause });
}

function decodeRecord(bytes: Uint8Array, opened: OpenedBucket): Stored {
  const { location } = opened;
  let record: Stored;
  try {
    record = Object(parseJson(new TextDecoder().decode(bytes)));
  } catch (cause) {
    throw damagedError(opened, cause);
  }
  if (record.format > recordFormat) {
    const text = `${recordKey} in ${location} has format ${record.format}, but this release reads only up to ${recordFormat}: upgrade it`;
    throw new QuorateError('format-too-new', text);
  }
  if (!hasValidFields(record)) throw damagedError(opened);
  return { ...record, ...validMarks(record, record.serial) };
}

/**
 * Release 0.4 reads only format 1. A format that older releases cannot read keeps them from claiming a
 * backup before they find that they cannot run it.
 */
function formatOf(record: ClusterRecord): number {
  if (record.state !== 'sealed' || record.isUpgraded !== true) return 1;
  const barring = marksOf(record).flatMap(({ release, barsOlder }) => (barsOlder ? release : []));
  return upgradedFormat + 1 + windowedReleases.findLastIndex((each) => barring.includes(each));
}
