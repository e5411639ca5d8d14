/**
 * Restores a group into a running cluster. The state is written beside this member's snapshots, under
 * the id of a new group whose only voter is this member. Opened here, the group starts from that state;
 * the other members are then added like any new member.
 *
 * First the whole backup is checked, then the group is registered as restored, then the state is made
 * durable. If that is interrupted, the group exists but cannot be opened (`restore-unfinished`), so it
 * never starts empty.
 */

import { QuorateError } from '../../base/errors.ts';
import type { NamesOf } from '../../base/known-options.ts';
import type { GroupRecord, SystemCommand } from '../../engine/cluster/system-machine.ts';
import type { Engine } from '../../engine/engine.ts';
import type { Machine } from '../../engine/group/machine.ts';
import { type AnyDefinition, MachineDefinition } from '../../machine/definition.ts';
import { checkFacts } from '../../machine/known-versions.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Crypto } from '../../ports/crypto.ts';
import type { Disk } from '../../ports/disk.ts';
import { emptyConfiguration } from '../../raft/configuration.ts';
import { DiskSession } from '../drivers/disk-session.ts';
import { type RequestOptions, requestOptionNames } from '../requests.ts';
import { customMachine } from './backup-iterator.ts';
import {
  type BackupGroupInfo,
  type BackupSource,
  backupFrames,
  groupOf,
  inspectBackup,
} from './backup-source.ts';
import { raised, raisesByClock } from './restore-bumps.ts';
import { restoredPosition, SnapshotPlacing } from './snapshot-placing.ts';

/** What this needs of the member. */
export interface RestoreHost {
  readonly engine: Engine;
  readonly disk: Disk;
  readonly crypto: Crypto;
  readonly clock: Clock;
  propose(command: SystemCommand): Promise<unknown>;
}

/** Options of `restoreGroup()`. */
export interface RestoreGroupOptions extends RequestOptions {
  /** The group to restore from the backup. Default: its only group. */
  readonly group?: string;
  /** @hidden Added to what the group's term is raised by anyway. Default 0. */
  readonly bumpTerm?: number;
}

export const restoreGroupOptionNames: NamesOf<RestoreGroupOptions> = {
  ...requestOptionNames,
  group: 'text',
  bumpTerm: 'number',
};

/** The source and target of a group restore. */
export interface GroupRestore {
  readonly name: string;
  readonly machine: AnyDefinition | Machine;
  readonly source: BackupSource;
  /** The group to read from the backup. */
  readonly group: string | undefined;
  readonly bumpTerm: number | undefined;
}

/**
 * Writes the state as the snapshot from which the group starts when it is opened.
 * @throws as documented on `Member.restoreGroup`
 */
export async function placeGroup(host: RestoreHost, restore: GroupRestore): Promise<void> {
  const { name, source, bumpTerm = 0 } = restore;
  const { engine } = host;
  if (engine.system.groupNamed(name) !== undefined) {
    throw new QuorateError('group-exists', `group ${name} already exists`);
  }
  const info = await inspectBackup(source, host.crypto.createSha256());
  const group = groupOf(info, restore.group);
  checkMachine(restore, group);
  const raises = raisesByClock({ savedMs: info.timeMs, nowMs: host.clock.wallMs() }, { bumpTerm });
  const bumped = { ...group, term: raised(group.term, raises.term) };
  const restored = host.crypto.randomBytes(16).toHex();
  const voters = [engine.self];
  try {
    const record = (await host.propose({
      type: 'restore-group',
      name,
      voters,
      restored,
    })) as GroupRecord;
    await place(host, { id: record.id, group: bumped, source, sha256: info.sha256 });
  } catch (error) {
    // Best-effort rollback. If it fails, opening the group throws `restore-unfinished`.
    const record = host.engine.system.groupNamed(name);
    if (record?.restored === restored) {
      await host.propose({ type: 'remove-group', id: record.id }).catch(() => {});
    }
    throw error;
  }
}

function checkMachine({ machine }: GroupRestore, group: BackupGroupInfo): void {
  if (group.source === 'directory') {
    const text =
      'a backup of a stopped member can only be restored into a directory: do that, start the member, and back it up again';
    throw new QuorateError('wrong-machine', `${group.name}: ${text}`);
  }
  const fields = group.machine ?? customMachine;
  if (machine instanceof MachineDefinition) return checkFacts(machine, fields);
  if (machine.check !== undefined) return machine.check(fields);
  const own = machine.facts?.() ?? customMachine;
  if (own.kind === fields.kind) return;
  const text = `the backup is of a machine of kind ${fields.kind}, but this machine is of kind ${own.kind}`;
  throw new QuorateError('wrong-machine', text);
}

async function place(
  host: RestoreHost,
  {
    id,
    group,
    source,
    sha256,
  }: {
    readonly id: number;
    readonly group: BackupGroupInfo;
    readonly source: BackupSource;
    readonly sha256: string;
  },
): Promise<void> {
  const { clusterId, self } = host.engine;
  const configuration = { ...emptyConfiguration, voters: [self] };
  const fields = { clusterId, group: id, configuration, ...restoredPosition(group) };
  const session = new DiskSession(host.disk);
  const placing = new SnapshotPlacing(session, fields);
  let isComplete = false;
  try {
    let current: string | undefined;
    for await (const frame of backupFrames(source, host.crypto.createSha256())) {
      if (frame.kind === 'group') current = frame.head.name;
      else if ((frame.kind === 'engine' || frame.kind === 'chunk') && current === group.name) {
        await placing.write(frame.kind, frame.content);
      } else if (frame.kind === 'end' && frame.end.sha256 !== sha256) {
        throw new QuorateError('backup-damaged', 'the backup was changed while it was read');
      }
    }
    await placing.finish();
    isComplete = true;
    host.engine.snapshotPlaced(fields);
  } finally {
    if (!isComplete) await placing.abandon();
    await session.close();
  }
}
