/** Sets up a replica of a self-managing cluster: checks its options, and opens its directory and bucket. */

import { CancelController, type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { wrongValue } from '../../base/known-options.ts';
import { isLoopback, parseAddress } from '../../engine/peers/address.ts';
import type { ReplicaProcess } from '../../member/cluster/manager.ts';
import { checkLinkSecurity } from '../../member/drivers/link-driver.ts';
import type { Member } from '../../member/member.ts';
import type { Tuning } from '../../member/startup-options.ts';
import type { Bucket, BucketOptions, OpenedBucket } from '../../ports/bucket.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Ports } from '../../ports/ports.ts';
import { type ClusterMemberOptions, clusterSettings, shortFailAfter } from '../options.ts';
import { BucketAccess } from '../record/bucket-access.ts';
import { RecordRepository } from '../record/record.ts';
import { RecordGuard } from '../record/record-guard.ts';
import { checkKind, kindOfDirectory } from '../startup/kind-check.ts';
import { undoRejectedStart } from '../startup/rejected-start.ts';
import { isAuthenticated } from './addresses.ts';
import type { Access } from './cluster-connection.ts';
import { ReplicaDirectory, type SetAside } from './directory.ts';
import { KnownHistory } from './history.ts';
import { Lifecycle } from './lifecycle.ts';
import type { ManagedMember } from './member-opener.ts';
import { ClusterReplica, type ReplicaInit } from './replica.ts';

/** The platform interfaces of a member, plus those that only a self-managing replica needs. */
export interface ClusterPorts extends Ports {
  readonly hostName?: string;
  readonly process?: ReplicaProcess;
  readonly setAside?: SetAside;
  /** @throws QuorateError `invalid-config` */
  openBucket?(bucket: string | BucketOptions | Bucket<AbortSignal>): Promise<OpenedBucket>;
}

type ReplicaParts = Pick<ReplicaInit, 'tuning' | 'stop' | 'onConnection' | 'history' | 'life'>;

/** @throws QuorateError `invalid-config`, `insecure-listener`, `directory-locked`, a bucket's errors */
export async function openReplica(
  ports: ClusterPorts,
  options: ClusterMemberOptions,
  parts: ReplicaParts,
): Promise<ClusterReplica> {
  return new ClusterReplica(await replicaInit(ports, options, parts));
}

async function replicaInit(
  ports: ClusterPorts,
  options: ClusterMemberOptions,
  parts: ReplicaParts,
): Promise<ReplicaInit> {
  const { process } = ports;
  const settings = { ...clusterSettings(options, ports.hostName ?? 'replica'), process };
  checkLinkSecurity(options);
  if (options.name !== undefined && (typeof options.name !== 'string' || options.name === ''))
    throw wrongValue('name', options.name, 'non-empty text, or left out');
  const { logger = ports.logger } = options;
  const warning = shortFailAfter(options);
  if (warning !== undefined) logger.warn({}, warning);
  const bucket = await openClusterBucket(ports, options);
  const access = await accessOf(options, bucket, parts.stop);
  const directory = settings.isClient ? undefined : await ReplicaDirectory.open(ports);
  const records =
    bucket &&
    new RecordRepository(bucket, await openGuard(bucket.opened, directory, { ...options, logger }));
  return { ...parts, ports, logger, options, settings, access, directory, records };
}

/** Closes the directory if it fails. */
async function openGuard(
  opened: OpenedBucket,
  directory: ReplicaDirectory | undefined,
  { dataDir, logger }: { readonly dataDir: string; readonly logger: Logger },
): Promise<RecordGuard> {
  const remembered = await directory?.recall().catch(async (error: unknown) => {
    await directory.close();
    throw error;
  });
  // A full disk must not keep a replica from using the record.
  const failed = (err: unknown) =>
    logger.warn({ err }, "could not save the store's epoch in the data directory");
  return new RecordGuard({
    ...remembered,
    opened,
    dataDir: directory && dataDir,
    remember: (seen) => void directory?.remember({ seen, home: opened.location }).catch(failed),
  });
}

export async function openClusterBucket(
  ports: ClusterPorts,
  options: ClusterMemberOptions,
): Promise<BucketAccess | undefined> {
  const given = options.cluster.bucket || undefined;
  const opened =
    given === undefined
      ? undefined
      : ((await ports.openBucket?.(given)) ?? { bucket: given as Bucket, location: 'BUCKET' });
  return opened && new BucketAccess(opened, ports);
}

async function accessOf(
  options: ClusterMemberOptions,
  bucket: BucketAccess | undefined,
  stop: CancelSignal,
): Promise<Access> {
  const { secret, tls, name, peers, listen, listenAlso = [] } = options;
  if (isAuthenticated(options))
    return { ...(secret === undefined ? {} : { secret }), ...(tls === undefined ? {} : { tls }) };
  const own = peers?.find((peer) => peer.name === name)?.address;
  const isLocal = [listen ?? own ?? '127.0.0.1:0', ...listenAlso].every((address) =>
    isLoopback(parseAddress(address).host),
  );
  if (!isLocal || bucket?.opened.isDirectory !== true) {
    const text =
      '`cluster` needs the same `secret`, or `tls`, on all replicas. Without them, it works only on loopback, with a directory as its bucket';
    throw new QuorateError('insecure-listener', text);
  }
  // Use no generated secret: members that still run with only `peers` or `join` would reject it.
  if (peers !== undefined || options.join !== undefined) return {};
  return { secret: await bucket.sharedSecret(stop) };
}

/**
 * Opens a member that the application uses directly, so the replica is never a client.
 * @throws QuorateError as documented on `openMember`
 */
export async function openManagedMember(
  ports: ClusterPorts,
  options: ClusterMemberOptions,
  tuning: Tuning = {},
): Promise<Member> {
  const { signal } = options;
  signal?.throwIfAborted();
  if (options.cluster.role === 'client')
    throw wrongValue('cluster.role', 'client', '`auto` for a member: use connect() for a client');
  if (options.cluster.recover === 'auto')
    throw wrongValue(
      'cluster.recover',
      'auto',
      '`manual` for a member: only openStore() honours the lease',
    );
  const stop = new CancelController();
  const unlisten = whenFired([signal], (reason) => stop.fire(reason));
  let replica: ClusterReplica | undefined;
  try {
    const init = await replicaInit(ports, options, {
      tuning,
      stop,
      onConnection: undefined,
      history: new KnownHistory(),
      life: new Lifecycle(),
    });
    replica = new ClusterReplica(init);
    checkKind('machines', await kindOfDirectory(ports.disk));
    const managed = await contactedMember(replica, stop);
    const { member } = managed;
    member.addCleanup(() => undoRejectedStart(init, managed));
    const opened = replica;
    member.addCleanup(() => opened.close(), { isLast: true });
    await replica.releaseConnection();
    void member.closed.then(whenFired([signal], () => void member.close()));
    return member;
  } catch (error) {
    await replica?.close();
    throw error;
  } finally {
    unlisten();
  }
}

async function contactedMember(
  replica: ClusterReplica,
  stop: CancelController,
): Promise<ManagedMember> {
  for (;;) {
    const managed = await replica.nextMember();
    const { member, manager } = managed;
    try {
      await manager.readiness.contacted({ signal: stop });
      return managed;
    } catch (error) {
      await member.close();
      if (stop.aborted) throw stop.reason;
      if (!member.wasRemoved) throw error;
    }
  }
}
