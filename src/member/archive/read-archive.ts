/** Operations on an archive that need no running member: reading, seeding and deleting it. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { wrongValue } from '../../base/known-options.ts';
import type { BackupSource } from '../backup/backup-source.ts';
import { type Archive, type ArchivedGroup, snapshotsPrefix } from './archive.ts';
import { archiveSource } from './archive-source.ts';
import { Objects } from './objects.ts';
import { planRestore, type RestorePlan } from './restore-plan.ts';
import { deleteAllButLast } from './retention.ts';
import { planSalvage } from './salvage.ts';
import { snapshotPage } from './snapshot-search.ts';
import { fenceCluster, importSnapshot } from './stream-import.ts';

/** A state that an archive can restore. */
export interface ArchivedState {
  /** The backup to pass to `restoreMemberOn`. Each `read()` downloads and yields the same bytes. */
  readonly source: BackupSource;
  readonly groups: readonly ArchivedGroup[];
  /** Like `groups`, with the term of each last entry. */
  readonly ends: readonly (ArchivedGroup & { readonly term: number })[];
  /** When the last included change was made. */
  readonly timeMs: number;
}

interface ReadOptions {
  readonly atMs?: number;
  readonly signal?: CancelSignal;
}

/** The latest time that a `Date` can represent. */
const timeMsMax = 8.64e15;

/**
 * Finds the latest state, or the latest one not after the wall time `atMs`. Resolves to undefined only
 * if the archive never had a complete snapshot. `signal` also cancels reading the source.
 *
 * @throws QuorateError `backup-damaged`, `wrong-secret`, `format-too-new`, `timeout`, `aborted`, or the
 *   bucket's error, also while the source is read; `out-of-range` if `atMs` is too early
 */
export async function readArchive(
  archive: Archive,
  { atMs, signal }: ReadOptions = {},
): Promise<ArchivedState | undefined> {
  if (atMs !== undefined && !(Math.abs(atMs) <= timeMsMax))
    throw wrongValue('the time to restore', atMs, 'a Unix time in milliseconds');
  const objects = new Objects(archive, signal);
  const plan = await planRestore(objects, atMs);
  return plan && stateOf(objects, plan);
}

/** The latest state that a damaged archive still has, verified. Undefined if no snapshot is intact. */
export async function salvageArchive(
  archive: Archive,
  { atMs = Infinity }: { readonly atMs?: number } = {},
): Promise<ArchivedState | undefined> {
  const objects = new Objects(archive);
  const plan = await planSalvage(objects, atMs);
  return plan && stateOf(objects, plan);
}

/** Whether each log in `groups` goes at least as far as in `wanted`. */
export function reaches(
  groups: readonly ArchivedGroup[],
  wanted: readonly ArchivedGroup[],
): boolean {
  return wanted.every(({ name, index }) =>
    groups.some((group) => group.name === name && group.index >= index),
  );
}

function stateOf(objects: Objects, plan: RestorePlan): ArchivedState {
  const { snapshot, ends } = plan;
  const changedMs = ends.reduce((latest, end) => Math.max(latest, end.changedMs), 0);
  return {
    source: archiveSource(objects, plan),
    groups: snapshot.groups.map(({ head }, at) => ({ name: head.name, index: ends[at]!.index })),
    ends: snapshot.groups.map(({ head }, at) => ({ name: head.name, ...ends[at]! })),
    timeMs: changedMs > 0 ? changedMs : snapshot.timeMs,
  };
}

/**
 * Stores a backup stream as the archive's latest snapshot.
 * @throws QuorateError `backup-damaged` if the stream is corrupt, the stream's error, or as
 * `readArchive`
 */
export async function writeSnapshot(
  archive: Archive,
  backup: AsyncIterable<Uint8Array>,
  { signal }: { readonly signal?: CancelSignal } = {},
): Promise<readonly ArchivedGroup[]> {
  return importSnapshot(new Objects(archive, signal), backup);
}

/** Resolves once this Raft cluster can add nothing more to the archive's log. */
export function fenceArchive(
  archive: Archive,
  clusterId: number,
  signal: CancelSignal,
): Promise<void> {
  return fenceCluster(new Objects(archive, signal), clusterId);
}

/** Deletes every object. If it is interrupted, call it again. */
export async function deleteArchive(
  archive: Archive,
  { signal }: { readonly signal?: CancelSignal } = {},
): Promise<void> {
  const objects = new Objects(archive, signal);
  // A whole archive is too large for one listing, so first reduce it to its newest snapshot.
  for (let after: string | undefined; ;) {
    const { names, isLast } = await snapshotPage(objects, after);
    await deleteAllButLast(objects, names);
    if (isLast || names.length === 1) break;
    after = names.at(-2)!.key;
  }
  // Delete the manifests first, so that a partly deleted log is never mistaken for an earlier
  // state.
  await objects.delete(await objects.list(snapshotsPrefix));
  await objects.delete(await objects.list(''));
}
