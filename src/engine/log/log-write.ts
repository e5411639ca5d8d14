/** A write request to the log, mirroring Raft's append task. */

import type { Entry, HardState, Position } from '../../raft/entry.ts';
import type { GroupId } from '../ids.ts';

/** A write to one group that must become durable atomically. */
export interface GroupWrite {
  readonly group: GroupId;
  /** Consecutive entries. They replace any existing entries from their first index on. */
  readonly entries: readonly Entry[];
  /** Absent if unchanged. A change of the commit index alone causes no write. */
  readonly hardState?: HardState | undefined;
  /** An installed snapshot. It is applied before `entries`, and the log restarts after it. */
  readonly snapshot?: Position | undefined;
}

/**
 * The sequence number of a write. Writes become durable in ticket order, and all up to
 * `MemberLog.durableTicket` are durable.
 */
export type Ticket = number;
