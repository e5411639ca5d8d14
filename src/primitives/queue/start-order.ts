/**
 * Which waiting item starts next: the lowest priority number first, groups in turn among equals, and
 * push order within a group. Items without a group form one more group, which has no limit.
 *
 * Only groups that may start an item are in the rotation, so a claim never skips over blocked ones.
 */
import { type ByteString, sortable, sortableLength } from '../byte-string.ts';
import type { Records } from '../records/records.ts';
import { SortedSet } from '../records/sorted-set.ts';
import { entryOf, type QueueState, type RecordItem } from './queue-state.ts';

interface Group {
  running: number;
  /** Items that have started and wait for a retry. They keep an ordered group's only slot. */
  retrying: number;
  turn: number;
  /** Its entry in the rotation. */
  entry?: string | undefined;
}

export const priorityMax = 2 ** 31 - 1;

const noPriority = sortable(priorityMax);

/**
 * Whether the item has no group or priority and has waited since its push. Such items start in the
 * order in which they are listed, so one index serves both purposes.
 */
export function isFresh({ state, group, priority, sinceMs, pushedMs }: RecordItem): boolean {
  return state === 'waiting' && sinceMs === pushedMs && group === undefined && !priority;
}

export class StartOrder {
  /** The fresh items, with the entries of a state's index. */
  readonly fresh: SortedSet;
  readonly #records: Records;
  readonly #groupPrefix: ByteString;
  /** The other waiting items. Entries: group, `/`, priority, sequence, id. */
  readonly #ready: SortedSet;
  /** Entries: priority of the group's first item, turn, group. */
  readonly #rotation: SortedSet;
  /** The groups that have retrying items. */
  readonly #retrying: SortedSet;

  constructor(records: Records, queue: ByteString) {
    this.#records = records;
    this.#groupPrefix = `#group/${queue}/`;
    this.fresh = new SortedSet(records, `#fresh/${queue}`);
    this.#ready = new SortedSet(records, `#ready/${queue}`);
    this.#rotation = new SortedSet(records, `#rotation/${queue}`);
    this.#retrying = new SortedSet(records, `#retrying/${queue}`);
  }

  nextId(): ByteString | undefined {
    const name = this.#rotation.first()?.slice(2 * sortableLength);
    if (name === undefined) return undefined;
    const ready = this.#firstReady(name);
    const fresh = name === '' ? this.fresh.first() : undefined;
    const isFreshFirst =
      fresh !== undefined &&
      (ready === undefined || noPriority + fresh.slice(sortableLength) < ready);
    return (isFreshFirst ? fresh : ready!).slice(2 * sortableLength);
  }

  /** Records that an item enters (1) or leaves (-1) its state. Follow it with `refresh`. */
  count(queue: QueueState, item: RecordItem, change: 1 | -1): void {
    const { state, group: name = '', priority = 0 } = item;
    if (isFresh(item)) {
      if (change === 1) this.fresh.add(entryOf(item));
      else this.fresh.delete(entryOf(item));
    } else if (state === 'waiting') {
      const entry = `${name}/${sortable(priority + priorityMax)}${sortable(item.sequence)}${item.id}`;
      if (change === 1) this.#ready.add(entry);
      else this.#ready.delete(entry);
    } else if (state === 'running') {
      const group = this.#edit(queue, name);
      group.running += change;
      // A group that is alone keeps its place in the rotation.
      if (change === 1 && queue.groups > 1) group.turn = ++queue.sequence;
    } else if (state === 'delayed' && item.startedMs !== undefined) {
      const group = this.#edit(queue, name);
      group.retrying += change;
      if (group.retrying > 0) this.#retrying.add(name);
      else this.#retrying.delete(name);
    }
  }

  /** Applies a changed `groupConcurrency` to the groups that wait for a retry. */
  refreshRetrying(queue: QueueState): void {
    for (const name of this.#retrying.slice('', queue.counts.delayed)) this.refresh(queue, name);
  }

  /** Puts the group into the rotation or takes it out. */
  refresh(queue: QueueState, name: ByteString = ''): void {
    const group = this.#edit(queue, name);
    const priority = this.#firstPriority(name);
    const limit = name === '' ? undefined : queue.settings.groupConcurrency;
    const used = group.running + (limit === 1 ? group.retrying : 0);
    const entry =
      priority !== undefined && (limit === undefined || used < limit)
        ? priority + sortable(group.turn) + name
        : undefined;
    if (entry !== group.entry) {
      if (entry !== undefined) this.#rotation.add(entry);
      if (group.entry !== undefined) this.#rotation.delete(group.entry);
      group.entry = entry;
    }
    if (priority === undefined && group.running + group.retrying === 0) {
      this.#records.delete(this.#groupPrefix + name);
      queue.groups--;
    }
  }

  /** The priority of the group's next item, if it has one. */
  #firstPriority(name: ByteString): string | undefined {
    const priority = this.#firstReady(name)?.slice(0, sortableLength);
    if (name !== '' || this.fresh.isEmpty) return priority;
    return priority !== undefined && priority < noPriority ? priority : noPriority;
  }

  /** The group's first ready entry, without the group. */
  #firstReady(name: ByteString): string | undefined {
    const prefix = `${name}/`;
    const entry = this.#ready.first(prefix);
    return entry?.startsWith(prefix) ? entry.slice(prefix.length) : undefined;
  }

  #edit(queue: QueueState, name: ByteString): Group {
    const key = this.#groupPrefix + name;
    const known = this.#records.edit<Group | undefined>(key);
    if (known !== undefined) return known;
    queue.groups++;
    const group = { running: 0, retrying: 0, turn: ++queue.sequence, entry: undefined };
    return this.#records.set<Group>(key, group);
  }
}
