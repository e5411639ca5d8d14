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

  constructor(segments: Segments, settings: LogSettings) {
    this.#segments = segments;
    this.#bytesMax = Math.min(settings.batchBytesMax, settings.segmentBytes / 4, movedBytesMax);
  }

  /**
   * Whether there are entries to relocate, which justifies a batch of its own. Call it only while
   * more than {@link segmentsKept} segments are in use.
   */
  ready(groups: ReadonlyMap<GroupId, GroupLog>): boolean {
    return this.take(groups).groups.length > 0;
  }

  /**
   * The groups that pin the oldest segment, with their entries, or nothing if they are too large.
   * It has the same precondition as {@link ready}.
   */
  take(groups: ReadonlyMap<GroupId, GroupLog>): Moves {
    const segments = this.#segments;
    const seen = this.#stateKey(groups);
    if (seen === this.#seen) return noMoves;
    const moves: Move[] = [];
    let bytes = 0;
    for (const group of segments.holdersOfOldest(groups)) {
      const move = movable(group, this.#bytesMax);
      bytes += recordBytesMax + (move?.bytes ?? Number.POSITIVE_INFINITY);
      if (bytes > this.#bytesMax) {
        // Retry when a new segment is started or the oldest one is deleted.
        this.#seen = seen;
        return noMoves;
      }
      // The entries are still being read from disk, so retry with the next batch.
      if (move?.entries === undefined) return noMoves;
      moves.push({ group, entries: move.entries });
    }
    return { groups: moves, bytes };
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
 */
function movable(
  group: GroupLog,
  bytesMax: number,
): { bytes: number; entries: readonly Entry[] | undefined } | undefined {
  if (group.queued > 0) return undefined;
  const { base, written, places } = group;
  if (base.index !== written.base.index) return undefined;
  let bytes = 0;
  for (let index = group.firstIndex(); index <= group.lastIndex(); index++) {
    bytes += entryHeadBytesMax + places.lengthBytes(index);
    if (bytes > bytesMax) return undefined;
  }
  const all: Entry[] = [];
  while (all.length < group.lastIndex() - base.index) {
    const from = group.firstIndex() + all.length;
    const some = group.entries(from, group.lastIndex() + 1, bytesMax);
    if (some === undefined) return { bytes, entries: undefined };
    all.push(...some);
  }
  return { bytes, entries: all };
}
