/** Who leads a group, as one member knows it. */
import type { MemberId } from '../../raft/entry.ts';
import type { Role } from '../../raft/ready.ts';

/** This member's role in a group, and the group's leader. */
export interface Leadership {
  readonly role: Role;
  readonly term: number;
  /** The leader's id, or 0 if unknown. */
  readonly leader: MemberId;
  readonly isLeader: boolean;
}
