/** `quorate`: replicated state machines embedded in an application. */

import { readOptions, wrongValue } from './base/known-options.ts';
import { hasCluster } from './cluster/has-cluster.ts';
import { type ClusterMemberOptions, readCluster } from './cluster/options.ts';
import { FIRST_VIEW_FILE } from './engine/cluster/first-view.ts';
import { BackupFile } from './member/backup/backup-file.ts';
import type { BackupSource } from './member/backup/backup-source.ts';
import {
  type DirectoryBackupOptions,
  directoryBackup,
  directoryBackupOptionNames,
} from './member/backup/directory-backup.ts';
import { exportFrom } from './member/backup/group-export.ts';
import {
  type RestoredMember,
  type RestoreMemberOptions,
  restoreMemberOn,
  restoreMemberOptionNames,
} from './member/backup/restored-directory.ts';
import { readMemberOptions } from './member/check-options.ts';
import { type LostMajorityReport, recoverLostMajorityOn } from './member/cluster/lost-majority.ts';
import { checkExposure } from './member/exposure.ts';
import { mayBeFromFirstRelease } from './member/first-release.ts';
import type { Member } from './member/member.ts';
import { openMemberOn } from './member/open-member.ts';
import { type MemberOptions, memberOptionNames } from './member/options.ts';
import {
  TestCluster,
  type TestClusterOptions,
  testClusterOptionNames,
} from './member/test-cluster.ts';
import type { TlsPorts } from './member/tls/credential-files.ts';
import { ExpiryWatch } from './member/tls/expiry-watch.ts';
import { NodeCrypto } from './platform/crypto/node-crypto.ts';
import { readWhole, writeWhole } from './platform/files/backup-file.ts';
import { readSmallFile } from './platform/files/data-directory.ts';
import { makeDirectoryAtomically } from './platform/files/snapshot-file.ts';
import { temporaryDirectory } from './platform/files/temporary-directory.ts';
import { nodePorts } from './platform/node-ports.ts';
import { type WithAnyLogger, withAdaptedLogger } from './ports/application-logger.ts';

export { type ErrorCode, QuorateError } from './base/errors.ts';
export type { Feature, Features } from './base/features.ts';
export type { ClusterMemberOptions, ClusterOptions } from './cluster/options.ts';
export type {
  BackupGroupHead,
  BackupGroupTotals,
  BackupHead,
} from './engine/backup/backup-format.ts';
export type { SessionMark } from './engine/group/envelope.ts';
export type {
  CommandContext,
  Machine,
  MachineFacts,
  MachineRestore,
  Outcome,
  PartFacts,
} from './engine/group/machine.ts';
export type {
  Call,
  CommandCalls,
  GivenOf,
  InputOf,
  OutputOf,
  QueryCalls,
} from './machine/calls.ts';
export type { Changes } from './machine/change-history.ts';
export type {
  BoundOf,
  RangeOf,
  StateCell,
  StateList,
  StateMap,
  StateOrderedMap,
  StateSet,
} from './machine/collections.ts';
export type { MachineContext, MachineRandom } from './machine/context.ts';
export {
  type AnyDefinition,
  type MachineDefinition,
  type MachineInit,
  machine,
} from './machine/definition.ts';
export type { Change } from './machine/journal.ts';
export type { Key } from './machine/key.ts';
export { cell, list, map, orderedMap, type Part, type PartOptions, set } from './machine/parts.ts';
export { Refusal, type RefusalFacts } from './machine/refusal.ts';
export type {
  CommandFunction,
  CommandTable,
  QueryFunction,
  QueryTable,
  SchemaOutput,
  SchemaTable,
  StateOf,
  StateShape,
} from './machine/shape.ts';
export type { SchemaIssue, SchemaResult, StandardSchema } from './machine/standard-schema.ts';
export type { TypedMachine, TypedMachineOptions } from './machine/typed-machine.ts';
export type { BackupFile } from './member/backup/backup-file.ts';
export type { BackupGroupInfo, BackupInfo, BackupSource } from './member/backup/backup-source.ts';
export type { Backup, BackupOptions } from './member/backup/backups.ts';
export type { DirectoryBackupOptions } from './member/backup/directory-backup.ts';
export type { GroupExport } from './member/backup/group-export.ts';
export type { RestoredMember, RestoreMemberOptions } from './member/backup/restored-directory.ts';
export type { RestoreGroupOptions } from './member/backup/restored-group.ts';
export type { DeadMemberPolicy, Discovery } from './member/cluster/discovery.ts';
export type { LostMajorityReport } from './member/cluster/lost-majority.ts';
export type { ManagedStatus, ReplicaProcess } from './member/cluster/manager.ts';
export type { MemberInfo } from './member/cluster/member-info.ts';
export type { RemoveMemberOptions } from './member/cluster/removal.ts';
export type { Group, LeaderHandler, Leading, ProposeOptions } from './member/groups/group.ts';
export type { Leadership } from './member/groups/leadership.ts';
export type { GroupInfo } from './member/groups/member-groups.ts';
export type {
  ActiveVersion,
  ChangesOptions,
  MachineOf,
  QueryOptions,
  TypedGroup,
  TypedLeading,
} from './member/groups/typed-group.ts';
export type { Member } from './member/member.ts';
export type { RaftEvent, RaftEventOptions, RaftFact } from './member/monitoring/raft-events.ts';
export type { MemberOptions, MemberSettings, PeerOption } from './member/options.ts';
export type { RequestOptions } from './member/requests.ts';
export type { TestCluster, TestClusterOptions } from './member/test-cluster.ts';
export type {
  Bucket,
  BucketListOptions,
  BucketRequestOptions,
} from './ports/application-bucket.ts';
export type { BucketCredentials, BucketObject, BucketOptions } from './ports/bucket.ts';
export type { Logger } from './ports/logger.ts';
export type { Stream, StreamEvents } from './ports/streams.ts';

/**
 * Starts a member of a cluster that manages its own membership. Every replica runs the same call. It
 * resolves once the member is in touch with a leader; open the groups, then await `member.ready()`.
 *
 * @throws QuorateError `bucket-rejected`, `insecure-listener`, `wrong-cluster`, `backup-damaged`, and
 *   the errors of a member without `cluster`
 */
export function openMember(options: WithAnyLogger<ClusterMemberOptions>): Promise<Member>;
/**
 * Starts a cluster member. It recovers from its data directory, or bootstraps or joins a cluster if
 * the directory is empty, and runs until it is closed or removed.
 *
 * With `peers`, several members bootstrap a cluster together. Without `peers` or `join`, the member
 * bootstraps a single-member cluster that others can join.
 *
 * @returns the member, once its local state is recovered; its groups need a quorum to serve
 *   requests
 * @throws QuorateError `directory-locked`, `address-in-use`, `address-unavailable`,
 *   `invalid-config`, `name-taken`, `wrong-secret`, `log-damaged`, `vote-damaged`,
 *   `identity-damaged`, `format-too-new`, `wrong-directory`, `disk-failed`, `closing`
 *
 * @example
 * ```ts
 * import { openMember } from 'quorate';
 *
 * const member = await openMember({ name: 'a', dataDir: './a', listen: '127.0.0.1:7000' });
 * console.log(member.members());
 * await member.close();
 * ```
 */
export function openMember(options: WithAnyLogger<MemberOptions>): Promise<Member>;
/** Both signatures start the same member. */
export async function openMember(
  stated: WithAnyLogger<MemberOptions | ClusterMemberOptions>,
): Promise<Member> {
  const given = withAdaptedLogger<MemberOptions | ClusterMemberOptions>(stated);
  const options = readMemberOptions(given as MemberOptions, openMemberNames);
  const { dataDir, logger } = options;
  const ports = nodePorts(logger === undefined ? { dataDir } : { dataDir, logger });
  if (hasCluster(options)) {
    const { openManagedMember } = await import('./cluster/replica/open-replica.ts');
    return watchingExpiry(ports, await openManagedMember(ports, options));
  }
  await checkExposure(ports.streams, options);
  const isLegacy = (): boolean => mayBeFromFirstRelease(readSmallFile(dataDir, FIRST_VIEW_FILE));
  return watchingExpiry(ports, await openMemberOn(ports, options, { isLegacy }));
}

const openMemberNames = { ...memberOptionNames, cluster: readCluster };

function watchingExpiry(ports: TlsPorts, member: Member): Member {
  if (!member.credentials) return member;
  const watch = new ExpiryWatch(ports, () => member.credentials);
  watch.register(member.metricsRegistry);
  void member.closed.then(() => watch.close());
  return member;
}

/**
 * Recovers from a permanent loss of quorum by making a stopped member the only member of its
 * cluster. Use it as a last resort: acknowledged writes that this member lacks are lost, and its
 * uncommitted entries are applied. All other members are removed; one that returns is rejected with
 * `removed-member` and stops. Fencing tokens continue above those of the lost writes.
 *
 * @returns a summary of the recovered state
 * @throws QuorateError `directory-locked`, `not-a-member`, `log-damaged` and `vote-damaged` (unless
 *   `repair` accepts what is intact), `identity-damaged`, `format-too-new`, `disk-failed`
 *
 * @example
 * ```ts
 * import { recoverLostMajority } from 'quorate';
 *
 * const { name, groups } = await recoverLostMajority({ dataDir: './a' });
 * console.warn(`${name} goes on alone`, groups);
 * ```
 */
export async function recoverLostMajority(options: {
  readonly dataDir: string;
  /** Accepts a corrupt log and keeps its intact entries. Default false. */
  readonly repair?: boolean;
}): Promise<LostMajorityReport> {
  options = readOptions(options, { dataDir: 'text', repair: 'boolean' });
  const { dataDir, repair = false } = options;
  const logger = nodePorts({ dataDir }).logger;
  const { bumpRevision } = await import('./kv/revision-bump.ts');
  const report = await recoverLostMajorityOn(nodePorts({ dataDir }), { repair }, bumpRevision);
  logger.warn({ ...report, dataDir }, 'recovered from quorum loss: this is now the only member');
  return report;
}

/**
 * Returns a handle to a backup file, which is written once and can be read many times. The file is
 * readable only by its owner, and appears at `path` only when it is complete and durable.
 *
 * @example
 * ```ts
 * import { backupFile, type Member } from 'quorate';
 *
 * declare const member: Member;
 *
 * const file = backupFile('/var/backups/app-2026-11-21.backup');
 * await file.write(member.backup());
 * const { groups, sha256 } = await file.inspect();
 * console.log(sha256, groups.map(({ name, index }) => `${name} at ${index}`));
 * ```
 */
export function backupFile(path: string): BackupFile {
  if (typeof path !== 'string') throw wrongValue('the path', path, 'text');
  return new BackupFile(path, {
    write: (bytes) => writeWhole(path, bytes),
    read: () => readWhole(path),
    createSha256: () => new NodeCrypto().createSha256(),
  });
}

/**
 * Creates a data directory from a backup, for an initial member of a new cluster. With several
 * members, restore the same backup with the same `peers` on each, then open them as usual. Groups
 * keep their state, sessions and indexes. The cluster gets a new id, so members of the old one are
 * rejected with `wrong-cluster`. Fencing tokens continue above those issued since the backup, and a
 * store's history is dropped. The time since the backup counts towards a store's TTLs and delays.
 *
 * @param options.dataDir the directory to create, readable only by its owner; it must not exist
 * @throws QuorateError `file-exists`, `backup-damaged`, `format-too-new`, `unknown-group`,
 *   `group-exists`, `invalid-name`, `invalid-config`, or a disk error; no directory is created then
 *
 * @example
 * ```ts
 * import { backupFile, openMember, restoreMember } from 'quorate';
 *
 * const from = backupFile('/var/backups/app-2026-11-21.backup');
 * await restoreMember({ from, name: 'a', dataDir: './restored' });
 * const member = await openMember({ name: 'a', dataDir: './restored' });
 * await member.close();
 * ```
 */
export async function restoreMember(
  options: RestoreMemberOptions & { readonly dataDir: string },
): Promise<RestoredMember> {
  options = readOptions(options, { ...restoreMemberOptionNames, dataDir: 'text' });
  // Loaded on demand: nothing else in this entry point needs the key-value model.
  const { bumpRevision } = await import('./kv/revision-bump.ts');
  return makeDirectoryAtomically(options.dataDir, (dataDir) =>
    restoreMemberOn(nodePorts({ dataDir }), options, { bumper: bumpRevision }),
  );
}

/**
 * Streams a backup from the data directory of a stopped member: each group's latest stored state
 * and the log entries after it. Uncommitted entries are included, as in
 * {@link recoverLostMajority}. Only {@link restoreMember} can restore it.
 *
 * @param options.groups the groups to include. Default: all.
 * @throws QuorateError while iterating: `directory-locked` if the member is running (use
 *   `Member.backup` instead), `not-a-member`, `unknown-group`, `log-damaged`, `snapshot-damaged`,
 *   `store-damaged`, `format-too-new`, `disk-failed`
 */
export function backupDirectory(
  options: { readonly dataDir: string } & DirectoryBackupOptions,
): AsyncGenerator<Uint8Array, void> {
  options = readOptions(options, { ...directoryBackupOptionNames, dataDir: 'text' });
  return directoryBackup(nodePorts({ dataDir: options.dataDir }), options);
}

/**
 * Exports a typed machine's state from a backup, in the format of `TypedGroup.export`: JSON lines
 * without line terminators. It does not need the machine's definition.
 *
 * @param options.group the group to export, if the backup has several
 * @throws QuorateError while iterating: `unknown-group`, `backup-damaged`, `format-too-new`,
 *   `wrong-machine` if the group is not a typed machine
 */
export function exportBackup(
  source: BackupSource | AsyncIterable<Uint8Array>,
  options: { readonly group?: string } = {},
): AsyncGenerator<string, void> {
  options = readOptions(options, { group: 'text' });
  return exportFrom(source, () => new NodeCrypto().createSha256(), options.group);
}

/**
 * Starts a cluster of real members in this process, for application tests. It uses a temporary
 * directory, free loopback ports and short timeouts. `close()` cleans up.
 *
 * @throws QuorateError as {@link openMember}
 *
 * @example
 * ```ts
 * import { type Machine, testCluster } from 'quorate';
 *
 * declare function counter(): Machine;
 *
 * const cluster = await testCluster();
 * const [first, second] = await cluster.group('counter', counter);
 * await first?.propose(Uint8Array.of(1));
 * await second?.readIndex();
 * await cluster.close();
 * ```
 */
export async function testCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  options = readOptions(options, testClusterOptionNames);
  readMemberOptions(withAdaptedLogger<Partial<MemberOptions>>(options.options ?? {}));
  return TestCluster.open({ open: openMember, directory: temporaryDirectory }, options);
}
