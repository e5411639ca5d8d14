/**
 * Raft's view of one group's log. Its bounds and all terms are always available. Recent entries are
 * cached, and older ones are read from disk on demand.
 *
 *     base │ on disk only │ on disk and in memory │ in memory, being written
 *          firstIndex     cacheFirst                                    lastIndex
 *
 * It is updated when a write is submitted, before it is durable. Raft tracks unstable entries
 * itself and reads only stable ones from here.
 */

import { assert } from '../../base/assert.ts';
import { type ConfigurationState, emptyConfiguration } from '../../raft/configuration.ts';
import {
  blankEntry,
  type Entry,
  type HardState,
  limitedEntries,
  NO_MEMBER,
  type Position,
  type Snapshot,
} from '../../raft/entry.ts';
import type { LogStorage } from '../../raft/storage.ts';
import type { GroupId } from '../ids.ts';
import {
  type CachedEntries,
  cachedBytes,
  type EntryCache,
  EntryPlaces,
  RunList,
} from './entry-metadata.ts';
import type { Ticket } from './log-write.ts';

/**
 * How many entries stay cached after `release`, because the next leader may have to resend them.
 */
const keptInMemory = 256;
/**
 * Large entries are cheap to read again. Kept, they would outlive V8's young generation, which costs a
 * full collection for every few megabytes.
 */
export const keptInMemoryBytes = 2 ** 16;
/** Limits the entries retained for a backup, because the location of each stays in memory. */
const neededEntriesMax = 1_000_000;

/** The services that the member's log provides to a group. */
export interface GroupHost {
  readonly cache: EntryCache;
  /**
   * Returns entries that include `from` if they were already read from disk, or starts the read.
   */
  readBack(group: GroupLog, from: number, borrows: boolean): readonly Entry[] | undefined;
  /** Reports that the group's compaction point has moved, which the next batch must record. */
  changed(group: GroupLog): void;
}

export class GroupLog implements LogStorage, CachedEntries {
  readonly id: GroupId;
  readonly #host: GroupHost;
  /** Entries up to here are compacted. Invariant: it never decreases. */
  base: Position = { index: 0, term: 0 };
  /** The latest state submitted to the log. `commit` is only a hint. */
  hardState: HardState = { term: 0, vote: NO_MEMBER, commit: 0 };
  /** Counts truncations, so that disk reads started before one can be discarded. */
  cuts = 0;
  /** The number of this group's writes that are not encoded into a batch yet. */
  queued = 0;
  /** The group's state as of the batches encoded so far. */
  written: { base: Position; last: Position; hardState: HardState } = {
    base: { index: 0, term: 0 },
    last: { index: 0, term: 0 },
    hardState: { term: 0, vote: NO_MEMBER, commit: 0 },
  };
  readonly places = new EntryPlaces();
  /** The segment of each entry whose location is known. */
  readonly segments = new RunList();
  readonly #terms = new RunList();
  /** The newest entries. Elements before `#cacheHead` are already evicted. */
  #cache: Entry[] = [];
  #cacheHead = 0;
  #cacheBytes = 0;
  /** The last write that replaced entries, and the lowest index replaced by any pending write. */
  #replaced = { index: 0, ticket: 0 };
  /**
   * The first index of each write that may not be durable yet, in submission order. Each new write
   * prunes the durable ones, so the list is bounded by the writes in flight.
   */
  #pending: { readonly first: number; readonly ticket: Ticket }[] = [];
  #snapshot: Snapshot | undefined;
  /** Set when a snapshot is requested and none exists. Cleared once one has been created. */
  snapshotWanted = false;
  /** A snapshot without a file, which can only be sent. */
  offered: Snapshot | undefined;
  /** A backup has yet to upload the entries after this index. */
  neededAfter = Infinity;
  #configuration: ConfigurationState = emptyConfiguration;

  constructor(id: GroupId, host: GroupHost) {
    this.id = id;
    this.#host = host;
  }

  initialState(): { hardState: HardState; configuration: ConfigurationState } {
    return { hardState: this.hardState, configuration: this.#configuration };
  }

  firstIndex(): number {
    return this.base.index + 1;
  }

  lastIndex(): number {
    return this.places.lastIndex;
  }

  term(index: number): number {
    if (index === this.base.index) return this.base.term;
    assert(
      this.base.index < index && index <= this.lastIndex(),
      () => `entry ${index} is not stored`,
    );
    return this.#terms.at(index);
  }

  /** The position of the last entry or, if the log is empty, of the compaction point. */
  last(): Position {
    const index = this.lastIndex();
    return { index, term: this.term(index) };
  }

  /** @param borrows whether the entries' data may be overwritten after this turn */
  entries(
    from: number,
    to: number,
    bytesMax: number,
    borrows = false,
  ): readonly Entry[] | undefined {
    const { lastIndex } = this.places;
    assert(
      this.base.index < from && from <= to && to <= lastIndex + 1,
      () => `entries [${from}, ${to}) are not stored`,
    );
    if (from === to) return [];
    const start = from - this.cacheFirst();
    if (start >= 0)
      return limitedEntries(this.#cache, this.#cacheHead + start, to - from, bytesMax);
    const read = this.#host.readBack(this, from, borrows);
    if (read === undefined) return undefined;
    return limitedEntries(read, from - read[0]!.index, to - from, bytesMax);
  }

  /** The current snapshot. Unlike {@link snapshot}, this does not request a missing one. */
  get ownSnapshot(): Snapshot | undefined {
    return this.#snapshot;
  }

  snapshot(): Snapshot | undefined {
    const { offered, base } = this;
    const snapshot =
      this.#snapshot ?? (offered && offered.index >= base.index ? offered : undefined);
    if (snapshot === undefined) this.snapshotWanted = true;
    return snapshot;
  }

  /**
   * Sets the result of {@link snapshot}: the newest locally durable snapshot, or undefined. Its
   * index must be at least `firstIndex() − 1`.
   */
  setSnapshot(snapshot: Snapshot | undefined): void {
    assert(
      snapshot === undefined || snapshot.index >= this.base.index,
      () =>
        `group ${this.id}: the snapshot at index ${snapshot?.index} precedes the start of the log at ${this.base.index}`,
    );
    this.#snapshot = snapshot;
  }

  /** Sets the configuration that {@link initialState} returns: the one at the applied index. */
  setConfiguration(configuration: ConfigurationState): void {
    this.#configuration = configuration;
  }

  /**
   * The index up to which the current entries are durable. The commit index may be higher, because
   * other members can form a quorum. The applied index never is.
   */
  durableIndex(): number {
    this.#dropDurable();
    return this.#pending.reduce((least, { first }) => Math.min(least, first - 1), this.lastIndex());
  }

  /**
   * Asserts that the log is durable up to `index` before a snapshot, a store or compaction relies
   * on it. Otherwise, after a power loss, the log could be shorter than that state, or contain
   * entries that the leader has since replaced.
   */
  assertDurable(index: number): void {
    assert(
      index <= this.base.index || index <= this.durableIndex(),
      () => `group ${this.id}: entry ${index} is beyond the durable index ${this.durableIndex()}`,
    );
  }

  /**
   * Compacts entries up to `index`, which a durable snapshot or a synced store must cover. A
   * segment is deleted once no group needs it. An index that is already compacted has no effect.
   * One beyond the durable index is a bug.
   */
  compactTo(index: number): void {
    if (index <= this.base.index) return;
    this.assertDurable(index);
    const base = { index, term: this.term(index) };
    this.uncacheThrough(index);
    this.rebase(base);
    this.#host.changed(this);
  }

  /**
   * The compaction point that retains at most `keptEntries` and `keptBytes` before `index`, or
   * more entries, and up to `neededBytes`, if a backup needs them. All entries up to `index` must be durable.
   */
  needlessUpTo(
    index: number,
    {
      keptEntries,
      keptBytes,
      neededBytes = 0,
    }: { readonly keptEntries: number; readonly keptBytes: number; readonly neededBytes?: number },
  ): number {
    const needed = Math.max(this.neededAfter, index - neededEntriesMax);
    const least = Math.max(this.base.index, Math.min(index - keptEntries, needed));
    let upTo = index;
    for (let bytes = 0; upTo > least; upTo--) {
      bytes += this.places.lengthBytes(upTo);
      if (bytes > keptBytes && (upTo <= needed || bytes > neededBytes)) break;
    }
    return upTo;
  }

  /** The size of an entry on disk, or 0 if it is compacted or not written yet. */
  bytesAt(index: number): number {
    if (index <= this.base.index || index > this.lastIndex()) return 0;
    return this.places.position(index) === 0 ? 0 : this.places.lengthBytes(index);
  }

  /** The index of the first cached entry, or the last index + 1 if none is cached. */
  cacheFirst(): number {
    return this.places.lastIndex + 1 - (this.#cache.length - this.#cacheHead);
  }

  /** The entry if it is in memory. */
  cached(index: number): Entry | undefined {
    const offset = index - this.cacheFirst();
    return offset < 0 ? undefined : this.#cache[this.#cacheHead + offset];
  }

  /**
   * Evicts entries up to `index`, which are unlikely to be read soon. Short-lived objects are
   * almost free for the garbage collector, so this is worth calling every turn.
   */
  release(index: number): void {
    const { durableTicket } = this.#host.cache;
    this.uncacheDurable(index - keptInMemory, durableTicket);
    let last = this.cacheFirst() - 1;
    for (let bytes = this.#cacheBytes; bytes > keptInMemoryBytes && last < index;)
      bytes -= cachedBytes(this.cached(++last)!);
    this.uncacheDurable(last, durableTicket);
  }

  uncacheDurable(index: number, durableTicket: Ticket): void {
    const { index: replaced, ticket } = this.#replaced;
    this.uncacheThrough(ticket > durableTicket ? Math.min(index, replaced - 1) : index);
  }

  uncacheThrough(index: number): void {
    const drop = Math.min(index + 1 - this.cacheFirst(), this.#cache.length - this.#cacheHead);
    if (drop <= 0) return;
    let bytes = 0;
    for (let i = this.#cacheHead; i < this.#cacheHead + drop; i++) {
      bytes += cachedBytes(this.#cache[i]!);
      this.#cache[i] = blankEntry;
    }
    this.#dropped(bytes);
    this.#cacheHead += drop;
    // Amortized, so that evicting one entry does not copy the entire array.
    if (this.#cacheHead * 2 > this.#cache.length) {
      // In place: a discarded array in V8's old generation would keep its entries alive.
      this.#cache.splice(0, this.#cacheHead);
      this.#cacheHead = 0;
    }
  }

  #dropped(bytes: number): void {
    this.#cacheBytes -= bytes;
    this.#host.cache.dropped(bytes);
  }

  // The remaining methods are internal to the log.

  /** Adds submitted entries, replacing any existing ones from the first index on. */
  append(entries: readonly Entry[], ticket: Ticket): void {
    const first = entries[0]!.index;
    assert(first > this.base.index, () => `group ${this.id}: entry ${first} has been compacted`);
    assert(first <= this.lastIndex() + 1, () => `group ${this.id}: entry ${first} leaves a gap`);
    if (first <= this.lastIndex()) this.#replace(first, ticket);
    this.#begun(first, ticket);
    let { term } = this.last();
    let bytes = 0;
    let next = first;
    for (const entry of entries) {
      assert(
        entry.index === next && entry.term >= term,
        () => `group ${this.id}: entry out of order`,
      );
      if (entry.term !== term || this.#terms.empty) {
        term = entry.term;
        this.#terms.set(next, term);
      }
      this.places.extend();
      this.#cache.push(entry);
      bytes += cachedBytes(entry);
      next++;
    }
    this.#cacheBytes += bytes;
    this.#host.cache.added(this, next - 1, ticket, bytes);
  }

  /**
   * Truncates from `first`. The replacement entries must stay cached until the write `ticket` is
   * durable.
   */
  #replace(first: number, ticket: Ticket): void {
    const { index, ticket: before } = this.#replaced;
    const pending = before > this.#host.cache.durableTicket;
    this.#replaced = { index: pending ? Math.min(index, first) : first, ticket };
    this.cutFrom(first);
  }

  /** Adds an entry found during recovery. It is not cached, and the caller sets its location. */
  recovered(index: number, term: number): void {
    assert(index === this.lastIndex() + 1, () => `group ${this.id}: entry ${index} leaves a gap`);
    if (this.#terms.empty || this.term(index - 1) !== term) this.#terms.set(index, term);
    this.places.extend();
  }

  /** Forgets entries from `index` on. */
  cutFrom(index: number): void {
    const first = this.cacheFirst();
    const keep = Math.max(0, index - first) + this.#cacheHead;
    let bytes = 0;
    for (let i = keep; i < this.#cache.length; i++) bytes += cachedBytes(this.#cache[i]!);
    this.#dropped(bytes);
    this.#cache.length = Math.min(this.#cache.length, keep);
    this.#terms.cutFrom(index);
    this.segments.cutFrom(index);
    this.places.cutFrom(index);
    this.cuts++;
  }

  /** Replaces the entire log with a snapshot from the leader at `position`. */
  install(position: Position, ticket: Ticket): void {
    if (position.index < this.lastIndex()) this.#replace(position.index + 1, ticket);
    this.#begun(position.index + 1, ticket);
    this.reset(position);
  }

  /** Records an in-flight write that starts at index `first`. */
  #begun(first: number, ticket: Ticket): void {
    this.#dropDurable();
    this.#pending.push({ first, ticket });
  }

  #dropDurable(): void {
    const { durableTicket } = this.#host.cache;
    const pending = this.#pending;
    let durable = 0;
    while (durable < pending.length && pending[durable]!.ticket <= durableTicket) durable++;
    if (durable > 0) pending.splice(0, durable);
  }

  /** Drops the entries up to `base`, which must be within the log. */
  rebase(base: Position): void {
    this.base = base;
    this.places.dropThrough(base.index);
    this.#terms.dropBefore(base.index + 1);
    this.segments.dropBefore(base.index + 1);
    if (this.#snapshot !== undefined && this.#snapshot.index < base.index) {
      this.#snapshot = undefined;
    }
  }

  /** Empties the log, so that it continues after `position`. */
  reset(position: Position): void {
    this.cutFrom(this.firstIndex());
    // Clear these lists from 0, because their ranges may begin before the log's first index.
    this.#terms.cutFrom(0);
    this.segments.cutFrom(0);
    this.base = position;
    this.places.reset(position.index + 1);
    if (this.#snapshot !== undefined && this.#snapshot.index < position.index) {
      this.#snapshot = undefined;
    }
  }
}
