/**
 * An operator's restore, for a cluster that has lost a majority of its disks without a clean
 * shutdown. It chooses the best remaining state, and marks the bucket's record as `sealed` (ready
 * to be restored) with it. The next replica then starts from there.
 */
import { QuorateError } from '../base/errors.ts';
import type { ClientPorts } from '../client/connection.ts';
import type { ArchivedGroup } from '../member/archive/archive.ts';
import { type ArchivedState, readArchive, writeSnapshot } from '../member/archive/read-archive.ts';
import { inspectBackup } from '../member/backup/backup-source.ts';
import { type Access, ClusterConnection } from './cluster-connection.ts';
import type { Position } from './messages.ts';
import { messageOf } from './notices.ts';
import {
  type ClusterRecord,
  type Endpoint,
  noRecordError,
  type RecordRepository,
  type Recovery,
} from './record.ts';

export interface RestoreInit {
  readonly ports: ClientPorts;
  readonly records: RecordRepository;
  readonly keys: readonly string[];
  readonly access: Access;
  /** Restores the backup as of this wall time, and ignores survivors. */
  readonly atMs?: number | undefined;
  /** Restores although the cluster may still have a quorum. */
  readonly force?: boolean | undefined;
  /** A stopped replica's directory to restore from. */
  readonly directory?:
    | { readonly path: string; readonly clusterId: number; backup(): AsyncIterable<Uint8Array> }
    | undefined;
}

/** What a restore starts from, and what that loses. */
export interface ClusterRestore {
  /**
   * `sealed` if the cluster shut down cleanly and needs no restore. `empty` if the store never had
   * a backup.
   */
  readonly source: 'sealed' | 'backup' | 'replica' | 'directory' | 'empty';
  /** The surviving replica's name, or the directory. */
  readonly from?: string;
  /** When the last change in the backup was made, in Unix milliseconds. */
  readonly backupTimeMs?: number;
  /** The members in the record that could not be asked, with the reason. */
  readonly unreachable: readonly string[];
  /** One or two sentences for the operator. */
  readonly loss: string;
}

/** A restore that has changed nothing yet. */
export interface RestorePlan extends ClusterRestore {
  /** @throws QuorateError `unsafe-change` if the cluster has moved on since the plan was made */
  apply(): Promise<void>;
}

interface Survivor extends Endpoint {
  readonly position: Position;
}

const repeats =
  'Finished jobs and once() calls from that time run again, and counters repeat their values.';

/** @throws QuorateError `unsafe-change` if the cluster is running, or an error of the bucket or backup */
export async function planRestore(init: RestoreInit): Promise<RestorePlan> {
  const { records, atMs, directory } = init;
  const { location } = records.access.opened;
  const record = await records.read();
  if (record === undefined) throw noRecordError(location);
  const { survivors, unreachable } = await findSurvivors(init, record);
  const plan = (outcome: Omit<ClusterRestore, 'unreachable'>, source: () => Promise<Recovery>) => ({
    ...outcome,
    unreachable,
    apply: async () => reseal(init, record, await source()),
  });
  const upload = async (backup: AsyncIterable<Uint8Array>): Promise<Recovery> => {
    const archive = records.access.randomId();
    await writeSnapshot(records.access.archive(archive, init.keys), backup);
    return { archive, restores: record.restores };
  };
  if (directory !== undefined) {
    if (directory.clusterId !== record.clusterId) {
      const text = `${directory.path} does not belong to the latest cluster of ${location}`;
      throw new QuorateError('wrong-cluster', text);
    }
    const loss = `Writes that ${directory.path} had not received are lost. ${repeats}`;
    return plan({ source: 'directory', from: directory.path, loss }, () =>
      upload(directory.backup()),
    );
  }
  const [best] = atMs === undefined ? survivors : [];
  const isNeeded = ({ groups }: ArchivedState) => !best || !reaches(best.position.groups, groups);
  const verifiedBackup = async () => {
    const backup = await findBackup(init, record);
    // Verify the whole backup first: a restore stops the survivors, which may have the last good
    // copy.
    if (backup !== undefined && isNeeded(backup.state))
      await inspectBackup(backup.state.source, init.ports.crypto.createSha256());
    return backup;
  };
  const found = await verifiedBackup().catch((error: unknown) => {
    const isCorrupt = error instanceof QuorateError && error.code === 'backup-damaged';
    if (best === undefined || !isCorrupt) throw error;
  });
  const time = found && { backupTimeMs: found.state.timeMs };
  if (best !== undefined && (found === undefined || !isNeeded(found.state))) {
    const loss = `Writes that ${best.name} had not applied when it lost the others are lost. ${repeats}`;
    const outcome = { source: 'replica', from: best.name, ...time, loss } as const;
    return plan(outcome, () => fromSurvivor(init, record, best, upload));
  }
  if (found === undefined) {
    const loss = 'There is no backup, so the store starts empty, and fencing tokens may repeat.';
    return plan({ source: 'empty', loss }, async () => ({ restores: record.restores }));
  }
  const isComplete =
    record.sealed !== undefined && reaches(found.state.groups, record.sealed.groups);
  if (isComplete && atMs === undefined) {
    const loss = 'The backup is sealed and complete. Nothing is lost: just start a replica.';
    return { source: 'sealed', ...time, unreachable, loss, apply: async () => {} };
  }
  const loss = `Writes after ${new Date(found.state.timeMs).toISOString()} are lost. ${repeats}`;
  return plan({ source: 'backup', ...time, loss }, async () => found.recovery);
}

/** The members that respond, the most advanced first. */
async function findSurvivors(init: RestoreInit, { members, clusterId }: ClusterRecord) {
  const survivors: Survivor[] = [];
  const unreachable: string[] = [];
  const rejections: string[] = [];
  const probe = async (member: Endpoint): Promise<void> => {
    const connection = new ClusterConnection(init.ports, init.access, clusterId, [member]);
    try {
      survivors.push({ ...member, position: await connection.position() });
    } catch (error) {
      const { cause = error } = Object(error);
      unreachable.push(`${member.name} at ${member.address} (${messageOf(cause)})`);
      if (error instanceof QuorateError && ['wrong-secret', 'tls-failed'].includes(error.code))
        rejections.push(member.name);
    } finally {
      await connection.client.close();
    }
  };
  await Promise.all(members.map(probe));
  if (init.force !== true && rejections.length > 0) {
    const text = `${rejections.join(', ')} rejected the connection, so the cluster may be running: pass its secret or certificate, or force the restore`;
    throw new QuorateError('wrong-secret', text);
  }
  if (init.force !== true && survivors.some(({ position }) => position.hasQuorum)) {
    const text =
      'the cluster is running, and a restore would discard its newest writes: stop it first, or force the restore';
    throw new QuorateError('unsafe-change', text);
  }
  const progress = ({ position }: Survivor) =>
    position.groups.reduce((sum, { index }) => sum + index, 0);
  const complete = survivors.filter(({ position }) => position.isComplete);
  return { survivors: complete.sort((a, b) => progress(b) - progress(a)), unreachable };
}

async function findBackup(
  { records, keys, atMs }: RestoreInit,
  record: ClusterRecord,
): Promise<{ readonly state: ArchivedState; readonly recovery: Recovery } | undefined> {
  const former = record.formerArchives.filter(({ replacedMs }) => (atMs ?? Infinity) < replacedMs);
  const candidates: Recovery[] = [
    { archive: record.archive, restores: record.restores, atMs },
    ...former.reverse().map(({ id, restores }) => ({ archive: id, restores, atMs })),
    // Fall back to the previous restore's source, in case the restored cluster never made a backup.
    ...(atMs === undefined && record.recovery !== undefined ? [record.recovery] : []),
  ];
  let tooEarly: QuorateError | undefined;
  for (const recovery of candidates) {
    if (recovery.archive === undefined) continue;
    try {
      const at = recovery.atMs === undefined ? {} : { atMs: recovery.atMs };
      const state = await readArchive(records.access.archive(recovery.archive, keys), at);
      if (state !== undefined) return { state, recovery };
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== 'out-of-range') throw error;
      tooEarly = error;
    }
  }
  if (atMs === undefined) return undefined;
  const text = `there is no backup as of ${new Date(atMs).toISOString()}`;
  throw tooEarly ?? new QuorateError('out-of-range', text);
}

function reaches(groups: readonly ArchivedGroup[], others: readonly ArchivedGroup[]): boolean {
  return others.every(({ name, index }) =>
    groups.some((group) => group.name === name && group.index >= index),
  );
}

async function fromSurvivor(
  { ports, access }: RestoreInit,
  { clusterId }: ClusterRecord,
  survivor: Survivor,
  upload: (backup: AsyncIterable<Uint8Array>) => Promise<Recovery>,
): Promise<Recovery> {
  const { client } = new ClusterConnection(ports, access, clusterId, [survivor]);
  try {
    return await upload(await client.backup({ consistency: 'local' }));
  } finally {
    await client.close();
  }
}

async function reseal(
  { records, ports }: RestoreInit,
  planned: ClusterRecord,
  recovery: Recovery,
): Promise<void> {
  const archive = records.access.randomId();
  const { restores } = planned;
  const replacedMs = Math.floor(ports.clock.wallMs());
  const known = planned.formerArchives.map(({ id }) => id);
  const replaced = [...new Set([planned.archive, recovery.archive ?? planned.archive])]
    .filter((id) => !known.includes(id))
    .map((id) => ({ id, restores, replacedMs }));
  const record = await records.update((found) => {
    const isSame = found?.storeId === planned.storeId && found.epoch === planned.epoch;
    if (!isSame || found.state !== planned.state) return undefined;
    return {
      storeId: found.storeId,
      epoch: found.epoch + 1,
      clusterId: 0,
      state: 'sealed',
      members: [],
      archive,
      restores: restores + 1,
      recovery,
      formerArchives: [...found.formerArchives, ...replaced],
      revision: 0,
    };
  });
  if (record?.archive === archive) return;
  const text = 'the cluster has sealed, restarted or taken over meanwhile, so nothing was restored';
  throw new QuorateError('unsafe-change', text);
}
