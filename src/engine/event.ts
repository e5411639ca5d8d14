/**
 * The engine's inputs. The driver delivers external events in order, followed by `end-of-turn` when
 * none are left.
 */

import type { MemberId } from '../raft/entry.ts';
import type { Machine } from './group/machine.ts';
import type { GroupRequest, Ticketed } from './group/request.ts';
import type { DiskResult } from './log/disk-operation.ts';
import type { PeerEvent } from './peers/peer-event.ts';

/** Finds or creates a group and starts a replica with this machine. The result is the group id. */
export interface OpenGroup extends Ticketed {
  readonly type: 'open-group';
  readonly name: string;
  readonly machine: Machine;
}

/** A call to another member's application. The result is the response bytes. */
export interface CallMember extends Ticketed {
  readonly type: 'call-member';
  readonly member: MemberId;
  readonly payload: Uint8Array;
}

export type Event =
  | {
      readonly type: 'tick';
      /** The monotonic clock. */
      readonly nowMs: number;
      /** The wall clock, in whole ms, 0 … 2^48 − 1. */
      readonly wallMs: number;
      /** Set between two beats of a calm member; see pace.ts. */
      readonly holdsHeartbeats?: boolean;
    }
  | { readonly type: 'end-of-turn' }
  /** The delay requested by a `remind` effect has elapsed. This does not start a turn by itself. */
  | { readonly type: 'reminded'; readonly timer: number }
  | { readonly type: 'disk'; readonly operation: number; readonly result: DiskResult }
  | OpenGroup
  | CallMember
  /** Cancels a pending `open-group` request. */
  | ({ readonly type: 'cancel-open' } & Pick<Ticketed, 'ticket'>)
  | GroupRequest
  /** Transfers all leadership, then seals and closes. A `closed` effect follows. */
  | { readonly type: 'close' }
  | PeerEvent;
