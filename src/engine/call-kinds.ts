/** The kinds and encodings of RPCs between members, other than Raft messages. */
import { ByteReader, ByteWriter } from '../base/binary.ts';
import type { Proposal } from '../raft/entry.ts';
import type { GroupId } from './ids.ts';

/** The wire's numbers: never used again for anything else. */
export const callKinds = {
  /** A process that is no member asks to become one. */
  join: 1,
  /** Proposals for the leader of a group. */
  forward: 2,
  snapshotBegin: 3,
  snapshotPiece: 4,
  snapshotEnd: 5,
  /** The application asks the leader of a group. */
  leader: 6,
  /** A member that may have lost votes asks in which term another one is. */
  term: 7,
  /** A replica tells the leader what its machine's state is at a check. */
  hash: 8,
  /** A process that is no member proposes, reads, asks the leader of a group. */
  clientPropose: 9,
  clientQuery: 10,
  clientLeader: 11,
  /** A process that is no member takes a backup, piece by piece. */
  clientBackup: 12,
  /** A member that was away asks who the members are now; answered as `Joined`. */
  members: 13,
  /** The application of one member asks that of another, beside all groups. */
  member: 14,
  /** A process that is no member looks after the cluster, or uses the application's store. */
  clientOperator: 15,
  /** A process with an empty directory asks another process what it is; see cluster/bootstrap-status.ts. */
  standing: 16,
  /** A process asks to let go of the member whose name it has and whose disk is lost. */
  replace: 17,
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

/** The application's question to the leader of a group. */
export function encodeLeaderCall(group: GroupId, payload: Uint8Array): Uint8Array {
  return new ByteWriter(payload.length + 16).number(group).raw(payload).finish();
}

/** @throws QuorateError `malformed-message` */
export function decodeLeaderCall(question: Uint8Array): { group: GroupId; payload: Uint8Array } {
  const reader = new ByteReader(question);
  return { group: reader.number(), payload: reader.raw(reader.remaining) };
}
