/** The engine's outputs, which the driver executes in order as soon as possible. */
import type { QuorateError } from '../base/errors.ts';
import type { LogFacts } from '../ports/logger.ts';
import type { MemberId } from '../raft/entry.ts';
import type { Role } from '../raft/ready.ts';
import type { Outcome } from './group/machine.ts';
import type { GroupId, Ticket } from './ids.ts';
import type { DiskOperation } from './log/disk-operation.ts';
import type { PeerEffect } from './peers/peer-event.ts';

export type Effect =
  | PeerEffect
  | { readonly type: 'disk'; readonly operation: DiskOperation }
  /** A request's outcome, emitted once per request. `ticket` is the request's id. */
  | { readonly type: 'answer'; readonly ticket: Ticket; readonly outcome: Outcome }
  /** Work remains: the driver must deliver another `end-of-turn` soon, after other events. */
  | { readonly type: 'turn' }
  /** Like `turn`, for bulk work that has used up the limits of this turn. */
  | { readonly type: 'slice' }
  /** The driver must deliver `reminded` after this delay. */
  | { readonly type: 'remind'; readonly timer: number; readonly afterMs: number }
  /** The member is waiting for its cluster to bootstrap. Requests are buffered until then. */
  | { readonly type: 'waiting' }
  /** The member has recovered and accepts requests. */
  | { readonly type: 'opened'; readonly self: MemberId; readonly clusterId: number }
  /** A group's leader, or this member's role in the group, has changed. */
  | {
      readonly type: 'leadership';
      readonly group: GroupId;
      readonly role: Role;
      readonly term: number;
      readonly leader: MemberId;
    }
  /** The members or groups of the cluster, or a group's configuration, have changed. */
  | { readonly type: 'membership' }
  | {
      readonly type: 'log';
      readonly level: 'debug' | 'info' | 'warn' | 'error';
      readonly facts: LogFacts;
      readonly message: string;
    }
  /** The cluster has removed a group that was open here, so its store can be deleted. */
  | { readonly type: 'group-deleted'; readonly group: GroupId }
  /** A leader call for the application to handle; see `Engine.answerCall`. */
  | {
      readonly type: 'called';
      readonly call: number;
      readonly group: GroupId;
      readonly payload: Uint8Array;
    }
  /** A call from another member, outside any group; see `Engine.answerCall`. */
  | { readonly type: 'member-called'; readonly call: number; readonly payload: Uint8Array }
  /** A backup request from a remote client; see `Engine.answerCall`. */
  | { readonly type: 'backup-called'; readonly call: number; readonly payload: Uint8Array }
  /** An operator request from a remote client; see `Engine.answerCall`. */
  | { readonly type: 'operator-called'; readonly call: number; readonly payload: Uint8Array }
  /** The final effect: the member closed on request (null), was removed, or failed. */
  | { readonly type: 'closed'; readonly error: QuorateError | null };
