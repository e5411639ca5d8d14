/** `quorate/cluster`: an operator's tools for clusters that manage their own membership. */

import { QuorateError } from './base/errors.ts';
import { type NamesOf, readOptions, wrongValue } from './base/known-options.ts';
import { withLookUp } from './client/endpoint-source.ts';
import { encryptionKeys } from './cluster/options.ts';
import { BucketAccess } from './cluster/record/bucket-access.ts';
import { noRecordError, RecordRepository } from './cluster/record/record.ts';
import {
  type ClusterRestore,
  isSealedWith,
  planCopy,
  planRestore,
  type RestoreInit,
  readRecord,
  requireBackup,
} from './cluster/recovery/operator-restore.ts';
import { findSurvivors } from './cluster/recovery/survivors.ts';
import { isAuthenticated } from './cluster/replica/addresses.ts';
import { type Access, ClusterConnection } from './cluster/replica/cluster-connection.ts';
import { readIdentity, readRemembered, requestBootstrap } from './cluster/replica/directory.ts';
import { directoryReaches } from './member/archive/stopped-log.ts';
import type { BackupFile } from './member/backup/backup-file.ts';
import { directoryBackup } from './member/backup/directory-backup.ts';
import type { StoreChanges } from './member/backup/restore-bumps.ts';
import type { LinkTls } from './member/drivers/link-driver.ts';
import { withApplicationSdk } from './platform/bucket/application-sdk.ts';
import { nodePorts } from './platform/node-ports.ts';
import { readLinkTls } from './ports/access-fields.ts';
import type { Bucket } from './ports/application-bucket.ts';
import { type BucketOptions, type BucketUse, readBucket } from './ports/bucket.ts';
import { silentLogger } from './ports/logger.ts';

export type { ClusterRestore } from './cluster/recovery/operator-restore.ts';

/** Locates a cluster through its bucket. */
export interface ClusterLocation {
  /**
   * The replicas' `cluster.bucket`. For an `s3://` URL without `AWS_ACCESS_KEY_ID`, the credentials
   * come from the application's AWS SDK, if that is installed.
   */
  readonly bucket: string | BucketOptions | Bucket;
  /** The replicas' secret. Default: the key in a directory bucket, if it has one. */
  readonly secret?: string | readonly string[];
  /** Mutual TLS, configured as for members. Default: none. */
  readonly tls?: LinkTls;
}

/** Options of {@link restoreCluster}. */
export interface RestoreClusterOptions extends ClusterLocation, StoreChanges {
  /** The replicas' `cluster.encryptionKey`. Default: none. */
  readonly encryptionKey?: string | readonly string[];
  /** Restores the backup as of this time. Default: the newest state that is left. */
  readonly at?: Date;
  /** Restores from the data directory of a stopped replica. Default: none. */
  readonly dataDir?: string;
  /**
   * Makes an independent store in this empty bucket from the backup, and changes nothing in `bucket`.
   * Default: none.
   */
  readonly into?: string | BucketOptions | Bucket;
  /**
   * Restores even if the cluster is still running, which stops it, if the bucket is damaged, or if
   * `dataDir` is not the newest data. Default false.
   */
  readonly force?: boolean;
  /** Only reports what a restore would do. Default false. */
  readonly dryRun?: boolean;
}

/** Options of {@link backupCluster}. */
export interface BackupClusterOptions extends ClusterLocation {
  /** The replicas' `cluster.encryptionKey`. The file is not encrypted. Default: none. */
  readonly encryptionKey?: string | readonly string[];
  /** The result of `backupFile()`, or an object with a compatible `write()`. */
  readonly to: Pick<BackupFile, 'write'>;
}

/** The result of {@link backupCluster}. */
export interface ClusterBackup {
  /** `backup` if no replica with a quorum responded, so that the bucket's backup was copied. */
  readonly source: 'replica' | 'backup';
  /** When the last change in the bucket's backup was made, in Unix milliseconds. */
  readonly backupTimeMs?: number;
  /** Whether it certainly has every write that was acknowledged before the call. */
  readonly isComplete: boolean;
  /** The members that could not be asked, with the reason. */
  readonly unreachable: readonly string[];
}

/** The result of {@link findCluster}. */
export interface FoundCluster extends Pick<ClusterLocation, 'secret' | 'tls'> {
  /**
   * The members' addresses. Empty if the cluster has shut down and left its final backup in the
   * bucket.
   */
  readonly endpoints: readonly string[];
}

const locationNames: NamesOf<ClusterLocation> = {
  bucket: readBucket,
  secret: true,
  tls: readLinkTls,
};
const restoreNames: NamesOf<RestoreClusterOptions> = {
  ...locationNames,
  encryptionKey: true,
  at: true,
  dataDir: 'text',
  into: readBucket,
  force: 'boolean',
  dryRun: 'boolean',
  keepTime: 'boolean',
  withoutAuth: 'boolean',
};

/**
 * Reads the members' current addresses from the bucket. Pass the result to `connect()`: that client
 * reads them again when a member fails, and so follows the cluster through deploys.
 * @throws QuorateError `file-not-found` if the bucket has no cluster, `bucket-failed`, `bucket-rejected`
 */
export async function findCluster(options: ClusterLocation): Promise<FoundCluster> {
  options = readOptions(options, locationNames);
  const { records, access } = await locate(options);
  const lookUp = async (): Promise<ReadonlyMap<string, string>> => {
    const record = await records.read();
    if (record === undefined) throw noRecordError(records.access.opened.location);
    return new Map(record.members.map(({ address, name }) => [address, name]));
  };
  return { ...access, endpoints: withLookUp([...(await lookUp()).keys()], lookUp) };
}

/**
 * Recovers a cluster that has lost a majority of its disks, from the most advanced surviving replica or
 * else from the backup. Waiting replicas then start from that state, with higher fencing tokens, and
 * members of the old cluster stop. Writes may be lost: the result says which.
 *
 * @throws QuorateError `unsafe-change` if the cluster responds or its backup still grows, `wrong-secret`,
 *   `out-of-range` if the backup does not reach back to `at`, `file-exists` if `into` holds a store,
 *   `backup-damaged`, and as {@link findCluster}
 */
export async function restoreCluster(options: RestoreClusterOptions): Promise<ClusterRestore> {
  options = readOptions(options, restoreNames);
  const { at, dataDir, into, force, dryRun, keepTime, withoutAuth } = options;
  const atMs = at?.getTime?.();
  if (at !== undefined && !Number.isFinite(atMs)) throw wrongValue('at', at, 'a valid Date');
  if (at !== undefined && dataDir !== undefined)
    throw new QuorateError('invalid-config', '`at` restores the backup, so it excludes `dataDir`');
  if (into !== undefined && dataDir !== undefined)
    throw new QuorateError('invalid-config', '`into` copies the backup, so it excludes `dataDir`');
  const init = {
    ...(await locate(options)),
    keys: encryptionKeys(options.encryptionKey),
    atMs,
    force,
    keepTime,
    withoutAuth,
    directory: dataDir === undefined ? undefined : await stoppedReplica(dataDir),
  };
  const { apply, ...outcome } = await (into === undefined
    ? planRestore(init)
    : planCopy(init, new RecordRepository(await openBucket(init.ports, into))));
  if (!dryRun) await apply();
  return outcome;
}

/**
 * Writes a backup file: through a running replica, or else from the bucket alone.
 * @throws QuorateError `wrong-secret`, `backup-damaged`, the file's errors, and as {@link findCluster}
 */
export async function backupCluster(options: BackupClusterOptions): Promise<ClusterBackup> {
  options = readOptions(options, { ...locationNames, encryptionKey: true, to: 'object' });
  const { to } = options;
  if (typeof to?.write !== 'function') throw wrongValue('to', to, 'the result of `backupFile()`');
  const host = { ...(await locate(options)), keys: encryptionKeys(options.encryptionKey) };
  const { record } = await readRecord(host, true);
  const { survivors, unreachable } = await findSurvivors(host, record);
  const live = survivors.find(({ position }) => position.hasQuorum && position.isComplete);
  if (live === undefined) {
    const { state } = await requireBackup(host, record);
    await to.write(state.source.read());
    const isComplete = isSealedWith(record, state);
    return { source: 'backup', backupTimeMs: state.timeMs, isComplete, unreachable };
  }
  const { client } = new ClusterConnection(host.ports, host.access, record.clusterId, [live]);
  try {
    await to.write(await client.backup());
  } finally {
    await client.close();
  }
  return { source: 'replica', isComplete: true, unreachable };
}

/**
 * Lets the replica that uses this directory start a new cluster, once, unless it finds one through DNS.
 * A cluster with a bucket needs no such step.
 * @throws QuorateError `file-exists` if the directory has held a member
 */
export async function bootstrapCluster(options: { readonly dataDir: string }): Promise<void> {
  options = readOptions(options, { dataDir: 'text' });
  await requestBootstrap(nodePorts(options));
}

async function locate(options: ClusterLocation) {
  const ports = nodePorts({ dataDir: '', logger: silentLogger });
  const bucket = await openBucket(ports, options.bucket, { mustExist: true });
  const secret =
    isAuthenticated(options) || !bucket.opened.isDirectory
      ? options.secret
      : await bucket.readSecret();
  const access: Access = {
    ...(secret === undefined ? {} : { secret }),
    ...(options.tls === undefined ? {} : { tls: options.tls }),
  };
  return { ports, access, records: new RecordRepository(bucket) };
}

async function openBucket(
  ports: ReturnType<typeof nodePorts>,
  bucket: ClusterLocation['bucket'],
  use: BucketUse = {},
) {
  const spec = await withApplicationSdk(bucket, process.env);
  return new BucketAccess(await ports.openBucket(spec, use), ports, {
    isCommand: true,
  });
}

async function stoppedReplica(dataDir: string): Promise<RestoreInit['directory']> {
  const ports = nodePorts({ dataDir });
  const { clusterId } = await readIdentity(ports, dataDir);
  const { seen } = await readRemembered(ports);
  return {
    path: dataDir,
    clusterId,
    seen,
    backup: () => directoryBackup(ports, {}),
    reaches: (ends) => directoryReaches(ports, ends),
  };
}
