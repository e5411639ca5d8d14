/** Finds the members that have outlived their cluster's quorum, and copies the best one's log. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import type { ClientPorts } from '../../client/connection.ts';
import type { Archive } from '../../member/archive/archive.ts';
import { type ArchivedState, writeSnapshot } from '../../member/archive/read-archive.ts';
import type { Position } from '../messages.ts';
import type { ClusterRecord, Endpoint } from '../record/record.ts';
import { type Access, ClusterConnection } from '../replica/cluster-connection.ts';
import { messageOf } from '../replica/notices.ts';

export interface SurvivorHost {
  readonly ports: ClientPorts;
  readonly access: Access;
}

export interface Survivor extends Endpoint {
  readonly clusterId: number;
  readonly position: Position;
}

export interface Survey {
  /** The members that responded, with or without a quorum. */
  readonly survivors: readonly Survivor[];
  /** The other members, each with the reason. */
  readonly unreachable: readonly string[];
  /** The names of those that rejected the secret or certificate. */
  readonly rejecting: readonly string[];
}

/**
 * Asks every member in the record for its position.
 * @throws QuorateError `version-mismatch` if an older release responds, which may have newer writes than the backup
 */
export async function findSurvivors(
  { ports, access }: SurvivorHost,
  { members, clusterId }: Pick<ClusterRecord, 'members' | 'clusterId'>,
  limits: { readonly timeoutMs?: number } = {},
): Promise<Survey> {
  const survivors: Survivor[] = [];
  const unreachable: string[] = [];
  const rejecting: string[] = [];
  const probe = async ({ name, address }: Endpoint): Promise<void> => {
    let connection: ClusterConnection | undefined;
    try {
      // A damaged record may have an invalid address.
      connection = new ClusterConnection(ports, access, clusterId, [{ name, address }]);
      survivors.push({ name, address, clusterId, position: await connection.position(limits) });
    } catch (error) {
      if (hasCode(error, 'version-mismatch')) throw error;
      const { cause = error } = Object(error);
      unreachable.push(`${name} at ${address} (${messageOf(cause)})`);
      if (error instanceof QuorateError && ['wrong-secret', 'tls-failed'].includes(error.code))
        rejecting.push(name);
    } finally {
      await connection?.client.close();
    }
  };
  await Promise.all(members.map(probe));
  return { survivors, unreachable, rejecting };
}

/**
 * The intact survivor with the most advanced log, by term and then index, among those that have
 * everything in the backup.
 */
export function bestSurvivor(
  survivors: readonly Survivor[],
  backup: Pick<ArchivedState, 'ends'> | undefined,
): Survivor | undefined {
  const total = ({ position }: Survivor, field: 'term' | 'index'): number =>
    position.groups.reduce((sum, group) => sum + (group.tail.at(-1) ?? group)[field], 0);
  return survivors
    .filter(({ position }) => position.isComplete && hasEntries(position, backup?.ends ?? []))
    .sort(
      (a, b) => total(b, 'term') - total(a, 'term') || total(b, 'index') - total(a, 'index'),
    )[0];
}

/** An entry that is not applied may have been replaced in a later term, so its term must match. */
function hasEntries({ groups }: Position, ends: ArchivedState['ends']): boolean {
  return ends.every(({ name, index, term }) => {
    const group = groups.find((each) => each.name === name);
    if (group === undefined) return false;
    return group.index >= index || group.tail.find((end) => end.index >= index)?.term === term;
  });
}

/** Stores the survivor's state and its whole log, committed or not, as the archive's snapshot. */
export async function copySurvivor(
  { ports, access }: SurvivorHost,
  survivor: Survivor,
  archive: Archive,
  limits: { readonly signal?: CancelSignal } = {},
): Promise<void> {
  const { client } = new ClusterConnection(ports, access, survivor.clusterId, [survivor]);
  try {
    // With a quorum it has applied every acknowledged write, and may compact its log during the copy.
    const backup = survivor.position.hasQuorum
      ? await client.backup({ consistency: 'local', ...limits })
      : await client.backupWholeLog(limits);
    await writeSnapshot(archive, backup, limits);
  } finally {
    await client.close();
  }
}
