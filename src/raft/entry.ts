/**
 * The data that Raft replicates and persists: entries, snapshots and the hard state.
 *
 * Terms, indexes and member ids are integers in 0 … 2^53 − 1, where 0 means "none". The first
 * entry, the first elected term and the first member id are all 1.
 */
import type { ConfigurationState, MemberId } from './configuration.ts';

export { type MemberId, NO_MEMBER } from './configuration.ts';

/** What an entry is for: the state machine, or the group's own configuration. */
export type EntryType = 'normal' | 'configuration';

/** A proposed entry. The leader assigns its term and index. */
export interface Proposal {
  readonly type: EntryType;
  /** The command or encoded configuration change. It is not copied, so do not modify it. */
  readonly data: Uint8Array;
}

/** An immutable log entry (paper §5.3). */
export interface Entry extends Proposal {
  /** The term of the leader that appended it; a state machine may fence by it. */
  readonly term: number;
  readonly index: number;
}

/** The position of an entry: two entries with equal positions are equal (log matching, §5.3). */
export interface Position {
  readonly term: number;
  readonly index: number;
}

/** The position before the first entry. */
export const noPosition: Position = { term: 0, index: 0 };

/** State that must be durable before any message that depends on it is sent (paper, figure 2). */
export interface HardState {
  readonly term: number;
  /** The member voted for in `term`, or {@link NO_MEMBER}. */
  readonly vote: MemberId;
  /**
   * May lag the true commit index, but must be persisted with the entries that accompany it. It
   * proves that the previous configuration change was committed; without it, a restarted member
   * could count votes under an obsolete configuration (see `membership.ts`).
   */
  readonly commit: number;
}

/** The state machine's state at `index`, which replaces the log up to that index (paper §7). */
export interface Snapshot {
  readonly term: number;
  readonly index: number;
  readonly configuration: ConfigurationState;
  /** The state, or the host's reference to it. Opaque to Raft. */
  readonly data: Uint8Array;
}

export const emptyBytes: Uint8Array = new Uint8Array(0);

/** The size counted for an entry in addition to its data: term, index, type and length. */
export const ENTRY_OVERHEAD_BYTES = 16;

/** The size that limits count for an entry. */
export function entryBytes(entry: Proposal): number {
  return ENTRY_OVERHEAD_BYTES + entry.data.length;
}

/** The sum of {@link entryBytes}. */
export function entriesBytes(entries: readonly Proposal[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += ENTRY_OVERHEAD_BYTES + entry.data.length;
  return bytes;
}

/** The total data size without overhead, as counted against `uncommittedBytesMax`. */
export function payloadBytes(entries: readonly Proposal[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.length;
  return bytes;
}

export const blankEntry: Entry = { type: 'normal', term: 0, index: 0, data: emptyBytes };

/**
 * Copies instead of using a literal. While a process is young, cached entries outlive its frequent collections,
 * and V8 would allocate everything from that literal in its old generation from then on.
 */
export function newEntry(type: EntryType, term: number, index: number, data: Uint8Array): Entry {
  const entry = { ...blankEntry };
  entry.type = type;
  entry.term = term;
  entry.index = index;
  entry.data = data;
  return entry;
}

/** Up to `count` entries from `start`, limited to `bytesMax` in total, but at least one. */
export function limitedEntries(
  entries: readonly Entry[],
  start: number,
  count: number,
  bytesMax: number,
): readonly Entry[] {
  const limit = Math.min(entries.length, start + count);
  let end = start;
  let bytes = 0;
  while (end < limit) {
    bytes += ENTRY_OVERHEAD_BYTES + entries[end]!.data.length;
    if (bytes > bytesMax && end > start) break;
    end++;
  }
  return entries.slice(start, end);
}
