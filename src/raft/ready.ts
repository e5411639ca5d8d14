/**
 * What the host has to do now: the core's only output.
 *
 * **Simple mode.** 1. Write `snapshot`, `entries` and `hardState`, with an fsync if `mustSync` or
 * if there is a snapshot.
 * 2. Send `messages` (never before 1 is done). 3. Apply `snapshot` and `committed`; for each
 * configuration entry call `Raft.applyChange`. 4. Call `Raft.advance`. No other `ready()` before.
 *
 * **Asynchronous mode** (`asyncStorageWrites`). Send `messages` at once. Hand `append` to the log
 * and `apply` to the state machine, each working in order; when a task is done deliver what it
 * carries. `advance` is not called, and further `ready()` calls overlap with the work.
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
  /** Replaces log and state machine. */
  readonly snapshot: Snapshot | undefined;
  /** To be applied, in order. */
  readonly committed: readonly Entry[];
  readonly messages: readonly Message[];
  readonly reads: readonly ReadState[];
  /** The contexts of reads that were lost or interrupted by a leader change. Retry them. */
  readonly droppedReads: readonly number[];
  readonly mustSync: boolean;
  /** Asynchronous mode only. */
  readonly append: AppendTask | undefined;
  /** Asynchronous mode only. */
  readonly apply: ApplyTask | undefined;
}
