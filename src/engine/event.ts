/**
 * The engine's inputs. The driver delivers external events in order, followed by `end-of-turn` when
 * none are left.
 */

import type { MemberId } from '../raft/entry.ts';
import type { Machine } from './group/machine.ts';
import type { GroupRequest, Ticketed } from './group/request.ts';
import type { DiskResult } from './log/disk-operation.ts';
import type { PeerEvent } from './peers/peer-event.ts';

/** Finds or creates a group and takes part in it with this machine; answered with its id. */
export interface OpenGroup extends Ticketed {
  readonly type: 'open-group';
  readonly name: string;
  readonly machine: Machine;
}

/** A question to another member's application; answered with its bytes. */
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
    }
  | { readonly type: 'end-of-turn' }
  /** The time is over that a `remind` asked for; it makes no turn by itself. */
  | { readonly type: 'reminded' }
  | { readonly type: 'disk'; readonly operation: number; readonly result: DiskResult }
  | OpenGroup
  | CallMember
  /** Nobody waits for a group to be opened any more. */
  | ({ readonly type: 'cancel-open' } & Pick<Ticketed, 'ticket'>)
  | GroupRequest
  /** Hand over all leadership, then seal and close; `closed` follows. */
  | { readonly type: 'close' }
  | PeerEvent;
