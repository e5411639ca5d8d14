/** Group request types. Each carries a ticket: a request id that identifies its response. */
import type { MemberId } from '../../raft/entry.ts';
import type { GroupId, Ticket } from '../ids.ts';
import type { SessionMark } from './envelope.ts';

/** A request that gets exactly one response, identified by its ticket. */
export interface Ticketed {
  readonly ticket: Ticket;
  /** The deadline on the engine's monotonic clock. After it, the request fails with `timeout`. */
  readonly deadlineMs: number;
}

/** Proposes a command. The result is the machine's outcome. */
export interface Propose extends Ticketed {
  readonly type: 'propose';
  readonly group: GroupId;
  readonly command: Uint8Array;
  /** The wall-clock time when the command was accepted, in whole ms, 0 … 2^48 − 1. */
  readonly timeMs: number;
  /** If not 0, the command takes effect only if its entry has this term. */
  readonly requiredTerm: number;
  /** If set, the command takes effect only once, however often it is proposed. */
  readonly session?: SessionMark | undefined;
  /** The command frees space, so it is accepted even if the disk is nearly full. */
  readonly makesRoom?: boolean | undefined;
}

/** Resolves with the applied index once local state can be read linearizably. */
export interface Read extends Ticketed {
  readonly type: 'read';
  readonly group: GroupId;
}

/** Resolves with the applied index once it reaches `index` on this member. */
export interface AwaitApplied extends Ticketed {
  readonly type: 'await-applied';
  readonly group: GroupId;
  readonly index: number;
}

/** A call to a group's leader that bypasses the log. The result is the response bytes. */
export interface CallLeader extends Ticketed {
  readonly type: 'call-leader';
  readonly group: GroupId;
  readonly payload: Uint8Array;
}

/** Transfers a group's leadership to another member. Resolves once there is a new leader. */
export interface TransferLeadership extends Ticketed {
  readonly type: 'transfer-leadership';
  readonly group: GroupId;
  /** 0 selects the most up-to-date voter. */
  readonly target: MemberId;
}

/** Cancels a request. An in-flight proposal may still take effect. */
export interface Cancel {
  readonly type: 'cancel';
  readonly group: GroupId;
  readonly ticket: Ticket;
}

export type GroupRequest = Propose | Read | AwaitApplied | CallLeader | TransferLeadership | Cancel;
