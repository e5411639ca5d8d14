/**
 * Starts an epoch (a new generation of the cluster): fills the directory with an empty cluster or
 * from the backup, and claims the cluster's record in the bucket. Several replicas may prepare at
 * once. The compare-and-swap picks one, and the others join it.
 */
import type { CancelSignal } from '../base/cancel-signal.ts';
import { QuorateError } from '../base/errors.ts';
import { bootstrapState } from '../engine/cluster/initial-state.ts';
import { bumpRevision } from '../kv/revision-bump.ts';
import { placeAnchor } from '../kv/store/clock-anchor.ts';
import { readArchive } from '../member/archive/read-archive.ts';
import { inspectBackup } from '../member/backup/backup-source.ts';
import { restoreMemberOn } from '../member/backup/restored-directory.ts';
import { foundRestoredMember } from '../member/backup/restored-member.ts';
import type { Ports } from '../ports/ports.ts';
import type { LocalState, ReplicaDirectory } from './directory.ts';
import { type ClusterRecord, firstRecord, type RecordRepository } from './record.ts';
import { isRunning } from './takeover.ts';

export interface ClaimHost {
  readonly ports: Ports;
  readonly directory: ReplicaDirectory;
  readonly records: RecordRepository;
  readonly keys: readonly string[];
  readonly stop: CancelSignal;
}

/**
 * Each restore by an operator raises the revision by this much, which is more than a store can
 * issue between restores. Fencing tokens therefore keep growing even if writes were lost.
 */
const revisionsPerRestore = 1e10;
const termsPerRestore = 1e6;

/** Creates the only member of an empty cluster. Its address is registered when it opens. */
export function foundEmptyCluster(ports: Ports, name: string): Promise<void> {
  const { random } = ports;
  const clusterId = 1 + random.below(2 ** 20) * 2 ** 32 + random.uint32();
  const state = bootstrapState([{ name, address: '127.0.0.1:0' }], clusterId);
  return foundRestoredMember(ports, name, { state });
}

/** @throws QuorateError `backup-damaged` if the bucket has a backup but no record */
export async function prepareBootstrap(host: ClaimHost, name: string): Promise<void> {
  const { ports, directory, records, stop } = host;
  const { access } = records;
  const objects = await access.request(stop, (bucket, options) => bucket.list('archive/', options));
  if (objects.length > 0) {
    // Another replica may have bootstrapped since the record was read.
    if ((await records.read(stop)) !== undefined) return;
    const text = `the bucket ${access.opened.location} has a backup but no cluster.json: put that object back, or empty the prefix to start a new store`;
    throw new QuorateError('backup-damaged', text);
  }
  await directory.discard(undefined);
  await foundEmptyCluster(ports, name);
  await directory.mark({ storeId: access.randomId(), claimsAfter: 0, lacksBackup: true });
}

/** The next member's name, and what its directory holds now. */
interface RestoreTarget {
  readonly name: string;
  readonly local: LocalState;
}

/**
 * May resolve without a prepared member if the record has moved on.
 * @throws QuorateError `backup-damaged`, `bucket-failed`, or a disk error
 */
export async function prepareRestore(
  host: ClaimHost,
  record: ClusterRecord,
  target: RestoreTarget,
): Promise<void> {
  try {
    await restoreSealed(host, record, target);
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== 'backup-damaged') throw error;
    // If the epoch has changed, the backup is not corrupt: another replica restored it first, and
    // deleted expired objects while this one was reading them.
    if ((await host.records.read(host.stop))?.epoch === record.epoch) throw error;
  }
}

async function restoreSealed(
  host: ClaimHost,
  record: ClusterRecord,
  { name, local }: RestoreTarget,
): Promise<void> {
  const { ports, directory, records } = host;
  const { storeId, epoch, sealed } = record;
  const backup = await sealedBackup(host, record);
  // Verify the backup before deleting the old files, which may be the last good copy.
  if (backup !== undefined && local.hasData)
    await inspectBackup(backup.source, ports.crypto.createSha256());
  await directory.discard(storeId);
  if (backup === undefined) await foundEmptyCluster(ports, name);
  else {
    const restores = sealed === undefined ? record.restores - record.recovery!.restores : 0;
    const options = {
      from: backup.source,
      name,
      clusterToken: records.access.randomId(),
      bumpRevision: restores * revisionsPerRestore,
      bumpTerm: restores * termsPerRestore,
      markCompacted: restores > 0,
    };
    await restoreMemberOn(ports, options, bumpRevision);
  }
  if (sealed?.clockOffsetMs !== undefined) await placeAnchor(ports.disk, sealed.clockOffsetMs);
  const lacksBackup = backup === undefined;
  await directory.mark({ storeId, claimsAfter: epoch, archive: record.archive, lacksBackup });
}

/** The backup to restore; undefined if an operator has restored a store that had no backup. */
async function sealedBackup({ records, keys, stop: signal }: ClaimHost, record: ClusterRecord) {
  const { sealed, recovery } = record;
  const id = sealed === undefined ? recovery?.archive : record.archive;
  if (id === undefined) return undefined;
  const atMs = sealed === undefined ? recovery?.atMs : undefined;
  const archive = records.access.archive(id, keys);
  const backup = await readArchive(archive, { signal, ...(atMs === undefined ? {} : { atMs }) });
  const reaches = ({ name, index }: { readonly name: string; readonly index: number }) =>
    backup?.groups.some((group) => group.name === name && group.index >= index);
  if (backup !== undefined && (sealed?.groups ?? []).every(reaches)) return backup;
  const { location } = records.access.opened;
  const text = `the backup in ${location} lacks objects that it had when it was sealed: put them back, or accept the loss with quorate restore --bucket`;
  throw new QuorateError('backup-damaged', text);
}

/**
 * A member's attempt to start the epoch after `claimsAfter`, by compare-and-swap on the bucket's
 * record. It follows a bootstrap, a restore, or a restart after the member's final backup.
 */
export interface Claim {
  readonly storeId: string;
  readonly clusterId: number;
  readonly claimsAfter: number;
  readonly archive: string | undefined;
}

/** Whether, according to the record, the claim to the next epoch is still open, won or lost. */
export function claimState(
  record: ClusterRecord | undefined,
  { storeId, clusterId, claimsAfter, archive }: Claim,
): 'open' | 'won' | 'lost' {
  if (record === undefined) return claimsAfter === 0 ? 'open' : 'lost';
  if (record.storeId !== storeId) return 'lost';
  if (record.epoch > claimsAfter) return isRunning(record, clusterId) ? 'won' : 'lost';
  // Compare the backup id too: a record that was deleted and created again may repeat an epoch.
  if (record.state === 'sealed') return record.archive === archive ? 'open' : 'lost';
  // A record that is still `running` can be claimed only by its own member, which failed to shut
  // down cleanly.
  return record.clusterId === clusterId ? 'open' : 'lost';
}

/**
 * Tries to start the next epoch by compare-and-swap on the bucket's record, and resolves to whether
 * this member won. If it rejects, the outcome is unknown. It cannot be cancelled: a winner that
 * stopped without knowing would leave the record `running`, and other replicas would wait for it.
 */
export async function claimEpoch(
  { records }: ClaimHost,
  claim: Claim,
  members: ClusterRecord['members'],
): Promise<boolean> {
  const { storeId, clusterId } = claim;
  const change = (found: ClusterRecord | undefined): ClusterRecord | undefined => {
    if (claimState(found, claim) !== 'open') return undefined;
    if (found === undefined)
      return { ...firstRecord(storeId, clusterId, records.access.randomId()), members };
    const revision = found.clusterId === clusterId ? found.revision : 0;
    const epoch = found.epoch + 1;
    return { ...found, epoch, clusterId, state: 'running', sealed: undefined, members, revision };
  };
  // Retry once: if only the response was lost, the second attempt finds that this member has won.
  const record = await records.update(change).catch(() => records.update(change));
  return claimState(record, claim) === 'won';
}
