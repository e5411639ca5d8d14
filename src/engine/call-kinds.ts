/** The kinds and encodings of RPCs between members, other than Raft messages. */
import { ByteReader, ByteWriter } from '../base/binary.ts';
import type { Proposal } from '../raft/entry.ts';
import type { GroupId } from './ids.ts';

/** Wire identifiers. Never reuse a number: 19 and 21 are retired. */
export const callKinds = {
  /** A non-member requests to join the cluster. */
  join: 1,
  /** Proposals forwarded to a group's leader. */
  forward: 2,
  snapshotBegin: 3,
  snapshotPiece: 4,
  snapshotEnd: 5,
  /** An application call to a group's leader. */
  leader: 6,
  /** A member that may have lost its vote requests a peer's term. */
  term: 7,
  /** A replica reports its state hash at a hash check to the leader. */
  hash: 8,
  /** A remote client's proposal, query or leader call. */
  clientPropose: 9,
  clientQuery: 10,
  clientLeader: 11,
  /** A remote client downloads a backup in chunks. */
  clientBackup: 12,
  /** A member that was offline requests the current member list. The response is `Joined`. */
  members: 13,
  /** An application call from one member to another, outside any group. */
  member: 14,
  /**
   * A remote client administers the cluster or uses the application's store. Members
   * use it to coordinate their roles.
   */
  clientOperator: 15,
  /**
   * A process with an empty directory requests a peer's status; see cluster/bootstrap-status.ts.
   */
  standing: 16,
  /** A process that lost its disk requests the removal of the old member with its name. */
  replace: 17,
  /** Requests a member's faults, as a JSON list of texts. */
  faults: 18,
  /** The leader asks a voter to retain its log. */
  retainLog: 20,
  /** A member lists the groups that it stores but does not serve. */
  abstain: 22,
} as const;

export interface ForwardCall {
  readonly group: GroupId;
  readonly requiredTerm: number;
  readonly entries: readonly Proposal[];
}

export function encodeForward({ group, requiredTerm, entries }: ForwardCall): Uint8Array {
  const writer = new ByteWriter(1024).number(group).number(requiredTerm);
  writer.number(entries.length);
  for (const { type, data } of entries) writer.byte(type === 'normal' ? 0 : 1).bytes(data);
  return writer.finish();
}

/** @throws QuorateError `malformed-message` */
export function decodeForward(payload: Uint8Array): ForwardCall {
  const reader = new ByteReader(payload);
  const group = reader.number();
  const requiredTerm = reader.number();
  const entries: Proposal[] = [];
  for (let left = reader.count(2); left > 0; left--) {
    const type = reader.byte() === 0 ? 'normal' : 'configuration';
    entries.push({ type, data: reader.bytes() });
  }
  reader.end();
  return { group, requiredTerm, entries };
}

/** Encodes an application call to a group's leader. */
export function encodeLeaderCall(group: GroupId, payload: Uint8Array): Uint8Array {
  return ByteWriter.pooled(payload.length + 16)
    .number(group)
    .raw(payload)
    .finish();
}

/** @throws QuorateError `malformed-message` */
export function decodeLeaderCall(request: Uint8Array): { group: GroupId; payload: Uint8Array } {
  const reader = new ByteReader(request);
  return { group: reader.number(), payload: reader.raw(reader.remaining) };
}

/** The payload of a call that only names a group. */
export function encodeGroupCall(group: GroupId): Uint8Array {
  return new ByteWriter(8).number(group).finish();
}

/** @throws QuorateError `malformed-message` */
export function decodeGroupCall(payload: Uint8Array): GroupId {
  const reader = new ByteReader(payload);
  const group = reader.number();
  reader.end();
  return group;
}
