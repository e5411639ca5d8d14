/**
 * Which waiting item starts next: the lowest priority number first, round-robin among the tenants
 * (`tenant-order.ts`) and then the groups of equal priority, and push order within a group.
 * Items without a group form one more group. It has
 * no concurrency limit, and an item in it goes to the back when its delay, backoff or sleep ends.
 *
 * Only groups that may start an item are in the rotation, so a claim never skips over blocked ones.
 * Suspects (items that were running during a crash) wait in a separate index: see
 * `suspect-claims.ts`.
 */
import { type ByteString, sortable, sortableLength } from '../byte-string.ts';
import type { Records } from '../records/records.ts';
import { firstUnder, SortedSet } from '../records/sorted-set.ts';
import type { NativeView } from '../view.ts';
import { Adoption } from './adoption.ts';
import { type Group, heldMark, type OrderIndexes, queueIndexes, slotsOf } from './order-indexes.ts';
import { entryOf, idOfEntry, type QueueState, type RecordItem } from './queue-state.ts';
import { turnsKey } from './suspect-turns.ts';
import { TenantOrder } from './tenant-order.ts';

/** Names a group. Without `group`, it is that of the ungrouped items. */
export type GroupRef = Pick<RecordItem, 'group' | 'tenant'>;

export const priorityMax = 2 ** 31 - 1;

/**
 * Index pages are kept small for grouped items: their changes are scattered, and each rewrites a
 * page.
 */
const groupedLeafKeysMax = 16;

const noPriority = sortable(priorityMax);
/** No sortable number starts with it. */
const rankMark = '~';
const skippedSuspectsMax = 64;

/**
 * Whether the item has no tenant, group or priority and has waited since its push. Such items start in the
 * order in which they are listed, so one index serves both purposes.
 */
export function isFresh(item: RecordItem): boolean {
  const { state, group, priority, sinceMs, pushedMs } = item;
  return (
    state === 'waiting' &&
    sinceMs === pushedMs &&
    group === undefined &&
    item.tenant === undefined &&
    !priority &&
    !item.isSuspect &&
    !item.isSetAside &&
    !item.heldFor
  );
}

export class StartOrder {
  /**
   * The items for which {@link isFresh} holds. Entries are as in a state's index: see `entryOf`.
   */
  readonly fresh: SortedSet;
  readonly tenants: TenantOrder;
  /** The other waiting items without a tenant. */
  readonly tenantless: OrderIndexes;
  readonly adoption: Adoption;
  readonly #records: Records;
  /**
   * The groups that have items waiting to run again, after a failure or a crash, or for newer code.
   * Entries: group and, if it has one, `/` and its tenant.
   */
  readonly #retrying: SortedSet;
  readonly #turnsKey: ByteString;
  readonly #view: NativeView;

  constructor(view: NativeView, queue: ByteString) {
    const { records } = view;
    this.#view = view;
    this.#records = records;
    this.fresh = new SortedSet(records, `#fresh/${queue}`);
    this.tenants = new TenantOrder(view, queue);
    this.tenantless = queueIndexes(records, queue);
    this.adoption = new Adoption(view, queue, this.tenantless);
    this.#retrying = new SortedSet(records, `#retrying/${queue}`);
    this.#turnsKey = turnsKey(queue);
  }

  indexesOf(tenant: ByteString | undefined): OrderIndexes {
    return tenant === undefined ? this.tenantless : this.tenants.indexes(tenant);
  }

  group({ group = '', tenant }: GroupRef): Group | undefined {
    return this.indexesOf(tenant).groups.get(group);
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
    if (!skipsFullGroups || this.admitsSuspect(queue, first)) return first;
    for (const each of this.#firstSuspects(queue, version, 1 + skippedSuspectsMax).slice(1)) {
      const item = itemOf(each);
      if (this.admitsSuspect(queue, item)) return item;
      if (this.#view.isOverBudget) break;
    }
    return first;
  }

  #firstSuspects(queue: Readonly<QueueState>, version: number, limit: number): string[] {
    const { suspects, lanes } = this.tenantless;
    const entries = suspects.slice('', limit);
    if (queue.lanes === undefined && !queue.tenancy?.suspects) return entries;
    return entries
      .concat(lanes.firstSuspects(queue, version, limit))
      .concat(queue.tenancy?.suspects ? this.tenants.firstSuspects(queue, version, limit) : [])
      .sort()
      .slice(0, limit);
  }

  /**
   * Whether the group's concurrency limit lets one of its suspects (items retried after a crash)
   * start.
   */
  admitsSuspect({ settings }: Readonly<QueueState>, item: GroupRef | undefined): boolean {
    if (item?.group === undefined || settings.groupConcurrency === undefined) return true;
    return this.group(item)!.running < settings.groupConcurrency;
  }

  /**
   * Whether an item that the indexes offer must wait after all: its tenant's default limit was lowered, or an
   * older item without a tenant has become due. Its group then needs a refresh.
   */
  isStale(queue: Readonly<QueueState>, item: RecordItem): boolean {
    const { tenant, group = '', isSuspect, sequence } = item;
    if (tenant === undefined) return false;
    if (!this.tenants.admits(queue, tenant, isSuspect)) return true;
    return !isSuspect && this.adoption.holds(queue, group, sequence);
  }

  /** @param version the highest lane to consider */
  nextId(queue: Readonly<QueueState>, version: number): ByteString | undefined {
    if (this.#isAllFresh(queue))
      return queue.counts.waiting === 0 ? undefined : idOfEntry(this.fresh.first()!);
    let next = this.head(queue, undefined, version);
    if (queue.tenancy !== undefined) {
      const [turn] = this.tenants.next(queue, version, 1);
      const ownTurn = next && next.slice(0, sortableLength) + sortable(queue.tenancy.turn);
      if (turn !== undefined && (ownTurn === undefined || turn < ownTurn))
        next = this.head(queue, turn.slice(2 * sortableLength), version);
    }
    return next?.slice(3 * sortableLength);
  }

  /** The next item of a tenant, or without one, as its priority, turn, sequence and id. */
  head(queue: Readonly<QueueState>, tenant: ByteString | undefined, version: number) {
    const indexes = this.indexesOf(tenant);
    let next = this.#head(indexes);
    if (queue.lanes !== undefined)
      for (const head of indexes.lanes.heads(queue, version))
        if (next === undefined || head < next) next = head;
    return next;
  }

  /** Leaves out the lanes. */
  #head(indexes: OrderIndexes): string | undefined {
    const turn = indexes.rotation.first();
    if (turn === undefined) return undefined;
    const name = turn.slice(2 * sortableLength);
    const ready = firstUnder(indexes.ready, `${name}/`);
    const fresh = name === '' && indexes.tenant === undefined ? this.fresh.first() : undefined;
    const isFreshFirst =
      fresh !== undefined &&
      (ready === undefined || noPriority + fresh.slice(sortableLength) < ready);
    return (
      turn.slice(0, 2 * sortableLength) + (isFreshFirst ? fresh : ready!).slice(sortableLength)
    );
  }

  /** Records that an item enters (1) or leaves (-1) its state. Follow it with `refresh`. */
  count(queue: QueueState, item: RecordItem, change: 1 | -1): void {
    const { state, tenant, group: name = '', priority = 0 } = item;
    const indexes = this.indexesOf(tenant);
    if (tenant !== undefined) this.tenants.count(queue, tenant, item, change);
    if (item.isSetAside)
      queue.lanes!.find(({ version }) => version === item.version)!.count += change;
    if (isFresh(item)) {
      if (change === 1) this.fresh.add(entryOf(item));
      else this.fresh.delete(entryOf(item));
    } else if (item.isSuspect) {
      const rank = item.suspicion === undefined ? '' : rankMark + sortable(item.suspicion.rank);
      const entry = rank + sortable(priority + priorityMax) + sortable(item.sequence) + item.id;
      const [index, lane] = item.isSetAside
        ? [indexes.lanes.suspects, sortable(item.version!)]
        : [indexes.suspects, ''];
      if (change === 1) index.add(lane + entry);
      else index.delete(lane + entry);
      if (!this.#hasSuspects(queue)) this.#records.delete(this.#turnsKey);
      const group = this.#edit(queue, indexes, name);
      group.suspects = (group.suspects ?? 0) + change;
      this.#noteRetrying(indexes, name, group);
    } else if (item.isSetAside) {
      const place = sortable(priority + priorityMax) + sortable(item.sequence) + item.id;
      indexes.lanes.count(name, this.#edit(queue, indexes, name), item.version!, place, change);
    } else if (state === 'waiting') {
      if (item.heldFor && item.group === undefined) return;
      const entry = `${name}/${sortable(priority + priorityMax)}${sortable(item.sequence)}${item.id}${item.heldFor ? heldMark : ''}`;
      const isScattered = name !== '' && this.#view.has('small-group-pages');
      if (change === 1) indexes.ready.add(entry, isScattered ? groupedLeafKeysMax : undefined);
      else indexes.ready.delete(entry);
    } else if (state === 'running') {
      const group = this.#edit(queue, indexes, name);
      group.running += change;
      // Starting an item sends its group to the back of the rotation, unless it is the only group.
      if (change === 1 && (queue.groups > 1 || tenant !== undefined)) group.turn = ++queue.sequence;
      if (change === 1 && queue.tenancy && tenant === undefined)
        group.latestSequence = item.sequence;
    } else if (state === 'delayed' && item.startedMs !== undefined) {
      const group = this.#edit(queue, indexes, name);
      group.retrying += change;
      this.#noteRetrying(indexes, name, group);
    }
  }

  #hasSuspects({ lanes, tenancy }: QueueState): boolean {
    if (tenancy?.suspects || !this.tenantless.suspects.isEmpty) return true;
    return lanes !== undefined && !this.tenantless.lanes.suspects.isEmpty;
  }

  #noteRetrying({ tenant }: OrderIndexes, name: ByteString, group: Group): void {
    const { retrying, suspects = 0, lanes } = group;
    const entry = tenant === undefined ? name : `${name}/${tenant}`;
    if (retrying + suspects > 0 || lanes !== undefined) this.#retrying.add(entry);
    else this.#retrying.delete(entry);
  }

  /** Applies a changed `groupConcurrency` to the groups that wait for a retry. */
  refreshRetrying(queue: QueueState): void {
    const { delayed, waiting } = queue.counts;
    for (const entry of this.#retrying.slice('', delayed + waiting)) {
      const [group, tenant] = entry.split('/');
      this.refresh(queue, { group, tenant });
    }
  }

  /** Adds the group, and its tenant, to the round-robin if it may start an item, and otherwise removes it. */
  refresh(queue: QueueState, { group: name = '', tenant }: GroupRef): void {
    // A tenant whose items have all ended may have no record.
    if (tenant !== undefined && this.tenants.get(tenant) === undefined) return;
    this.#refreshGroup(queue, this.indexesOf(tenant), name);
    if (tenant !== undefined) this.tenants.refresh(queue, tenant);
    else if (queue.tenancy !== undefined && name !== '')
      for (const each of this.adoption.released(queue, name))
        this.refresh(queue, { group: name, tenant: each });
  }

  #refreshGroup(queue: QueueState, indexes: OrderIndexes, name: ByteString): void {
    const { tenant, rotation } = indexes;
    const group = this.#edit(queue, indexes, name);
    const priority = this.#firstPriority(queue, indexes, name);
    const limit = name === '' ? undefined : queue.settings.groupConcurrency;
    const isBehind = tenant !== undefined && this.adoption.refresh(queue, indexes, name, group);
    const isHeld =
      (queue.awaitingBackup ?? queue.withSteps) !== undefined &&
      firstUnder(indexes.ready, `${name}/`)?.endsWith(heldMark);
    const hasRoom = !isBehind && !isHeld && (limit === undefined || slotsOf(group, limit) < limit);
    if (group.lanes !== undefined) {
      indexes.lanes.refresh(name, group, hasRoom);
      this.#noteRetrying(indexes, name, group);
    }
    const isBehindLane = limit === 1 && group.lanes !== undefined;
    const entry =
      priority !== undefined && hasRoom && !isBehindLane
        ? priority + sortable(group.turn) + name
        : undefined;
    if (entry !== group.entry) {
      if (entry !== undefined) rotation.add(entry);
      if (group.entry !== undefined) rotation.delete(group.entry);
      group.entry = entry;
    }
    if (priority === undefined && slotsOf(group, 1) === 0 && group.lanes === undefined) {
      indexes.groups.delete(name);
      if (tenant === undefined) queue.groups--;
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
  #firstPriority(queue: Readonly<QueueState>, indexes: OrderIndexes, name: ByteString) {
    const hasFresh = name === '' && indexes.tenant === undefined;
    if (this.#isAllFresh(queue))
      return hasFresh && queue.counts.waiting > 0 ? noPriority : undefined;
    const priority = firstUnder(indexes.ready, `${name}/`)?.slice(0, sortableLength);
    if (!hasFresh || this.fresh.isEmpty) return priority;
    return priority !== undefined && priority < noPriority ? priority : noPriority;
  }

  #edit(queue: QueueState, indexes: OrderIndexes, name: ByteString): Group {
    const known = indexes.groups.edit(name);
    if (known !== undefined) return known;
    if (indexes.tenant === undefined) queue.groups++;
    const group = { running: 0, retrying: 0, turn: ++queue.sequence, entry: undefined };
    return indexes.groups.add(name, group);
  }
}
