/** Reads the data directory of a stopped member. */
import { QuorateError } from '../../base/errors.ts';
import { gatherBytes } from '../../engine/backup/contents.ts';
import {
  decodeFirstView,
  FIRST_VIEW_BYTES_MAX,
  FIRST_VIEW_FILE,
} from '../../engine/cluster/first-view.ts';
import { type GroupRecord, SystemMachine } from '../../engine/cluster/system-machine.ts';
import { unwrap } from '../../engine/group/envelope.ts';
import { GroupState } from '../../engine/group/state.ts';
import type { GroupLog } from '../../engine/log/group-log.ts';
import type { MemberLog } from '../../engine/log/member-log.ts';
import { type OpenedLog, openLog } from '../../engine/log/opening.ts';
import type { LogOptions } from '../../engine/log/settings.ts';
import { type FoundSnapshots, findSnapshots } from '../../engine/snapshots/snapshot-files.ts';
import type { SnapshotMetadata } from '../../engine/snapshots/snapshot-format.ts';
import { restoreFile } from '../../engine/snapshots/snapshot-restore.ts';
import type { DirectoryLock } from '../../ports/disk.ts';
import type { Ports } from '../../ports/ports.ts';
import { settled } from '../../ports/settled.ts';
import type { Entry } from '../../raft/entry.ts';
import { DiskSession } from '../drivers/disk-session.ts';

export type DirectoryPorts = Pick<Ports, 'disk' | 'stores' | 'crypto' | 'clock'>;

export interface OpenDirectory {
  readonly ports: DirectoryPorts;
  readonly session: DiskSession;
  readonly log: MemberLog;
  readonly identity: OpenedLog['identity'];
  readonly found: FoundSnapshots;
  /** Closes the files and unlocks the directory. */
  release(): Promise<void>;
}

export async function openDirectory(
  ports: DirectoryPorts,
  options: LogOptions = {},
): Promise<OpenDirectory> {
  const lock = await settled<DirectoryLock>((then) => ports.disk.lock('', then));
  const session = new DiskSession(ports.disk);
  const release = async (): Promise<void> => {
    await session.close();
    await new Promise<void>((resolve) => lock.release(() => resolve()));
  };
  try {
    const opened = await session.run<OpenedLog | 'new'>((then) =>
      openLog(session.requests, options, then),
    );
    if (opened === 'new')
      throw new QuorateError('not-a-member', 'the directory contains no member data');
    const { log, identity } = opened;
    const found = await session.run<FoundSnapshots>((then) =>
      findSnapshots(session.requests, identity.clusterId, then),
    );
    if (found.corrupt[0] !== undefined) throw found.corrupt[0];
    return { ports, session, log, identity, found, release };
  } catch (error) {
    await release();
    throw error;
  }
}

/** Lists the cluster's groups by replaying the log of the internal group that records them. */
export async function catalogue({
  session,
  log,
  found,
}: OpenDirectory): Promise<readonly GroupRecord[]> {
  const bytes = await session.run<Uint8Array>((then) => {
    const bytesMax = FIRST_VIEW_BYTES_MAX;
    session.requests.bytes({ type: 'read-whole', path: FIRST_VIEW_FILE, bytesMax }, then);
  });
  const view = decodeFirstView(bytes);
  if (view instanceof QuorateError) throw view;
  const machine = new SystemMachine(view.beginning ?? view.state, () => {});
  const state = new GroupState();
  const system = log.openGroup(0);
  const snapshot = usable(system, found.newest.get(0)?.metadata);
  if (snapshot !== undefined) {
    await session.run<null>((then) => {
      const context = { disk: session.requests, wake: () => session.pump() };
      restoreFile(context, snapshot, { machine, state }, (error) => then(error ?? null));
    });
  }
  const from = snapshot?.index ?? system.firstIndex() - 1;
  for await (const { type, data, index, term } of entriesFrom(session, system, from)) {
    if (type !== 'normal' || data.length === 0) continue;
    const envelope = unwrap(data);
    if (envelope.kind === 'command') state.apply(machine, envelope, index, term);
  }
  return machine.state.groups;
}

/** Returns the snapshot only if the log continues from it without a gap. */
export function usable(
  log: GroupLog,
  metadata: SnapshotMetadata | undefined,
): SnapshotMetadata | undefined {
  return metadata !== undefined && metadata.index >= log.firstIndex() - 1 ? metadata : undefined;
}

/** Lazily reads the entries after an index. */
export async function* entriesFrom(
  session: DiskSession,
  log: GroupLog,
  index: number,
): AsyncGenerator<Entry, void> {
  for (let next = Math.max(index + 1, log.firstIndex()); next <= log.lastIndex();) {
    const entries = log.entries(next, log.lastIndex() + 1, gatherBytes);
    if (entries === undefined) {
      await session.progress();
      continue;
    }
    yield* entries;
    next += entries.length;
  }
}
