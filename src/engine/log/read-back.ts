/**
 * Reads evicted entries from the segments, for a lagging follower or for replay after a restart. It
 * reads ahead and caches each window until newer ones evict it.
 *
 * Each entry is verified against the checksum held in memory since it was written or recovered, so
 * corruption is reported here at the latest.
 *
 * A backup reads the whole log again, and new buffers for that would cost a full garbage collection
 * each second. So it only borrows entries, and a window that nobody else has seen is read into again.
 */

import { QuorateError } from '../../base/errors.ts';
import { viewOf, xxhash32 } from '../../base/xxhash32.ts';
import type { Entry } from '../../raft/entry.ts';
import { corruptLogError } from './corruption-errors.ts';
import type { DiskRequests } from './disk-requests.ts';
import { cachedBytes } from './entry-metadata.ts';
import type { GroupLog } from './group-log.ts';
import { segmentPath } from './segment-format.ts';

/** The maximum size of one read, unless a single entry is larger. */
const windowBytesMax = 256 * 2 ** 10;

/** The largest gap of other groups' data that one read may span to reach the next entry. */
const gapBytesMax = 64 * 2 ** 10;

/** The maximum number of reads in flight. Further requests are retried when one completes. */
const readsMax = 16;

interface Window {
  readonly group: GroupLog;
  readonly entries: readonly Entry[];
  readonly bytes: number;
  readonly cuts: number;
  /** Whether only borrowers have asked for it. */
  isLent: boolean;
  readonly memory: Uint8Array | undefined;
}

/** One read: a group's entries `from` … `to − 1`, in one byte range of one segment. */
interface Stretch {
  readonly group: GroupLog;
  readonly from: number;
  readonly to: number;
  readonly segment: number;
  readonly position: number;
  readonly lengthBytes: number;
  readonly cuts: number;
}

export class ReadBack {
  readonly #disk: DiskRequests;
  readonly #bytesMax: number;
  readonly #failed: (error: QuorateError) => void;
  /** The cached ranges of entries that were read from disk, newest last. */
  #windows: Window[] = [];
  #bytes = 0;
  /** The memory of a dropped window, for the next large read of a borrower. */
  #spare: Uint8Array | undefined;
  /** The reads in flight, by group and first index. */
  readonly #reading = new Map<string, Stretch>();
  /** Groups whose read was rejected because too many were in flight. */
  readonly #rejected = new Set<GroupLog>();
  /** The groups that the batch in flight relocates, and whether a read waits for that. */
  readonly #moving = new Map<GroupLog, boolean>();
  /**
   * Groups whose requested entries have been read. The caller that notifies them clears the set.
   */
  readonly fetched = new Set<GroupLog>();

  constructor(disk: DiskRequests, bytesMax: number, failed: (error: QuorateError) => void) {
    this.#disk = disk;
    this.#bytesMax = bytesMax;
    this.#failed = failed;
  }

  /**
   * Returns a cached window that contains entry `from`. Otherwise starts reading one.
   * @param borrows whether the caller is done with the entries by the end of this turn
   */
  find(group: GroupLog, from: number, borrows: boolean): readonly Entry[] | undefined {
    const at = this.#windows.findIndex(
      ({ group: owner, entries, cuts }) =>
        owner === group &&
        cuts === group.cuts &&
        entries[0]!.index <= from &&
        from < entries[0]!.index + entries.length,
    );
    if (at === -1) {
      this.#dropUsed(group, from, borrows);
      this.#read(group, from, borrows);
      return undefined;
    }
    const [window] = this.#windows.splice(at, 1);
    this.#windows.push(window!);
    window!.isLent &&= borrows;
    return window!.entries;
  }

  /** The group's entries have new places, which hold nothing until {@link ReadBack.endMoves}. */
  beginMove(group: GroupLog): void {
    this.#moving.set(group, false);
  }

  /** Call it when a batch has been written. */
  endMoves(): void {
    if (this.#moving.size === 0) return;
    for (const [group, isAwaited] of this.#moving) if (isAwaited) this.fetched.add(group);
    this.#moving.clear();
  }

  /** Drops the windows that a sequential reader at `from` has finished with. */
  #dropUsed(group: GroupLog, from: number, borrows: boolean): void {
    this.#windows = this.#windows.filter(({ group: owner, entries, bytes, isLent, memory }) => {
      const end = entries[0]!.index + entries.length;
      // The borrower can skip ahead. Another reader's position says nothing about its windows.
      const isPassed = isLent ? borrows && end <= from : end === from;
      const isUsed = owner === group && isPassed;
      if (isUsed) this.#bytes -= bytes;
      if (isUsed && isLent) this.#spare ??= memory;
      return !isUsed;
    });
  }

  #read(group: GroupLog, from: number, isLent: boolean): void {
    if (this.#moving.has(group)) return void this.#moving.set(group, true);
    const key = `${group.id}/${from}`;
    if (this.#reading.has(key)) return;
    if (this.#reading.size >= readsMax) {
      this.#rejected.add(group);
      return;
    }
    const stretch = stretchFrom(group, from);
    this.#reading.set(key, stretch);
    const { segment, position, lengthBytes } = stretch;
    const path = segmentPath(segment);
    const into = isLent ? this.#memoryFor(lengthBytes) : undefined;
    this.#disk.bytes({ type: 'read', path, position, lengthBytes, into }, (result) => {
      this.#reading.delete(key);
      this.#arrived(stretch, result, { isLent, memory: into });
      this.fetched.add(group);
      for (const refused of this.#rejected) this.fetched.add(refused);
      this.#rejected.clear();
    });
  }

  /** A small window gets none, because the cache counts only the size of its entries. */
  #memoryFor(lengthBytes: number): Uint8Array | undefined {
    if (lengthBytes > windowBytesMax || 2 * lengthBytes < windowBytesMax) return undefined;
    const memory = this.#spare ?? new Uint8Array(windowBytesMax);
    this.#spare = undefined;
    return memory;
  }

  #arrived(
    stretch: Stretch,
    result: Uint8Array | QuorateError,
    use: Pick<Window, 'isLent' | 'memory'>,
  ): void {
    const { group, from, cuts } = stretch;
    // The entries were overwritten or compacted meanwhile, and their segment may be deleted.
    if (cuts !== group.cuts || from <= group.base.index) return;
    if (result instanceof QuorateError) return this.#failed(result);
    const entries = decode(stretch, result);
    if (entries instanceof QuorateError) return this.#failed(entries);
    // All of them were relocated meanwhile, so the retry reads them from their new place.
    if (entries.length === 0) return;
    let bytes = 0;
    for (const entry of entries) bytes += cachedBytes(entry);
    this.#windows.push({ group, entries, bytes, cuts, ...use });
    this.#bytes += bytes;
    while (this.#bytes > this.#bytesMax && this.#windows.length > 1) {
      this.#bytes -= this.#windows.shift()!.bytes;
    }
  }
}

function stretchFrom(group: GroupLog, from: number): Stretch {
  const { places, segments } = group;
  const position = places.position(from);
  // Cached entries need not be read, and the newest of them may not be written yet.
  const limit = Math.min(group.cacheFirst(), segments.endOfRun(from));
  let to = from + 1;
  let end = position + places.lengthBytes(from);
  while (to < limit) {
    const next = places.position(to);
    const nextEnd = next + places.lengthBytes(to);
    // Stop at an entry whose location is unknown, earlier in the file, or too far ahead.
    if (next < end || next - end > gapBytesMax || nextEnd - position > windowBytesMax) break;
    end = nextEnd;
    to++;
  }
  const segment = segments.at(from);
  return { group, from, to, segment, position, lengthBytes: end - position, cuts: group.cuts };
}

function decode(stretch: Stretch, bytes: Uint8Array): readonly Entry[] | QuorateError {
  const { group, from, segment, position } = stretch;
  const { places } = group;
  const view = viewOf(bytes);
  const entries: Entry[] = [];
  for (let index = from; index < stretch.to && index <= group.lastIndex(); index++) {
    const at = places.position(index) - position;
    const end = at + places.lengthBytes(index);
    // The entry was relocated during the read. The entries before it are still valid.
    if (at < 0 || group.segments.at(index) !== segment) break;
    if (end > bytes.length || xxhash32(view, at, end) !== places.checksum(index)) {
      return corruptLogError(
        segmentPath(segment),
        position + at,
        `cannot read entry ${index} of group ${group.id}`,
      );
    }
    const type = places.isConfiguration(index) ? 'configuration' : 'normal';
    entries.push({ type, term: group.term(index), index, data: bytes.subarray(at, end) });
  }
  return entries;
}
