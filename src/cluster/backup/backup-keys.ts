/** Keeps the backup readable for every member while a deploy changes the encryption keys. */

import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { findLogEnd } from '../../member/archive/listing.ts';
import { readManifest } from '../../member/archive/manifest.ts';
import { currentKeyId } from '../../member/archive/object-format.ts';
import { Objects } from '../../member/archive/objects.ts';
import { readSegment, type SegmentHead } from '../../member/archive/segment.ts';
import { isSnapshotOverdue } from '../../member/archive/snapshot-schedule.ts';
import { newestSnapshot } from '../../member/archive/snapshot-search.ts';
import type { BucketAccess } from '../record/bucket-access.ts';
import type { ClusterRecord } from '../record/record.ts';
import type { RoleView } from '../roles/role-plan.ts';

export interface CheckedBackup {
  /** The key that it was last written with, or empty if it is not encrypted. */
  readonly key: string;
  readonly isOverdue: boolean;
}

/**
 * Checks that these keys decrypt the backup. Resolves to undefined if there is no intact backup.
 * @throws QuorateError `wrong-secret`, or the bucket's error
 */
export async function checkKeys(
  access: BucketAccess,
  record: ClusterRecord,
  {
    keys,
    stop,
    onHead,
  }: {
    readonly keys: readonly string[];
    readonly stop: CancelSignal | undefined;
    /** Gets the newest segment of the current backup. */
    onHead?(head: SegmentHead): void;
  },
): Promise<CheckedBackup | undefined> {
  for (const id of [record.archive, record.recovery?.archive ?? []].flat()) {
    const archive = access.archive(id, keys);
    const objects = new Objects(archive, stop);
    const snapshot = await newestSnapshot(objects);
    if (snapshot === undefined) continue;
    const { last } = await findLogEnd(objects, snapshot);
    const failed = (cause: unknown) => rethrowWrongKey(cause, access);
    const [head, manifest] = await Promise.all([
      readSegment(objects, last).catch(failed),
      readManifest(objects, snapshot).catch(failed),
    ]);
    if (head === undefined) return undefined;
    const { runs: _, ...metadata } = head;
    if (id === record.archive) onHead?.(metadata);
    const isOverdue = id === record.archive && isSnapshotOverdue(manifest, head);
    if (head.keyId === '') return { key: '', isOverdue };
    for (const key of keys)
      if ((await currentKeyId(access.archive(id, [key]))) === head.keyId) return { key, isOverdue };
  }
  return undefined;
}

/** A corrupt object is no obstacle, because the running cluster replaces a corrupt backup. */
function rethrowWrongKey(cause: unknown, { opened }: BucketAccess): undefined {
  if (cause instanceof QuorateError && cause.code === 'backup-damaged') return undefined;
  throw wrongKeyError(cause, opened.location);
}

/** Names the setting if the error is about a key. */
export function wrongKeyError(cause: unknown, location: string): unknown {
  if (!(cause instanceof QuorateError) || cause.code !== 'wrong-secret') return cause;
  const text = `\`cluster.encryptionKey\` lacks the key that the backup in ${location} is encrypted with. To change the key, deploy [newKey, oldKey] first, and drop the old one in a later deploy`;
  const details = { ...cause.details, setting: 'cluster.encryptionKey' };
  return new QuorateError('wrong-secret', text, { cause, details });
}

/** What members of a cluster compare instead of their keys. */
export function keyIdsOf(
  access: BucketAccess,
  clusterId: number,
  keys: readonly string[],
): Promise<string[]> {
  return Promise.all(keys.map((key) => currentKeyId(access.archive(`keys-${clusterId}`, [key]))));
}

export interface OwnKeys {
  readonly keys: readonly string[];
  readonly ids: readonly string[];
  /** The backup's latest known key: empty for none, and undefined if that is unknown. */
  readonly found: string | undefined;
}

/**
 * The keys to upload with, starting with the first that every member has, and every client that may be
 * promoted. Undefined until they have reported. An uploader without keys cannot continue an encrypted backup, so it exposes none.
 */
export function sharedKeys(
  { keys, ids, found }: OwnKeys,
  { self, members, candidateKeyIds }: Pick<RoleView, 'self' | 'members' | 'candidateKeyIds'>,
): readonly string[] | undefined {
  if (keys.length === 0) return keys;
  // The own report may predate the keys, and is not renewed while the member seals.
  const others = members.filter(
    ({ id, state, isUnmanaged }) => id !== self && state !== 'silent' && !isUnmanaged,
  );
  if (others.some(({ report }) => report === undefined || report.keyIds === null)) return undefined;
  // Don't delay the backup for the clients if there is nothing to choose from.
  if (candidateKeyIds === undefined && (keys.length > 1 || found === '')) return undefined;
  // A replica that reports no keys is taken to have the one that the backup uses.
  const assumed = found === undefined ? ids : ids.filter((_, at) => keys[at] === found);
  const reported = [...others.map(({ report }) => report!.keyIds), ...(candidateKeyIds ?? [])];
  const lists = reported.map((list) => list ?? assumed);
  const first = keys.find((_, at) => lists.every((list) => list.includes(ids[at]!)));
  if (first !== undefined) return [first, ...keys.filter((key) => key !== first)];
  return found === '' ? [] : keys;
}
