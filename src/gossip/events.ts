/** The events that an agent emits: membership changes, user events and queries. */
import type { Member, MemberChange, QueryKey } from '../swim/api.ts';

/** A user event broadcast to all members. */
export interface UserEvent {
  readonly name: string;
  readonly payload: Uint8Array;
  /** The event's Lamport time. Events with the same time are unordered. */
  readonly lamportTime: number;
  /** Whether receivers may handle only the newest event with this name. */
  readonly coalesce: boolean;
}

/** An incoming query. */
export interface ReceivedQuery {
  readonly key: QueryKey;
  readonly name: string;
  readonly payload: Uint8Array;
  /** The sender's name. */
  readonly from: string;
  /** The time left to respond. */
  readonly timeLeftMs: number;
}

/** A change of a member. */
export interface MemberEvent {
  readonly change: MemberChange;
  /** The member after the change, or its last known state if it was reaped. */
  readonly member: Member;
}

/** Any event that an agent emits. */
export type AgentEvent =
  | ({ readonly type: 'member' } & MemberEvent)
  | ({ readonly type: 'user-event' } & UserEvent)
  | ({ readonly type: 'query' } & ReceivedQuery);
