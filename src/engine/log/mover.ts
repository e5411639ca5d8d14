/**
 * Relocates entries from an old segment to the newest one. Otherwise a few entries of an idle group
 * could prevent that segment and all later ones from being deleted.
 */
import type { Entry } from '../../raft/entry.ts';
import type { GroupId } from '../ids.ts';
import { entryHeadBytesMax, recordBytesMax } from './batch-format.ts';
import type { GroupLog } from './group-log.ts';
import type { Segments } from './segments.ts';
import type { LogSettings } from './settings.ts';

/** Entries are not relocated while at most this many segments are in use. */
export const segmentsKept = 4;

/** The maximum size of the entries relocated by one batch. */
const movedBytesMax = 2 ** 20;

export interface Move {
  readonly group: GroupLog;
  readonly entries: readonly Entry[];
}

export interface Moves {
  readonly groups: readonly Move[];
  /** An upper bound on the size that the relocated entries take in a batch. */
  readonly bytes: number;
}

export const noMoves: Moves = { groups: [], bytes: 0 };

/** The first entries of a group, which are valid until its log is truncated or compacted. */
interface Gathered {
  readonly cuts: number;
  readonly baseIndex: number;
  readonly entries: Entry[];
}

export class Mover {
  readonly #segments: Segments;
  /**
   * Relocation is skipped if the groups that pin the oldest segment hold more than this in total.
   */
  readonly #bytesMax: number;
  /**
   * A summary of the segments at the last failed attempt, to avoid retrying until something
   * changes.
   */
  #seen = '';
  /** Kept between attempts, because scattered entries take one read each. */
  #gathered = new WeakMap<GroupLog, Gathered>();

  constructor(segments: Segments, settings: LogSettings) {
    this.#segments = segments;
    this.#bytesMax = Math.min(settings.batchBytesMax, settings.segmentBytes / 4, movedBytesMax);
  }

  /**
   * Whether there are entries to relocate, which justifies a batch of its own. Call it only while
   * more than {@link segmentsKept} segments are in use.
   */
  ready(groups: ReadonlyMap<GroupId, GroupLog>): boolean {
    return this.#plan(groups).groups.length > 0;
  }

  /**
   * The groups that pin the oldest segment, with their entries, or nothing if they are too large.
   * It has the same precondition as {@link ready}.
   */
  take(groups: ReadonlyMap<GroupId, GroupLog>): Moves {
    const moves = this.#plan(groups);
    for (const { group } of moves.groups) this.#gathered.delete(group);
    return moves;
  }

  #plan(groups: ReadonlyMap<GroupId, GroupLog>): Moves {
    const segments = this.#segments;
    const seen = this.#stateKey(groups);
    if (seen === this.#seen) return noMoves;
    const moves: Move[] = [];
    let bytes = 0;
    for (const group of segments.holdersOfOldest(groups)) {
      const move = movable(group, this.#bytesMax, this.#gatheredOf(group));
      bytes += recordBytesMax + (move?.bytes ?? Number.POSITIVE_INFINITY);
      if (bytes > this.#bytesMax) {
        // Retry when a new segment is started or the oldest one is deleted.
        this.#seen = seen;
        this.#gathered = new WeakMap();
        return noMoves;
      }
      // The entries are still being read from disk, so retry with the next batch.
      if (move?.entries === undefined) return noMoves;
      moves.push({ group, entries: move.entries });
    }
    return { groups: moves, bytes };
  }

  #gatheredOf(group: GroupLog): Entry[] {
    const { cuts, base } = group;
    const known = this.#gathered.get(group);
    if (known?.cuts === cuts && known.baseIndex === base.index) return known.entries;
    const entries: Entry[] = [];
    this.#gathered.set(group, { cuts, baseIndex: base.index, entries });
    return entries;
  }

  #stateKey(groups: ReadonlyMap<GroupId, GroupLog>): string {
    const { oldest, current, savesSpace } = this.#segments;
    const chain = `${oldest.sequence} ${current.sequence}`;
    if (!savesSpace) return chain;
    // Moving entries is tried again only when this key changes. On a full volume the segments might
    // never change, so the key includes the compaction points.
    const holders = [...this.#segments.holdersOfOldest(groups)];
    return `${chain} ${holders.map(({ written }) => written.base.index)}`;
  }
}

/**
 * All entries of a group, if they fit `bytesMax` and it has no queued writes. `entries` is
 * undefined while they are being read from disk.
 * @param all the entries gathered so far, to which it adds
 */
function movable(
  group: GroupLog,
  bytesMax: number,
  all: Entry[],
): { bytes: number; entries: readonly Entry[] | undefined } | undefined {
  if (group.queued > 0) return undefined;
  const { base, written, places } = group;
  if (base.index !== written.base.index) return undefined;
  let bytes = 0;
  for (let index = group.firstIndex(); index <= group.lastIndex(); index++) {
    bytes += entryHeadBytesMax + places.lengthBytes(index);
    if (bytes > bytesMax) return undefined;
  }
  while (all.length < group.lastIndex() - base.index) {
    const from = group.firstIndex() + all.length;
    const some = group.entries(from, group.lastIndex() + 1, bytesMax);
    if (some === undefined) return { bytes, entries: undefined };
    // A view would keep its whole read in memory, with the data of other groups.
    for (const { type, term, index, data } of some)
      all.push({ type, term, index, data: new Uint8Array(data) });
  }
  return { bytes, entries: all };
}
