/** The `cluster` option, and its validation. */

import { QuorateError } from '../base/errors.ts';
import { type NamesOf, type Reader, readOptions, wrongValue } from '../base/known-options.ts';
import { parseAddress } from '../engine/peers/address.ts';
import { engineDefaults } from '../engine/settings.ts';
import type { ReplicaProcess } from '../member/cluster/manager.ts';
import type { MemberOptions } from '../member/options.ts';
import type { Bucket } from '../ports/application-bucket.ts';
import { type BucketOptions, readBucket } from '../ports/bucket.ts';
import { timerDelayMsMax } from '../ports/clock.ts';

/** How identical replicas find each other and share the work. Set `bucket`, `dns` or both. */
export interface ClusterOptions {
  /**
   * Holds the cluster's record and continuous backup: an `s3://`, `gs://` or `azblob://` URL, a directory that all
   * replicas share, the settings of an S3-compatible store, or your own implementation. Default: none.
   */
  readonly bucket?: string | BucketOptions | Bucket | undefined;
  /**
   * A name that resolves to the replicas' addresses, optionally with a port, which is otherwise that
   * of `listen`, or 7400. Without `bucket`, the replicas need volumes. Default: none.
   */
  readonly dns?: string | undefined;
  /** `client` never stores data or votes, and never starts a cluster. For scripts. Default `auto`. */
  readonly role?: 'auto' | 'client' | undefined;
  /** The number of voters, from 1 to 9. Default 3. */
  readonly voters?: number | undefined;
  /** The most replicas that keep a copy without voting, from 0 to 9. Default 2. */
  readonly standbys?: number | undefined;
  /** This replica's availability zone. Voters are spread over zones first. Default: none. */
  readonly zone?: string | undefined;
  /** The machine that this replica runs on. Voters are spread over hosts. Default: the host name. */
  readonly host?: string | undefined;
  /** Encrypts the backup. In a list, the first key encrypts and any decrypts. Default: none. */
  readonly encryptionKey?: string | readonly string[] | undefined;
  /** How far back the backup can be restored. Default one day. */
  readonly retentionMs?: number | undefined;
  /**
   * How long a connected voter may be unresponsive before it loses its vote. A disconnected one gets
   * a third of that. Default three election timeouts, or 3,000.
   */
  readonly failAfterMs?: number | undefined;
  /** How long an unresponsive member without a vote stays in the cluster. Default 60,000. */
  readonly forgetAfterMs?: number | undefined;
  /**
   * How long `close()` may take to hand over this replica's vote, or to upload the final backup.
   * Keep it below the platform's grace period. Default 20,000.
   */
  readonly leaveTimeoutMs?: number | undefined;
  /**
   * How long a replica counts as new. A new one displaces no healthy voter, and new ones don't
   * become a majority beside an established voter. Default 30,000.
   */
  readonly probationMs?: number | undefined;
  /**
   * `auto` restores the store without an operator when most voters are lost, which can lose writes that
   * were not flushed. The store then pauses while it cannot renew its lease in the bucket. It needs
   * `bucket` and `openStore()`. Default `manual`.
   */
  readonly recover?: 'manual' | 'auto' | undefined;
  /** With `recover: 'auto'`: how long the lease in the bucket lasts. 100 to 3,600,000. Default 30,000. */
  readonly leaseMs?: number | undefined;
  /** How often changes are uploaded to the bucket, unless `flush()` asks for it. Default 1,000. */
  readonly backupEveryMs?: number | undefined;
  /**
   * After an upgrade, how long the store keeps the previous release's formats, so that the deploy can
   * be rolled back. It counts from when the last older replica has left. Default three days.
   */
  readonly rollbackWindowMs?: number | undefined;
}

/** Options of `openMember()` for a cluster that manages its own membership. */
export interface ClusterMemberOptions extends Omit<MemberOptions, 'name'> {
  /**
   * The member's name. It gets a suffix if it is taken. Default: the host name and a random suffix.
   */
  readonly name?: string | undefined;
  /** Makes identical replicas form a cluster and keep it through deploys. */
  readonly cluster: ClusterOptions;
}

const clusterOptionNames: NamesOf<ClusterOptions> = {
  bucket: readBucket,
  dns: 'text',
  role: ['auto', 'client'],
  voters: 'number',
  standbys: 'number',
  zone: 'text',
  host: 'text',
  encryptionKey: true,
  retentionMs: 'number',
  failAfterMs: 'number',
  forgetAfterMs: 'number',
  leaveTimeoutMs: 'number',
  probationMs: 'number',
  recover: ['manual', 'auto'],
  leaseMs: 'number',
  backupEveryMs: 'number',
  rollbackWindowMs: 'number',
};

/** Only undefined opts out. A mistake that is ignored would let each replica start a store of its own. */
export const readCluster: Reader = (name, value) => readOptions(value, clusterOptionNames, name);

/** The validated options, with defaults. */
export interface ClusterSettings {
  readonly process?: ReplicaProcess | undefined;
  readonly dns: { readonly host: string; readonly port: number } | undefined;
  readonly isClient: boolean;
  readonly voters: number;
  readonly standbys: number;
  readonly zone: string;
  readonly host: string;
  readonly keys: readonly string[];
  readonly retentionMs: number;
  readonly failAfterMs: number;
  readonly forgetAfterMs: number;
  readonly leaveTimeoutMs: number;
  readonly probationMs: number;
  readonly recovers: boolean;
  readonly leaseMs: number;
  readonly backupEveryMs: number;
  readonly rollbackWindowMs: number;
  /** The TTL of this replica's sessions, in the whole seconds that the cluster grants. */
  readonly sessionTtlMs: number;
}

const dnsPortDefault = 7400;
/** A recorded lease must run out even after a rollback, and every restore waits for it. */
const leaseMsMax = 3_600_000;
/** A century stands for Infinity, which has no JSON form and gives no date. */
const rollbackWindowMsMax = 36_500 * 86_400_000;
const labelCharactersMax = 253;

/** @throws QuorateError `invalid-config` */
export function clusterSettings(
  options: ClusterMemberOptions & { readonly sessionTtlMs?: number },
  hostName: string,
): ClusterSettings {
  const cluster = readOptions(options.cluster, clusterOptionNames, 'cluster');
  if (!cluster.bucket && !cluster.dns) {
    const text = "`cluster` needs a `bucket` or `dns`, such as { bucket: 's3://my-bucket/shop' }";
    throw new QuorateError('invalid-config', text, { details: { setting: 'cluster' } });
  }
  if (options.discovery !== undefined) {
    const text = '`discovery` cannot be combined with `cluster`, which finds the members itself';
    throw new QuorateError('invalid-config', text, { details: { setting: 'discovery' } });
  }
  if (cluster.recover === 'auto' && !cluster.bucket) {
    const text = "`cluster.recover: 'auto'` needs a `bucket`, which holds the lease and the backup";
    throw new QuorateError('invalid-config', text, { details: { setting: 'cluster.recover' } });
  }
  const electionTimeoutMs = electionTimeoutOf(options);
  return {
    dns: cluster.dns ? dnsTarget(cluster.dns.trim(), options.listen) : undefined,
    isClient: cluster.role === 'client',
    voters: count('voters', cluster.voters ?? 3, 1),
    standbys: count('standbys', cluster.standbys ?? 2, 0),
    zone: label(cluster.zone ?? ''),
    host: label(cluster.host || hostName),
    keys: encryptionKeys(cluster.encryptionKey),
    retentionMs: duration('retentionMs', cluster.retentionMs ?? 86_400_000, 0),
    failAfterMs: duration('failAfterMs', cluster.failAfterMs ?? 3 * electionTimeoutMs, 1),
    forgetAfterMs: duration('forgetAfterMs', cluster.forgetAfterMs ?? 60_000, 0),
    leaveTimeoutMs: duration('leaveTimeoutMs', cluster.leaveTimeoutMs ?? 20_000, 0),
    probationMs: duration('probationMs', cluster.probationMs ?? 30_000, 0),
    recovers: cluster.recover === 'auto',
    leaseMs: delay('leaseMs', cluster.leaseMs ?? 30_000, 100, leaseMsMax),
    backupEveryMs: delay('backupEveryMs', cluster.backupEveryMs ?? 1_000, 1),
    rollbackWindowMs: Math.min(
      duration('rollbackWindowMs', cluster.rollbackWindowMs ?? 3 * 86_400_000, 0),
      rollbackWindowMsMax,
    ),
    sessionTtlMs: Math.max(2, Math.ceil((options.sessionTtlMs ?? 10_000) / 1000) || 0) * 1000,
  };
}

/** Released versions accept such a value, which is probably in seconds. */
export function shortFailAfter(options: ClusterMemberOptions): string | undefined {
  const electionTimeoutMs = electionTimeoutOf(options);
  const failAfterMs = options.cluster.failAfterMs ?? Number.POSITIVE_INFINITY;
  if (failAfterMs >= electionTimeoutMs) return undefined;
  return `\`cluster.failAfterMs\` is ${failAfterMs} ms, less than the election timeout of ${electionTimeoutMs} ms, so healthy members may lose their votes: raise it, or leave it out`;
}

function electionTimeoutOf({ tickMs, settings }: ClusterMemberOptions): number {
  const electionTicks = settings?.electionTicks ?? engineDefaults.electionTicks;
  return (tickMs ?? settings?.tickMs ?? engineDefaults.tickMs) * electionTicks;
}

function dnsTarget(dns: string, listen: string | undefined): ClusterSettings['dns'] {
  const port = (listen === undefined ? 0 : parseAddress(listen).port) || dnsPortDefault;
  return parseAddress(/:\d+$/.test(dns) ? dns : `${dns}:${port}`);
}

function count(name: string, value: number, min: number): number {
  if (Number.isInteger(value) && value >= min && value <= 9) return value;
  throw wrongValue(`cluster.${name}`, value, `an integer from ${min} to 9`);
}

function duration(name: string, value: number, min: number): number {
  if (value >= min) return value;
  throw wrongValue(`cluster.${name}`, value, `${min} or more`);
}

function delay(name: string, value: number, min: number, max = timerDelayMsMax): number {
  if (value >= min && value <= max) return value;
  throw wrongValue(`cluster.${name}`, value, `from ${min} to ${max}`);
}

function label(text: string): string {
  return text.trim().toLowerCase().slice(0, labelCharactersMax);
}

/** @throws QuorateError `invalid-config` */
export function encryptionKeys(given: ClusterOptions['encryptionKey']): readonly string[] {
  if (given === undefined || given === null) return [];
  const keys: readonly unknown[] = Array.isArray(given) ? given : [given];
  if (keys.length > 0 && keys.every((key): key is string => typeof key === 'string' && key !== ''))
    // A command cannot know whether the service trims its key file, and encrypts with the trimmed key.
    return [...new Set([...keys, ...keys.map((key) => key.trim() || key)])];
  // The value is left out, because it may contain a key.
  const text = '`cluster.encryptionKey` must be non-empty text, or a list of such texts';
  throw new QuorateError('invalid-config', text, { details: { setting: 'cluster.encryptionKey' } });
}
