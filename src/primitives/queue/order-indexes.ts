/**
 * The indexes that order the waiting items of one tenant, or those of a queue that have no tenant. A tenant's
 * share one tree, which is a single record while it has few items. The stored layout must stay compatible.
 */
import { type ByteString, sortable, sortableLength } from '../byte-string.ts';
import type { Records } from '../records/records.ts';
import { firstUnder, type Index, SortedSet, Subset } from '../records/sorted-set.ts';
import { type LaneGroup, VersionLanes } from './version-lanes.ts';

/** Ends the entry of an item that awaits its backup, and so blocks its group. No id has it. */
export const heldMark = '/';

export interface Group extends LaneGroup {
  running: number;
  /**
   * Items that have started and wait for a retry. With a `groupConcurrency` of 1 they block the
   * group, which keeps it in order.
   */
  retrying: number;
  /**
   * The group's items that wait to run again after a crash. Together they reserve one of its slots.
   */
  suspects?: number;
  /** The group's entry in `rotation`, while it may start an item. */
  entry?: string | undefined;
  /** See `adoption.ts`. */
  latestSequence?: number;
  behind?: string | undefined;
}

export interface OrderIndexes {
  readonly tenant: ByteString | undefined;
  readonly groupPrefix: ByteString;
  /** The waiting items. Entries: group, `/`, priority, sequence, id. */
  readonly ready: Index;
  /** The groups that may start an item. Entries: priority of the first item, round-robin turn, group. */
  readonly rotation: Index;
  /**
   * Items waiting to run again after a crash. Entries: priority, sequence, id. Since release 0.5
   * they start with `rankMark` and the rank.
   */
  readonly suspects: Index;
  readonly lanes: VersionLanes;
}

export interface TenantIndexes extends OrderIndexes {
  readonly tenant: ByteString;
  /** All its items. Entries: state, and then as in that state's index of the queue. */
  readonly items: Index;
}

export function queueIndexes(records: Records, queue: ByteString): OrderIndexes {
  const index = (name: string): Index => new SortedSet(records, `#${name}/${queue}`);
  return {
    tenant: undefined,
    groupPrefix: `#group/${queue}/`,
    ready: index('ready'),
    rotation: index('rotation'),
    suspects: index('suspects'),
    lanes: new VersionLanes(index('lane-ready'), index('lane-rotation'), index('lane-suspects')),
  };
}

/** @param key the tenant's record. The others follow it, so that they share its page on disk. */
export function tenantIndexes(
  records: Records,
  key: ByteString,
  tenant: ByteString,
): TenantIndexes {
  const tree = new SortedSet(records, `${key}/`);
  const index = (mark: string): Index => new Subset(tree, mark);
  return {
    tenant,
    groupPrefix: `${key}/g`,
    ready: index('r'),
    rotation: index('g'),
    suspects: index('s'),
    lanes: new VersionLanes(index('R'), index('G'), index('S')),
    items: index('i'),
  };
}

/** How many of the group's slots are taken. */
export function slotsOf(group: Group, limit: number | undefined): number {
  return group.running + (group.suspects ? 1 : 0) + (limit === 1 ? group.retrying : 0);
}

/** The group's first waiting item, and that of each of its lanes, as their priority, sequence and id. */
export function firstPlaces({ ready, lanes }: OrderIndexes, name: ByteString, group: Group) {
  const first = firstUnder(ready, `${name}/`);
  const inLanes = group.lanes?.flatMap(({ version }) => lanes.first(name, sortable(version)) ?? []);
  return (first === undefined ? [] : [first]).concat(inLanes ?? []);
}

export const idOfPlace = (place: string): ByteString =>
  place.slice(2 * sortableLength).replace(heldMark, '');
