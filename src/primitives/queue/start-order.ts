/**
 * Which waiting item starts next: the lowest priority number first, round-robin among groups of
 * equal priority, and push order within a group. Items without a group form one more group. It has
 * no concurrency limit, and an item in it goes to the back when its delay, backoff or sleep ends.
 *
 * Only groups that may start an item are in the rotation, so a claim never skips over blocked ones.
 * Suspects (items that were running during a crash) wait in a separate index: see
 * `suspect-claims.ts`.
 */
import { type ByteString, sortable, sortableLength } from '../byte-string.ts';
import type { Records } from '../records/records.ts';
import { SortedSet } from '../records/sorted-set.ts';
import type { NativeView } from '../view.ts';
import { entryOf, idOfEntry, type QueueState, type RecordItem } from './queue-state.ts';
import { turnsKey } from './suspect-turns.ts';
import { firstUnder, type LaneGroup, VersionLanes } from './version-lanes.ts';

interface Group extends LaneGroup {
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

  /** The group's entry in the round-robin index (`#rotation`), while it may start an item. */
  entry?: string | undefined;
}

export const priorityMax = 2 ** 31 - 1;

/**
 * Index pages are kept small for grouped items: their changes are scattered, and each rewrites a
 * page.
 */
const groupedLeafKeysMax = 16;

const noPriority = sortable(priorityMax);
/** No sortable number starts with it. */
const rankMark = '~';
/** Ends the entry of an item that awaits its backup, and so blocks its group. No id has it. */
const heldMark = '/';
const skippedSuspectsMax = 64;

/**
 * Whether the item has no group or priority and has waited since its push. Such items start in the
 * order in which they are listed, so one index serves both purposes.
 */
export function isFresh(item: RecordItem): boolean {
  const { state, group, priority, sinceMs, pushedMs } = item;
  return (
    state === 'waiting' &&
    sinceMs === pushedMs &&
    group === undefined &&
    !priority &&
    !item.isSuspect &&
    !item.isSetAside &&
    !item.awaitsBackup
  );
}

export class StartOrder {
  /**
   * The items for which {@link isFresh} holds. Entries are as in a state's index: see `entryOf`.
   */
  readonly fresh: SortedSet;
  readonly #records: Records;
  readonly #groupPrefix: ByteString;
  /** The other waiting items. Entries: group, `/`, priority, sequence, id. */
  readonly #ready: SortedSet;
  /**
   * The groups that may start an item. Entries: priority of the first item, round-robin turn,
   * group.
   */
  readonly #rotation: SortedSet;
  /** The groups that have items waiting to run again, after a failure or a crash, or for newer code. */
  readonly #retrying: SortedSet;
  /**
   * Items waiting to run again after a crash. Entries: priority, sequence, id. Since release 0.5
   * they start with `rankMark` and the rank.
   */
  readonly #suspects: SortedSet;
  readonly #turnsKey: ByteString;
  readonly #lanes: VersionLanes;
  readonly #view: NativeView;
  /** The group used last. Reusing its key saves building and hashing a string per access. */
  #last: { readonly name: ByteString; readonly key: ByteString } | undefined;

  constructor(view: NativeView, queue: ByteString) {
    const { records } = view;
    this.#view = view;
    this.#records = records;
    this.#groupPrefix = `#group/${queue}/`;
    this.fresh = new SortedSet(records, `#fresh/${queue}`);
    this.#ready = new SortedSet(records, `#ready/${queue}`);
    this.#rotation = new SortedSet(records, `#rotation/${queue}`);
    this.#retrying = new SortedSet(records, `#retrying/${queue}`);
    this.#suspects = new SortedSet(records, `#suspects/${queue}`);
    this.#turnsKey = turnsKey(queue);
    this.#lanes = new VersionLanes(records, queue);
  }

  /** @param skipsFullGroups prefers one of the next few suspects if the first one's group is full */
  firstSuspect(
    queue: Readonly<QueueState>,
    load: (id: ByteString) => RecordItem | undefined,
    skipsFullGroups: boolean,
    version: number,
  ): RecordItem | undefined {
    const [entry] = this.#isAllFresh(queue) ? [] : this.#firstSuspects(queue, version, 1);
    if (entry === undefined) return undefined;
    const itemOf = (each: string) =>
      load(each.slice(each.startsWith(rankMark) ? 1 + 3 * sortableLength : 2 * sortableLength));
    const first = itemOf(entry);
    if (!skipsFullGroups || this.admitsSuspect(queue, first?.group)) return first;
    for (const each of this.#firstSuspects(queue, version, 1 + skippedSuspectsMax).slice(1)) {
      const item = itemOf(each);
      if (this.admitsSuspect(queue, item?.group)) return item;
      if (this.#view.isOverBudget) break;
    }
    return first;
  }

  #firstSuspects(queue: Readonly<QueueState>, version: number, limit: number): string[] {
    const entries = this.#suspects.slice('', limit);
    if (queue.lanes === undefined) return entries;
    return entries
      .concat(this.#lanes.firstSuspects(queue, version, limit))
      .sort()
      .slice(0, limit);
  }

  /**
   * Whether the group's concurrency limit lets one of its suspects (items retried after a crash)
   * start.
   */
  admitsSuspect({ settings }: Readonly<QueueState>, name: ByteString | undefined): boolean {
    if (name === undefined || settings.groupConcurrency === undefined) return true;
    return this.#records.get<Group>(this.#groupPrefix + name)!.running < settings.groupConcurrency;
  }

  /** @param version the highest lane to consider */
  nextId(queue: Readonly<QueueState>, version: number): ByteString | undefined {
    if (this.#isAllFresh(queue))
      return queue.counts.waiting === 0 ? undefined : idOfEntry(this.fresh.first()!);
    let next = this.#head();
    if (queue.lanes !== undefined)
      for (const head of this.#lanes.heads(queue, version))
        if (next === undefined || head < next) next = head;
    return next?.slice(3 * sortableLength);
  }

  /** The next item outside the lanes, as its priority, turn, sequence and id. */
  #head(): string | undefined {
    const turn = this.#rotation.first();
    if (turn === undefined) return undefined;
    const name = turn.slice(2 * sortableLength);
    const ready = this.#firstReady(name);
    const fresh = name === '' ? this.fresh.first() : undefined;
    const isFreshFirst =
      fresh !== undefined &&
      (ready === undefined || noPriority + fresh.slice(sortableLength) < ready);
    return (
      turn.slice(0, 2 * sortableLength) + (isFreshFirst ? fresh : ready!).slice(sortableLength)
    );
  }

  /** Records that an item enters (1) or leaves (-1) its state. Follow it with `refresh`. */
  count(queue: QueueState, item: RecordItem, change: 1 | -1): void {
    const { state, group: name = '', priority = 0 } = item;
    if (item.isSetAside)
      queue.lanes!.find(({ version }) => version === item.version)!.count += change;
    if (isFresh(item)) {
      if (change === 1) this.fresh.add(entryOf(item));
      else this.fresh.delete(entryOf(item));
    } else if (item.isSuspect) {
      const rank = item.suspicion === undefined ? '' : rankMark + sortable(item.suspicion.rank);
      const entry = rank + sortable(priority + priorityMax) + sortable(item.sequence) + item.id;
      const [index, lane] = item.isSetAside
        ? [this.#lanes.suspects, sortable(item.version!)]
        : [this.#suspects, ''];
      if (change === 1) index.add(lane + entry);
      else index.delete(lane + entry);
      if (this.#suspects.isEmpty && (queue.lanes === undefined || this.#lanes.suspects.isEmpty))
        this.#records.delete(this.#turnsKey);
      const group = this.#edit(queue, name);
      group.suspects = (group.suspects ?? 0) + change;
      this.#noteRetrying(name, group);
    } else if (item.isSetAside) {
      const place = sortable(priority + priorityMax) + sortable(item.sequence) + item.id;
      this.#lanes.count(name, this.#edit(queue, name), item.version!, place, change);
    } else if (state === 'waiting') {
      if (item.awaitsBackup && item.group === undefined) return;
      const entry = `${name}/${sortable(priority + priorityMax)}${sortable(item.sequence)}${item.id}${item.awaitsBackup ? heldMark : ''}`;
      const isScattered = name !== '' && this.#view.has('small-group-pages');
      if (change === 1) this.#ready.add(entry, isScattered ? groupedLeafKeysMax : undefined);
      else this.#ready.delete(entry);
    } else if (state === 'running') {
      const group = this.#edit(queue, name);
      group.running += change;
      // Starting an item sends its group to the back of the rotation, unless it is the only group.
      if (change === 1 && queue.groups > 1) group.turn = ++queue.sequence;
    } else if (state === 'delayed' && item.startedMs !== undefined) {
      const group = this.#edit(queue, name);
      group.retrying += change;
      this.#noteRetrying(name, group);
    }
  }

  #noteRetrying(name: ByteString, { retrying, suspects = 0, lanes }: Group): void {
    if (retrying + suspects > 0 || lanes !== undefined) this.#retrying.add(name);
    else this.#retrying.delete(name);
  }

  /** Applies a changed `groupConcurrency` to the groups that wait for a retry. */
  refreshRetrying(queue: QueueState): void {
    const { delayed, waiting } = queue.counts;
    for (const name of this.#retrying.slice('', delayed + waiting)) this.refresh(queue, name);
  }

  /** Adds the group to the round-robin index if it may start an item, and otherwise removes it. */
  refresh(queue: QueueState, name: ByteString = ''): void {
    const group = this.#edit(queue, name);
    const priority = this.#firstPriority(queue, name);
    const limit = name === '' ? undefined : queue.settings.groupConcurrency;
    const reserved = group.suspects ? 1 : 0;
    const used = group.running + reserved + (limit === 1 ? group.retrying : 0);
    const isHeld = queue.awaitingBackup !== undefined && this.#firstReady(name)?.endsWith(heldMark);
    const hasRoom = !isHeld && (limit === undefined || used < limit);
    if (group.lanes !== undefined) {
      this.#lanes.refresh(name, group, hasRoom);
      this.#noteRetrying(name, group);
    }
    const isBehindLane = limit === 1 && group.lanes !== undefined;
    const entry =
      priority !== undefined && hasRoom && !isBehindLane
        ? priority + sortable(group.turn) + name
        : undefined;
    if (entry !== group.entry) {
      if (entry !== undefined) this.#rotation.add(entry);
      if (group.entry !== undefined) this.#rotation.delete(group.entry);
      group.entry = entry;
    }
    if (
      priority === undefined &&
      group.running + group.retrying + reserved === 0 &&
      group.lanes === undefined
    ) {
      this.#records.delete(this.#groupPrefix + name);
      queue.groups--;
    }
  }

  /**
   * Whether the count of waiting items shows that `fresh` holds them all. The other indexes are then
   * empty, and looking one up would read the disk if there are more queues than the cache holds.
   */
  #isAllFresh({ counts: { waiting } }: Readonly<QueueState>): boolean {
    // Release 0.3 could leave stale index entries, and its log must replay to the same state.
    return (waiting === 0 || this.fresh.isPageOf(waiting)) && this.#view.has('checked-item-ids');
  }

  /** The priority of the group's next item, if it has one. */
  #firstPriority(queue: Readonly<QueueState>, name: ByteString): string | undefined {
    if (this.#isAllFresh(queue))
      return name === '' && queue.counts.waiting > 0 ? noPriority : undefined;
    const priority = this.#firstReady(name)?.slice(0, sortableLength);
    if (name !== '' || this.fresh.isEmpty) return priority;
    return priority !== undefined && priority < noPriority ? priority : noPriority;
  }

  /** The group's first entry in `#ready`, with the group prefix removed. */
  #firstReady(name: ByteString): string | undefined {
    return firstUnder(this.#ready, `${name}/`);
  }

  #edit(queue: QueueState, name: ByteString): Group {
    if (this.#last?.name !== name) this.#last = { name, key: this.#groupPrefix + name };
    const { key } = this.#last;
    const known = this.#records.edit<Group | undefined>(key);
    if (known !== undefined) return known;
    queue.groups++;
    const group = { running: 0, retrying: 0, turn: ++queue.sequence, entry: undefined };
    return this.#records.set<Group>(key, group);
  }
}
