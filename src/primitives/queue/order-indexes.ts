/**
 * The indexes that order the waiting items of one tenant, or those of a queue that have no tenant. A tenant's
 * share one tree, whose root is in the tenant's record, as is one of its groups. So a small tenant is one record.
 * The stored layout must stay compatible.
 */
import { type ByteString, sortable, sortableLength } from '../byte-string.ts';
import type { Records } from '../records/records.ts';
import { firstUnder, type Index, type Page, SortedSet, Subset } from '../records/sorted-set.ts';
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

interface Groups {
  get(name: ByteString): Group | undefined;
  /** Returns it for modification, if it exists. */
  edit(name: ByteString): Group | undefined;
  add(name: ByteString, group: Group): Group;
  delete(name: ByteString): void;
}

/** The part of a tenant's record that these indexes own. */
export interface IndexRoot extends Page {
  /** Its one group that has no record of its own, and how many have one. */
  inline?: [name: ByteString, group: Group] | undefined;
  apart?: number | undefined;
}

class GroupRecords implements Groups {
  readonly #records: Records;
  readonly #prefix: ByteString;
  /** The group used last. Reusing its key saves building and hashing a string per access. */
  #last: { readonly name: ByteString; readonly key: ByteString } | undefined;

  constructor(records: Records, prefix: ByteString) {
    this.#records = records;
    this.#prefix = prefix;
  }

  get(name: ByteString): Group | undefined {
    return this.#records.get(this.#keyOf(name));
  }

  edit(name: ByteString): Group | undefined {
    return this.#records.edit(this.#keyOf(name));
  }

  add(name: ByteString, group: Group): Group {
    return this.#records.set(this.#keyOf(name), group);
  }

  delete(name: ByteString): void {
    this.#records.delete(this.#keyOf(name));
  }

  #keyOf(name: ByteString): ByteString {
    if (this.#last?.name !== name) this.#last = { name, key: this.#prefix + name };
    return this.#last.key;
  }
}

/** The tenant's record must exist. */
class TenantGroups implements Groups {
  readonly #records: Records;
  readonly #key: ByteString;
  readonly #apart: GroupRecords;

  constructor(records: Records, key: ByteString) {
    this.#records = records;
    this.#key = key;
    this.#apart = new GroupRecords(records, `${key}/`);
  }

  get(name: ByteString): Group | undefined {
    const { inline, apart } = this.#records.get<IndexRoot>(this.#key)!;
    if (inline?.[0] === name) return inline[1];
    return apart ? this.#apart.get(name) : undefined;
  }

  edit(name: ByteString): Group | undefined {
    const { inline, apart } = this.#records.edit<IndexRoot>(this.#key);
    if (inline?.[0] === name) return inline[1];
    return apart && this.#apart.get(name) ? this.#apart.edit(name) : undefined;
  }

  add(name: ByteString, group: Group): Group {
    const root = this.#records.edit<IndexRoot>(this.#key);
    if (root.inline === undefined) {
      root.inline = [name, group];
      return this.edit(name)!;
    }
    root.apart = (root.apart ?? 0) + 1;
    return this.#apart.add(name, group);
  }

  delete(name: ByteString): void {
    const root = this.#records.edit<IndexRoot>(this.#key);
    if (root.inline?.[0] === name) root.inline = undefined;
    else {
      root.apart = root.apart! - 1 || undefined;
      this.#apart.delete(name);
    }
  }
}

export interface OrderIndexes {
  readonly tenant: ByteString | undefined;
  readonly groups: Groups;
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

export function queueIndexes(records: Records, queue: ByteString): OrderIndexes {
  const index = (name: string): Index => new SortedSet(records, `#${name}/${queue}`);
  return {
    tenant: undefined,
    groups: new GroupRecords(records, `#group/${queue}/`),
    ready: index('ready'),
    rotation: index('rotation'),
    suspects: index('suspects'),
    lanes: new VersionLanes(index('lane-ready'), index('lane-rotation'), index('lane-suspects')),
  };
}

export class TenantIndexes implements OrderIndexes {
  readonly tenant: ByteString;
  readonly groups: Groups;
  readonly ready: Index;
  readonly rotation: Index;
  /** Its unfinished and failed items. Entries: state, and then as in that state's index of the queue. */
  readonly items: Index;
  readonly #tree: SortedSet;

  /** @param key that of the tenant's record */
  constructor(records: Records, key: ByteString, tenant: ByteString) {
    this.#tree = new SortedSet(records, key, true);
    this.tenant = tenant;
    this.groups = new TenantGroups(records, key);
    this.ready = this.#index('r');
    this.rotation = this.#index('g');
    this.items = this.#index('i');
  }

  // Most commands need neither of these, and each may be about another tenant.
  get suspects(): Index {
    return this.#index('s');
  }

  get lanes(): VersionLanes {
    return new VersionLanes(this.#index('R'), this.#index('G'), this.#index('S'));
  }

  #index(mark: string): Index {
    return new Subset(this.#tree, mark);
  }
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
