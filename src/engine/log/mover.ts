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

/** With no more segments than this in use, nobody holds anything up. */
export const segmentsKept = 4;

/** What one batch moves at most. */
const movedBytesMax = 2 ** 20;

export interface Move {
  readonly group: GroupLog;
  readonly entries: readonly Entry[];
}

export interface Moves {
  readonly groups: readonly Move[];
  /** What they take in a batch at most. */
  readonly bytes: number;
}

export const noMoves: Moves = { groups: [], bytes: 0 };

export class Mover {
  readonly #segments: Segments;
  /** What the groups that hold the oldest segment may have in all, to be worth it. */
  readonly #bytesMax: number;
  /** How the chain stood when it was last looked at, so that it is not looked at in vain. */
  #seen = '';

  constructor(segments: Segments, settings: LogSettings) {
    this.#segments = segments;
    this.#bytesMax = Math.min(settings.batchBytesMax, settings.segmentBytes / 4, movedBytesMax);
  }

  /** Only while there are more than {@link segmentsKept}: whether something is to be moved that is worth a batch of its own. */
  ready(groups: ReadonlyMap<GroupId, GroupLog>): boolean {
    return this.take(groups).groups.length > 0;
  }

  /** Likewise: the groups that hold the oldest segment, with their entries; nothing if that is too much. */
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
        // Asked again when another segment is begun, or when this one has gone.
        this.#seen = seen;
        return noMoves;
      }
      // Being read back: asked again with the next batch.
      if (move?.entries === undefined) return noMoves;
      moves.push({ group, entries: move.entries });
    }
    return { groups: moves, bytes };
  }

  #stateKey(groups: ReadonlyMap<GroupId, GroupLog>): string {
    const { oldest, current, savesSpace } = this.#segments;
    const chain = `${oldest.sequence} ${current.sequence}`;
    if (!savesSpace) return chain;
    // On a full volume no further segment may ever begin, so each compaction is a reason to retry.
    const holders = [...this.#segments.holdersOfOldest(groups)];
    return `${chain} ${holders.map(({ written }) => written.base.index)}`;
  }
}

/** All entries of a group, if they are few and nothing waits; without them while they are read. */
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
