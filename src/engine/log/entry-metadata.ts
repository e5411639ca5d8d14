/** Metadata of log entries: memory size, disk location, and values shared by adjacent entries. */

import { assert } from '../../base/assert.ts';
import type { Entry } from '../../raft/entry.ts';
import type { Ticket } from './log-write.ts';

/** The approximate memory overhead of a cached entry: two objects and their references. */
const overheadBytes = 200;

/** The maximum number of appends tracked for eviction. */
const arrivalsMax = 65_536;
/**
 * A group's consecutive appends are tracked as one, up to this share of the cache. Otherwise they
 * would pile up behind the append of an idle group, whose entries stay cached.
 */
const mergedShareMax = 1 / 1024;

/** The interface through which the cache evicts a group's entries. */
export interface CachedEntries {
  /** The index of the first cached entry, or the last index + 1 if none is cached. */
  cacheFirst(): number;
  /** Evicts the group's durable entries up to `index`. */
  uncacheDurable(index: number, durableTicket: Ticket): void;
}

interface Arrival {
  readonly owner: CachedEntries;
  through: number;
  ticket: Ticket;
  bytes: number;
}

export function cachedBytes(entry: Entry): number {
  return overheadBytes + entry.data.length;
}

export class EntryCache {
  readonly #bytesMax: number;
  #arrivals: Arrival[] = [];
  #head = 0;
  /** The current size of the cached entries of all groups. */
  bytes = 0;
  /** All writes up to this sequence number are durable. */
  durableTicket: Ticket = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Records that `owner` cached `bytes` more, up to index `through`, written with `ticket`. */
  added(owner: CachedEntries, through: number, ticket: Ticket, bytes: number): void {
    this.bytes += bytes;
    const last = this.#head < this.#arrivals.length ? this.#arrivals.at(-1) : undefined;
    if (last?.owner === owner && last.bytes + bytes <= this.#bytesMax * mergedShareMax) {
      last.through = through;
      last.ticket = ticket;
      last.bytes += bytes;
    } else this.#arrivals.push({ owner, through, ticket, bytes });
  }

  /** Records that `bytes` were evicted or truncated. */
  dropped(bytes: number): void {
    this.bytes -= bytes;
  }

  /** Evicts the oldest durable entries until the cache is within its limits. */
  trim(durableTicket: Ticket): void {
    this.durableTicket = durableTicket;
    while (this.#head < this.#arrivals.length) {
      const tooMany = this.#arrivals.length - this.#head > arrivalsMax;
      const { owner, through, ticket } = this.#arrivals[this.#head]!;
      const isGone = owner.cacheFirst() > through;
      if (!isGone) {
        if (this.bytes <= this.#bytesMax && !tooMany) break;
        if (ticket > durableTicket) break;
        owner.uncacheDurable(through, durableTicket);
      }
      this.#head++;
    }
    if (this.#head > 1024 && this.#head * 2 > this.#arrivals.length) {
      this.#arrivals = this.#arrivals.slice(this.#head);
      this.#head = 0;
    }
  }
}

/** The minimum array capacity. Small, because a member may have thousands of idle groups. */
const capacityMin = 16;

export class EntryPlaces {
  /** The log index of the first used array slot. */
  #firstIndex = 1;
  /** Slots before this one are free, because their entries were compacted. */
  #start = 0;
  #count = 0;
  #positions = new Uint32Array(capacityMin);
  /** For each entry: twice its length, plus one if it is a configuration change. */
  #lengths = new Uint32Array(capacityMin);
  #checksums = new Uint32Array(capacityMin);

  get lastIndex(): number {
    return this.#firstIndex + this.#count - 1;
  }

  /** Clears the list, so that the next entry has index `firstIndex`. */
  reset(firstIndex: number): void {
    this.#firstIndex = firstIndex;
    this.#count = 0;
    this.#start = 0;
    if (this.#positions.length > capacityMin) this.#move(capacityMin);
  }

  /** Adds an entry whose disk location is not known yet. */
  extend(): void {
    if (this.#start + this.#count === this.#positions.length) {
      // If more than half of the slots are free at the front, shift instead of growing.
      const used = this.#positions.length;
      this.#move(this.#start > used / 2 ? used : used * 2);
    }
    this.#positions[this.#start + this.#count++] = 0;
  }

  set(
    index: number,
    place: {
      readonly position: number;
      readonly lengthBytes: number;
      readonly isConfiguration: boolean;
      readonly checksum: number;
    },
  ): void {
    const at = this.#at(index);
    this.#positions[at] = place.position;
    this.#lengths[at] = place.lengthBytes * 2 + (place.isConfiguration ? 1 : 0);
    this.#checksums[at] = place.checksum;
  }

  /** The offset of the entry's data in its segment, or 0 if it is not known yet. */
  position(index: number): number {
    return this.#positions[this.#at(index)]!;
  }

  lengthBytes(index: number): number {
    return this.#lengths[this.#at(index)]! >>> 1;
  }

  isConfiguration(index: number): boolean {
    return (this.#lengths[this.#at(index)]! & 1) === 1;
  }

  checksum(index: number): number {
    return this.#checksums[this.#at(index)]!;
  }

  cutFrom(index: number): void {
    this.#count = Math.max(0, Math.min(this.#count, index - this.#firstIndex));
  }

  dropThrough(index: number): void {
    const drop = Math.min(this.#count, Math.max(0, index + 1 - this.#firstIndex));
    this.#start += drop;
    this.#count -= drop;
    this.#firstIndex += drop;
    const capacity = this.#positions.length;
    if (capacity > capacityMin && this.#count * 8 < capacity) {
      this.#move(Math.max(capacityMin, this.#count * 2));
    }
  }

  #at(index: number): number {
    const offset = index - this.#firstIndex;
    assert(offset >= 0 && offset < this.#count, () => `log entry ${index} has no position on disk`);
    return this.#start + offset;
  }

  #move(capacity: number): void {
    this.#positions = this.#moved(this.#positions, capacity);
    this.#lengths = this.#moved(this.#lengths, capacity);
    this.#checksums = this.#moved(this.#checksums, capacity);
    this.#start = 0;
  }

  #moved(column: Uint32Array, capacity: number): Uint32Array<ArrayBuffer> {
    const moved = new Uint32Array(capacity);
    moved.set(column.subarray(this.#start, this.#start + this.#count));
    return moved;
  }
}

export class RunList {
  /**
   * The first index of each run of entries with the same value, ascending. A run ends where the
   * next starts.
   */
  readonly #starts: number[] = [];
  readonly #values: number[] = [];

  get empty(): boolean {
    return this.#starts.length === 0;
  }

  /** The value at `index`, which must not precede the first run. */
  at(index: number): number {
    const starts = this.#starts;
    let low = starts.length - 1;
    assert(
      low >= 0 && index >= starts[0]!,
      () => `log index ${index} precedes the first indexed range`,
    );
    // Almost every lookup is in the newest run.
    if (index < starts[low]!) {
      let high = low;
      low = 0;
      while (high - low > 1) {
        const middle = (low + high) >>> 1;
        if (starts[middle]! <= index) low = middle;
        else high = middle;
      }
    }
    return this.#values[low]!;
  }

  /** Sets the value from `index` on, discarding any runs that start at or after `index`. */
  set(index: number, value: number): void {
    this.cutFrom(index);
    if (this.#values[this.#values.length - 1] === value) return;
    this.#starts.push(index);
    this.#values.push(value);
  }

  cutFrom(index: number): void {
    while (this.#starts.length > 0 && this.#starts[this.#starts.length - 1]! >= index) {
      this.#starts.pop();
      this.#values.pop();
    }
  }

  /** Forgets runs that end before `index`. */
  dropBefore(index: number): void {
    let drop = 0;
    while (drop + 1 < this.#starts.length && this.#starts[drop + 1]! <= index) drop++;
    if (drop === 0) return;
    this.#starts.splice(0, drop);
    this.#values.splice(0, drop);
  }

  /** The first index after `index` at which another run begins, or infinity. */
  endOfRun(index: number): number {
    for (let run = this.#starts.length - 1; run >= 0; run--) {
      if (this.#starts[run]! <= index) return this.#starts[run + 1] ?? Number.POSITIVE_INFINITY;
    }
    return this.#starts[0] ?? Number.POSITIVE_INFINITY;
  }
}
