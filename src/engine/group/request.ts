/** Group request types. Each carries a ticket that identifies its response. */
import type { MemberId } from '../../raft/entry.ts';
import type { GroupId, Ticket } from '../ids.ts';
import type { SessionMark } from './envelope.ts';

/** What is answered once, under the ticket that came with it. */
export interface Ticketed {
  readonly ticket: Ticket;
  /** On the engine's clock; after it the request fails as `timeout`. */
  readonly deadlineMs: number;
}

/** Answered with what the machine answers. */
export interface Propose extends Ticketed {
  readonly type: 'propose';
  readonly group: GroupId;
  readonly command: Uint8Array;
  /** The wall clock when the command was taken, in whole ms, 0 … 2^48 − 1. */
  readonly timeMs: number;
  /** If not 0, the command only takes effect if its entry is of this term. */
  readonly requiredTerm: number;
  /** The command takes effect once, however often it is proposed. */
  readonly session?: SessionMark | undefined;
  /** It makes room, and is taken even from a member whose disk is nearly full. */
  readonly makesRoom?: boolean | undefined;
}

/** Answered with the applied index, once local state may be read linearizably. */
export interface Read extends Ticketed {
  readonly type: 'read';
  readonly group: GroupId;
}

/** Answered with the applied index, once that is `index` or more on this member. */
export interface AwaitApplied extends Ticketed {
  readonly type: 'await-applied';
  readonly group: GroupId;
  readonly index: number;
}

/** A question to a group's leader, outside the log; answered with its bytes. */
export interface CallLeader extends Ticketed {
  readonly type: 'call-leader';
  readonly group: GroupId;
  readonly payload: Uint8Array;
}

/** Hands leadership of a group to another member; answered when that leads. */
export interface TransferLeadership extends Ticketed {
  readonly type: 'transfer-leadership';
  readonly group: GroupId;
  /** 0: whoever is furthest. */
  readonly target: MemberId;
}

/** The requester lost interest; what is under way may still take effect. */
export interface Cancel {
  readonly type: 'cancel';
  readonly group: GroupId;
  readonly ticket: Ticket;
}

export type GroupRequest = Propose | Read | AwaitApplied | CallLeader | TransferLeadership | Cancel;
