/** Runs the recovery steps of engine/cluster/lost-majority.ts against a data directory. */
import { QuorateError } from '../../base/errors.ts';
import type { BackupGroupHead } from '../../engine/backup/backup-format.ts';
import { type StoodAlone, standAlone } from '../../engine/cluster/lost-majority.ts';
import { SYSTEM_GROUP } from '../../engine/ids.ts';
import type { LogOptions } from '../../engine/log/settings.ts';
import type { Ports } from '../../ports/ports.ts';
import { emptyConfiguration } from '../../raft/configuration.ts';
import { NO_MEMBER } from '../../raft/entry.ts';
import { backupFrames } from '../backup/backup-source.ts';
import { backupOfOpen } from '../backup/directory-backup.ts';
import { holdsKeys, placeRaisedStore, type RevisionBumper } from '../backup/raised-store.ts';
import { type Raise, raised, raisesByClock } from '../backup/restore-bumps.ts';
import { SnapshotPlacing } from '../backup/snapshot-placing.ts';
import { catalogue, type OpenDirectory, openDirectory } from '../backup/stopped-directory.ts';

/** The result of `recoverLostMajority()`: the surviving member and its recovered state. */
export interface LostMajorityReport {
  readonly name: string;
  readonly memberId: number;
  readonly clusterId: number;
  readonly groups: readonly StoodAlone[];
}

/**
 * Makes a stopped member the only member of its cluster.
 *
 * @param bumper raises the fencing tokens above those of the lost writes. Without it they repeat, as in etcd.
 * @throws QuorateError `directory-locked` if it is running, `not-a-member` if the directory has no
 * member data, `log-damaged` and other errors of opening a log, or a disk error
 */
export async function recoverLostMajorityOn(
  ports: Ports,
  options: LogOptions = {},
  bumper?: RevisionBumper,
): Promise<LostMajorityReport> {
  const directory = await openDirectory(ports, options);
  try {
    const { log, identity, session } = directory;
    if (!log.group(SYSTEM_GROUP)?.lastIndex()) {
      const message = 'the directory contains no data of a member that has joined a cluster';
      throw new QuorateError('not-a-member', message);
    }
    const nowMs = ports.clock.wallMs();
    const raises = raisesByClock({ savedMs: nowMs, nowMs });
    if (bumper !== undefined) await raiseStore(directory, bumper, raises.revision);
    const groups = standAlone(log, identity, (term) =>
      bumper === undefined ? term + 1 : raised(term, raises.term),
    );
    log.flush();
    await session.run<void>((then) => log.close(then));
    if (log.fault !== undefined) throw log.fault;
    const { name, memberId, clusterId } = identity;
    return { name, memberId, clusterId, groups };
  } finally {
    await directory.release();
  }
}

/** Replaces the store's log by a snapshot, as if a leader had sent it. */
async function raiseStore(
  directory: OpenDirectory,
  bumper: RevisionBumper,
  raise: Raise,
): Promise<void> {
  const { ports, session, log, identity } = directory;
  if (!(await catalogue(directory)).some(({ name }) => name === 'kv')) return;
  const backup = { read: () => backupOfOpen(directory, { groups: ['kv'] }) };
  const frames = () => backupFrames(backup, ports.crypto.createSha256());
  let group: BackupGroupHead | undefined;
  for await (const frame of frames()) {
    if (frame.kind !== 'group') continue;
    group = frame.head;
    break;
  }
  if (group === undefined) return;
  const source = { group, stores: ports.stores, bumper, frames };
  if (!(await holdsKeys(source))) return;
  const term = Math.max(log.openGroup(group.id).hardState.term, group.term) + 1;
  const snapshot = { index: group.index + 1, term };
  const configuration = { ...emptyConfiguration, voters: [identity.memberId] };
  const metadata = { clusterId: identity.clusterId, group: group.id, configuration, ...snapshot };
  await placeRaisedStore(source, raise, new SnapshotPlacing(session, metadata));
  const hardState = { term, vote: NO_MEMBER, commit: snapshot.index };
  log.append({ group: group.id, entries: [], snapshot, hardState });
}
