/**
 * Reads a member's applied entries, and decides whether they continue a track: the gapless part of
 * a group's log that the archive holds.
 */

import { backoffAfter } from '../../base/backoff.ts';
import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import type { GroupRecord } from '../../engine/cluster/system-machine.ts';
import { isBeginning } from '../../engine/group/origin.ts';
import type { Replica } from '../../engine/group/replica.ts';
import type { GroupLog } from '../../engine/log/group-log.ts';
import type { Entry } from '../../raft/entry.ts';
import type { Member } from '../member.ts';
import type { Objects } from './objects.ts';
import { commandSum, commandTimeMs, type Track } from './segment.ts';

/** A group that is open on this member and has a state. */
export interface LocalGroup {
  readonly record: GroupRecord;
  readonly replica: Replica;
  readonly log: GroupLog;
}

/** Bounds the work of one event loop turn. */
const readBytesMax = 256 * 2 ** 10;
const diskPollBackoff = { firstMs: 1, maxMs: 100 };

export function localGroup({ engine }: Member, record: GroupRecord): LocalGroup | undefined {
  const replica = engine.replica(record.id);
  const log = engine.log.group(record.id);
  if (replica === undefined || log === undefined || replica.isInstalling) return undefined;
  const hasState = replica.appliedIndex >= Math.max(1, log.base.index);
  return hasState ? { record, replica, log } : undefined;
}

/**
 * The version of the cluster's list of groups. It grows by one with each group added or deleted.
 */
export function groupsVersion({ engine }: Member): number {
  const { nextGroupId, groups } = engine.system.state;
  return 2 * nextGroupId - groups.length;
}

export function notOpenError(name: string): QuorateError {
  const text = `group ${name} cannot be backed up because it is not open on this member: open every group on every member`;
  return new QuorateError('unknown-group', text, { details: { group: name } });
}

/** Yields the applied entries after `after` and up to `upTo`, one batch per turn, valid in that turn. */
export async function* appliedEntries(
  { member, objects }: { readonly member: Member; readonly objects: Objects },
  { record, replica, log }: LocalGroup,
  after: number,
  upTo: number,
): AsyncGenerator<readonly Entry[], void> {
  let polls = 0;
  for (let index = after; index < upTo;) {
    const isStored = log.base.index <= index && upTo <= log.lastIndex();
    if (!isStored || member.engine.replica(record.id) !== replica) {
      const text = `the log of group ${record.name} no longer has entry ${index + 1}`;
      throw new QuorateError('changes-compacted', text);
    }
    const entries = log.entries(index + 1, upTo + 1, readBytesMax, true);
    if (entries === undefined) {
      // The disk read starts in the member's next turn.
      member.wake();
      await objects.sleep(backoffAfter(++polls, diskPollBackoff));
      continue;
    }
    polls = 0;
    index += entries.length;
    yield entries;
    if (index < upTo) await objects.nextTurn();
  }
}

/**
 * - `continues`: the local log has the track's last entry.
 * - `behind`: the track has this group's log, and more of it than is applied here.
 * - `undecided`: another cluster wrote the track, and this replica must catch up to compare.
 * - `broken`: the local log has another history, or no longer reaches back to the track.
 */
export type Continuity = 'continues' | 'behind' | 'undecided' | 'broken';

export async function continuity(
  host: { readonly member: Member; readonly objects: Objects },
  group: LocalGroup,
  track: Track,
): Promise<Continuity> {
  const { record, replica, log } = group;
  const isOwn = track.clusterId === host.member.engine.clusterId;
  if (isOwn && track.groupId !== record.id) return 'broken';
  if (replica.appliedIndex < track.index) {
    const { term } = replica.raft.core;
    const lacksEntry = log.lastIndex() < track.index;
    if (replica.appliedTerm > track.term) return 'broken';
    // A leader has every committed entry up to its term, so if it lacks this one, the histories
    // differ.
    if (lacksEntry && replica.role === 'leader' && term >= track.term) return 'broken';
    if (isOwn) return 'behind';
    // Once an entry of the current term is applied, all restored entries are in the log, so a
    // missing one will never arrive.
    return lacksEntry && replica.appliedTerm === term ? 'broken' : 'undecided';
  }
  const { base } = log;
  if (base.index > track.index || log.term(track.index) !== track.term) return 'broken';
  // Equal terms do not prove equal entries: a restored cluster can reuse the terms of entries that
  // its predecessor uploaded after the restore. So compare the track's last command too.
  const { commandIndex } = track;
  const hasCommand = track.commandSum !== 0 && commandIndex > base.index;
  const after = hasCommand ? commandIndex - 1 : Math.max(commandIndex, base.index);
  for await (const entries of appliedEntries(host, group, after, track.index)) {
    for (const entry of entries) {
      const isEqual =
        entry.index === commandIndex
          ? commandSum(entry) === track.commandSum
          : commandTimeMs(entry) === undefined;
      if (!isEqual) return 'broken';
    }
  }
  if (hasCommand || isOwn) return 'continues';
  const isInherited = record.restored !== undefined || isBeginning(base);
  return isInherited && base.index >= commandIndex ? 'continues' : 'broken';
}

/**
 * Whether the group has lost entries that it once committed and uploaded. Raft never does that, so its
 * directory has gone back in time, as a volume snapshot does.
 */
export function isRewound(
  { engine }: Member,
  { record, replica, log }: LocalGroup,
  track: Track,
  found: Continuity,
): boolean {
  if (track.clusterId !== engine.clusterId || track.groupId !== record.id) return false;
  if (found === 'broken') return log.base.index <= track.index;
  if (found !== 'behind' || replica.role !== 'leader' || log.lastIndex() >= track.index)
    return false;
  // Any other leader may have been deposed.
  const { voters, votersOutgoing } = replica.configuration;
  return voters.length === 1 && voters[0] === engine.self && votersOutgoing.length === 0;
}

export function rewoundError({ name, index }: Track): QuorateError {
  const text = `the data directory is older than the backup: it lacks entry ${index} of group ${name}`;
  return new QuorateError('wrong-cluster', text, { details: { older: 'directory' } });
}

export function isRewoundError(error: unknown): boolean {
  return hasCode(error, 'wrong-cluster') && error.details.older === 'directory';
}
