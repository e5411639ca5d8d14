/**
 * The start order of the items that were set aside for newer code. Each version has a rotation of its own,
 * with the priorities and turns of `start-order.ts`, so an item keeps its place for the workers that can
 * run it. The stored layout must stay compatible.
 */
import { type ByteString, sortable, sortableLength } from '../byte-string.ts';
import { firstUnder, type Index } from '../records/sorted-set.ts';
import type { QueueState } from './queue-state.ts';

export interface LaneGroup {
  turn: number;
  /** The versions in which the group has items, each with its entry in that rotation. */
  lanes?: { readonly version: number; entry?: string | undefined }[] | undefined;
}

export const lanesChannel = (queue: ByteString): string => `lanes/${queue}`;

export class VersionLanes {
  /** Entries: group, `/`, version, priority, sequence, id. */
  readonly #ready: Index;
  /** Entries: version, priority of the first item, turn, group. */
  readonly rotation: Index;
  /** Entries: version, and then as for other suspects. */
  readonly suspects: Index;

  constructor(ready: Index, rotation: Index, suspects: Index) {
    this.#ready = ready;
    this.rotation = rotation;
    this.suspects = suspects;
  }

  /** The group's first item in a lane, as its priority, sequence and id. */
  first(name: ByteString, lane: string): string | undefined {
    return firstUnder(this.#ready, `${name}/${lane}`);
  }

  /** @param place the item's priority, sequence and id */
  count(name: ByteString, group: LaneGroup, version: number, place: string, change: 1 | -1): void {
    const entry = `${name}/${sortable(version)}${place}`;
    if (change === -1) return this.#ready.delete(entry);
    this.#ready.add(entry);
    group.lanes ??= [];
    if (!group.lanes.some((lane) => lane.version === version)) group.lanes.push({ version });
  }

  refresh(name: ByteString, group: LaneGroup, hasRoom: boolean): void {
    const left = group.lanes!.filter((lane) => {
      const version = sortable(lane.version);
      const priority = this.first(name, version)?.slice(0, sortableLength);
      const entry =
        priority && hasRoom ? version + priority + sortable(group.turn) + name : undefined;
      if (entry !== lane.entry) {
        if (entry !== undefined) this.rotation.add(entry);
        if (lane.entry !== undefined) this.rotation.delete(lane.entry);
        lane.entry = entry;
      }
      return priority !== undefined;
    });
    group.lanes = left.length > 0 ? left : undefined;
  }

  /** The next item of each lane up to this version, as its priority, turn, sequence and id. */
  heads(queue: Readonly<QueueState>, version: number): string[] {
    return lanesUpTo(queue, version).flatMap((lane) => {
      const turn = firstUnder(this.rotation, lane);
      if (turn === undefined) return [];
      const place = this.first(turn.slice(2 * sortableLength), lane)!;
      return turn.slice(0, 2 * sortableLength) + place.slice(sortableLength);
    });
  }

  /** The first suspects of each lane up to this version. */
  firstSuspects(queue: Readonly<QueueState>, version: number, limit: number): string[] {
    return lanesUpTo(queue, version).flatMap((lane) =>
      this.suspects
        .slice(lane, limit)
        .flatMap((entry) => (entry.startsWith(lane) ? entry.slice(lane.length) : [])),
    );
  }
}

/** The lanes that have items, each as the start of its entries. */
export function lanesUpTo({ lanes = [] }: Readonly<QueueState>, max: number): string[] {
  return lanes.flatMap(({ version, count }) =>
    count > 0 && version <= max ? sortable(version) : [],
  );
}
