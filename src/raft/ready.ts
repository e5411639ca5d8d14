/**
 * The host's pending work, which is the core's only output.
 *
 * **Simple mode.**
 * 1. Write `snapshot`, `entries` and `hardState`, with an fsync if `mustSync` is set or there is a
 *    snapshot.
 * 2. Send `messages`, only after step 1 has finished.
 * 3. Apply `snapshot` and `committed`. Call `Raft.applyChange` for each configuration entry.
 * 4. Call `Raft.advance`. Do not call `ready()` again before that.
 *
 * **Asynchronous mode** (`asyncStorageWrites`). Send `messages` immediately. Pass `append` to the
 * log and `apply` to the state machine; each must process its tasks in order. When a task finishes,
 * deliver its replies and its `done` input. Do not call `advance`. Further `ready()` calls may
 * overlap with this work.
 */

import type { Entry, HardState, MemberId, Snapshot } from './entry.ts';
import type { AppendTask, ApplyTask } from './input.ts';
import type { Message } from './message.ts';

/** A member's role. A `pre-candidate` is requesting pre-votes (thesis §9.6). */
export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader';

/** Volatile state, which need not be persisted. */
export interface SoftState {
  /** The leader of the current term, or 0 if unknown. */
  readonly leader: MemberId;
  readonly role: Role;
}

/** The result of a `read`: local reads are linearizable once `index` is applied. */
export interface ReadState {
  readonly context: number;
  readonly index: number;
}

/** Pending work for the host. The module comment gives the processing order. */
export interface Ready {
  /** Set if it changed since the last Ready. */
  readonly softState: SoftState | undefined;
  /** Set if it changed since the last Ready. */
  readonly hardState: HardState | undefined;
  /** Entries to append, replacing any existing ones from the first entry's index onwards. */
  readonly entries: readonly Entry[];
  /** A snapshot that replaces the log and the state machine's state. */
  readonly snapshot: Snapshot | undefined;
  /** Committed entries to apply, in order. */
  readonly committed: readonly Entry[];
  readonly messages: readonly Message[];
  readonly reads: readonly ReadState[];
  /** The contexts of reads that were lost or interrupted by a leader change. Retry them. */
  readonly droppedReads: readonly number[];
  readonly mustSync: boolean;
  /** The write task for the log. Set only with `asyncStorageWrites`. */
  readonly append: AppendTask | undefined;
  /** The task for the state machine. Set only with `asyncStorageWrites`. */
  readonly apply: ApplyTask | undefined;
}
