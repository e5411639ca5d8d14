/**
 * Manual recovery from a permanent loss of quorum, by rewriting one stopped survivor's log. Each
 * group gets an entry that makes it the only voter, the system group gets one that removes the
 * other members, and the entire log is marked as committed.
 *
 * Acknowledged writes that the survivor lacks are lost, and its uncommitted entries take effect. A
 * member that returns is rejected with `removed-member` and stops.
 */

import { ByteSlab } from '../../base/byte-slab.ts';
import { type Entry, emptyBytes } from '../../raft/entry.ts';
import { encodeChange } from '../../raft/wire/change.ts';
import { noGuards, wrap } from '../group/envelope.ts';
import type { GroupId } from '../ids.ts';
import { SYSTEM_GROUP } from '../ids.ts';
import type { GroupLog } from '../log/group-log.ts';
import type { Identity } from '../log/identity.ts';
import type { MemberLog } from '../log/member-log.ts';
import { encodeSystemCommand } from './system-machine.ts';

/** Describes the change to one group in the survivor's log. */
export interface StoodAlone {
  readonly group: GroupId;
  /** The survivor's entries up to this index are now committed. */
  readonly lastIndex: number;
  readonly term: number;
}

/**
 * Appends the entries that make this member the only one. They take effect once the log is flushed
 * and closed. The log must contain the system group.
 * @param nextTerm chooses a higher term than the group's
 */
export function standAlone(
  log: MemberLog,
  identity: Identity,
  nextTerm: (term: number) => number,
): readonly StoodAlone[] {
  const groups = [...log.groups()].filter((group) => group.lastIndex() > 0);
  const ids = groups.map(({ id }) => id);
  return groups.map((group) => {
    const datas = [forcedChange(identity)];
    if (group.id === SYSTEM_GROUP) datas.push(membersCommand(identity, ids));
    return append(log, group, { datas, identity, nextTerm });
  });
}

function append(
  log: MemberLog,
  group: GroupLog,
  {
    datas,
    identity,
    nextTerm,
  }: { datas: readonly Uint8Array[]; identity: Identity; nextTerm: (term: number) => number },
): StoodAlone {
  const last = group.last();
  // Start a new term, as if after an election, so that no other leader has entries in it.
  const term = nextTerm(Math.max(group.hardState.term, last.term));
  const entries = datas.map((data, i): Entry => {
    const type = i === 0 ? 'configuration' : 'normal';
    return { type, term, index: last.index + 1 + i, data };
  });
  const commit = last.index + entries.length;
  const hardState = { term, vote: identity.memberId, commit };
  log.append({ group: group.id, entries, hardState });
  // Trust the log even if it lost entries, because no peer is left to supply them.
  log.clearSuspect(group.id);
  return { group: group.id, lastIndex: last.index, term };
}

function forcedChange({ memberId: member }: Identity): Uint8Array {
  const steps = [{ type: 'add-voter' as const, member }];
  return encodeChange({ transition: 'forced', steps, context: emptyBytes });
}

function membersCommand({ memberId: id }: Identity, groups: readonly GroupId[]): Uint8Array {
  const body = encodeSystemCommand({ type: 'stand-alone', id, groups });
  const head = { kind: 'command', origin: id, sequence: 0, timeMs: 0, guards: noGuards } as const;
  return wrap({ ...head, body }, new ByteSlab());
}
