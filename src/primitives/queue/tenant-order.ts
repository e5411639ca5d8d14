/**
 * The round-robin among a queue's tenants, one level above that of their groups. Only tenants that may start
 * an item are in it, so a claim never skips a held one, and its items need no writes while they wait.
 *
 * Every change of an item refreshes its tenant, and so does a timer when a hold ends. After a change of the
 * queue's defaults an entry can be stale, so a claim also asks {@link TenantOrder.admits}.
 */
import { type ByteString, leadingNumber, sortable, sortableLength } from '../byte-string.ts';
import { firstUnder, SortedSet, Subset } from '../records/sorted-set.ts';
import { timerKinds } from '../records/timers.ts';
import type { NativeView } from '../view.ts';
import type { ItemState } from './lifecycle.ts';
import { TenantIndexes } from './order-indexes.ts';
import { entryOf, type QueueState, type RecordItem } from './queue-state.ts';
import { armQueue } from './queue-timers.ts';
import { countStart } from './start-rate.ts';
import {
  countOf,
  forever,
  type Hold,
  holdOf,
  limitsOf,
  newTenant,
  placeOf,
  sizeOf,
  type TenantState,
  tenantKey,
} from './tenant-state.ts';
import { lanesUpTo } from './version-lanes.ts';

const turnMark = 't';
const suspectMark = 's';
/** The items that are not set aside for newer code. */
const mainLane = sortable(0);
const sizeMax = 2 ** 48 - 1;
const scannedAtOnce = 256;

const stateMarks: Readonly<Record<ItemState, string>> = {
  waiting: 'w',
  delayed: 'd',
  running: 'r',
  sleeping: 's',
  completed: 'c',
  failed: 'f',
  cancelled: 'x',
};

const hasEnded = (state: ItemState): boolean => state === 'completed' || state === 'cancelled';

export class TenantOrder {
  /** The tenants that an operator cares about, largest backlog first. Entries: its complement, tenant. */
  readonly backlogs: SortedSet;
  /**
   * What may start. Entries: `turnMark`, lane, priority of the tenant's first item, turn, tenant. Or
   * `suspectMark`, lane, and the tenant's first entry among its suspects.
   */
  readonly #turns: SortedSet;
  /**
   * The completed and cancelled items. Retention removes one long after its tenant's record has left the
   * cache, so they are not in that record. Entries: tenant, `/`, state, and then `i` and an item's entry, or `#` and their count.
   */
  readonly #ended: SortedSet;
  readonly #view: NativeView;
  readonly #queue: ByteString;
  /** The tenant used last. One command looks it up many times. */
  #last: { readonly key: ByteString; readonly indexes: TenantIndexes } | undefined;

  constructor(view: NativeView, queue: ByteString) {
    this.#view = view;
    this.#queue = queue;
    this.backlogs = new SortedSet(view.records, `#tenant-backlogs/${queue}`);
    this.#ended = new SortedSet(view.records, `#tenant-ended/${queue}`);
    this.#turns = new SortedSet(view.records, `#tenant-turns/${queue}`);
  }

  get(name: ByteString): TenantState | undefined {
    return this.#view.records.get(this.#select(name).key);
  }

  /** Creates it if needed. Follow it with {@link TenantOrder.refresh}. */
  edit(queue: QueueState, name: ByteString): TenantState {
    const { records } = this.#view;
    const { key } = this.#select(name);
    const known = records.edit<TenantState | undefined>(key);
    if (known !== undefined) return known;
    queue.tenancy ??= { count: 0, held: 0, suspects: 0, heldItems: 0, turn: queue.sequence };
    queue.tenancy.count++;
    return records.set(key, newTenant(++queue.sequence));
  }

  indexes(name: ByteString): TenantIndexes {
    return this.#select(name).indexes;
  }

  /** The tenant's items in a state. Entries are as in the queue's index of that state. */
  items(name: ByteString, state: ItemState): Subset {
    if (hasEnded(state)) return new Subset(this.#ended, `${name}/${stateMarks[state]}i`);
    return new Subset(this.indexes(name).items, stateMarks[state]);
  }

  /** How many items the tenant has in a state. */
  countIn(name: ByteString, state: ItemState): number {
    if (!hasEnded(state)) return this.get(name)?.counts[placeOf[state]] ?? 0;
    const count = firstUnder(this.#ended, `${name}/${stateMarks[state]}#`);
    return count === undefined ? 0 : leadingNumber(count);
  }

  /** Records that one of its items enters (1) or leaves (-1) its state. */
  count(queue: QueueState, name: ByteString, item: RecordItem, change: 1 | -1): void {
    const { state } = item;
    if (hasEnded(state)) {
      const [before, prefix] = [this.countIn(name, state), `${name}/${stateMarks[state]}#`];
      if (before + change > 0) this.#ended.add(prefix + sortable(before + change));
      if (before > 0) this.#ended.delete(prefix + sortable(before));
    } else {
      const tenant = this.edit(queue, name);
      tenant.counts[placeOf[state]]! += change;
      if (item.isSuspect) {
        tenant.suspects += change;
        queue.tenancy!.suspects += change;
      }
    }
    if (change === 1) this.items(name, state).add(entryOf(item));
    else this.items(name, state).delete(entryOf(item));
  }

  /** Sends the tenant, or the items without one, to the back. Call it before the item moves. */
  noteStart(queue: QueueState, name: ByteString | undefined): void {
    if (name === undefined) {
      queue.tenancy!.turn = ++queue.sequence;
      return;
    }
    const tenant = this.edit(queue, name);
    tenant.turn = ++queue.sequence;
    countStart(limitsOf(queue.settings, tenant).rateLimit, tenant.starts, this.#view.nowMs);
  }

  /** Whether the tenant's limits let one of its suspects, or of its other items, start. */
  admits({ settings }: Readonly<QueueState>, name: ByteString, isSuspect = false): boolean {
    const tenant = this.get(name)!;
    const reserved = isSuspect ? 0 : Math.min(tenant.suspects, 1);
    return holdOf(tenant, limitsOf(settings, tenant), this.#view.nowMs, reserved) === undefined;
  }

  /** The next tenants that have items up to this version, each as its priority, turn and name. */
  next(queue: Readonly<QueueState>, version: number, limit: number): string[] {
    return this.#first(turnMark, queue, version, limit);
  }

  /** The first suspect of each of the next tenants that have any. */
  firstSuspects(queue: Readonly<QueueState>, version: number, limit: number): string[] {
    return this.#first(suspectMark, queue, version, limit);
  }

  #first(mark: string, queue: Readonly<QueueState>, version: number, limit: number): string[] {
    const inLane = (lane: string) => new Subset(this.#turns, mark + lane).slice('', limit);
    if (queue.lanes === undefined) return inLane(mainLane);
    return [mainLane, ...lanesUpTo(queue, version)].flatMap(inLane).sort().slice(0, limit);
  }

  /** Brings the tenant's entries and timer up to date, or deletes it if there is nothing to remember. */
  refresh(queue: QueueState, name: ByteString): void {
    const { nowMs, timers } = this.#view;
    const tenant = this.edit(queue, name);
    const limits = limitsOf(queue.settings, tenant);
    if ((tenant.pausedUntilMs ?? forever) <= nowMs) {
      tenant.pausedUntilMs = undefined;
      tenant.resumedMs = nowMs;
    }
    const windowEndsMs =
      (tenant.starts.at(-1)?.lastMs ?? -forever) + (limits.rateLimit?.perMs ?? 0);
    if (windowEndsMs <= nowMs && tenant.starts.length > 0) tenant.starts = [];

    // Suspects may use the slot and the start that the other items must leave free.
    const waiting = countOf(tenant, 'waiting');
    const isIdle = waiting === 0 && tenant.pausedUntilMs === undefined;
    const hold = isIdle ? undefined : holdOf(tenant, limits, nowMs, Math.min(tenant.suspects, 1));
    const suspectsHold = tenant.suspects > 0 ? holdOf(tenant, limits, nowMs) : hold;
    this.#setHold(queue, tenant, hold?.by);

    const turns = waiting > 0 && hold === undefined ? this.#turnsOf(queue, name, tenant) : [];
    if (tenant.suspects > 0 && suspectsHold === undefined)
      turns.push(...this.#suspectsOf(queue, name));
    this.#setTurns(tenant, turns);
    this.#updateBacklog(name, tenant);

    let wakeMs = Math.min(hold?.untilMs ?? forever, suspectsHold?.untilMs ?? forever);
    if (tenant.backlog === undefined) {
      // Without its starts, a tenant that pushes one item at a time would never be limited.
      if (windowEndsMs <= nowMs) return this.#delete(queue, name, tenant);
      wakeMs = windowEndsMs;
    }
    if (wakeMs !== forever) timers.arm(tenant, wakeMs, timerKinds.tenant, `${this.#queue}/${name}`);
  }

  /** Applies changed defaults to the next tenants. One whose entry moves meanwhile was refreshed by that. */
  scan(queue: QueueState, after = ''): void {
    const { timers, nowMs } = this.#view;
    const entries = this.backlogs.slice(after, scannedAtOnce);
    for (const entry of entries) this.refresh(queue, entry.slice(sortableLength));
    if (entries.length === scannedAtOnce)
      timers.add(nowMs + 1, timerKinds.tenantScan, `${this.#queue}/${entries.at(-1)}`);
  }

  /** Keeps the queue's totals of held tenants and items in step. */
  #setHold(queue: QueueState, tenant: TenantState, hold: Hold | undefined): void {
    const heldItems = hold && countOf(tenant, 'waiting');
    if (tenant.hold !== undefined && tenant.hold !== 'pause') tenant.limitedMs = this.#view.nowMs;
    const tenancy = queue.tenancy!;
    tenancy.held += Number(hold !== undefined) - Number(tenant.hold !== undefined);
    tenancy.heldItems += (heldItems ?? 0) - (tenant.heldItems ?? 0);
    tenant.hold = hold;
    tenant.heldItems = heldItems;
  }

  #setTurns(tenant: TenantState, turns: string[]): void {
    for (const entry of turns) if (!tenant.turns.includes(entry)) this.#turns.add(entry);
    for (const entry of tenant.turns) if (!turns.includes(entry)) this.#turns.delete(entry);
    tenant.turns = turns;
  }

  /** A tenant is listed while it has unfinished or failed items, overrides or a pause. */
  #updateBacklog(name: ByteString, tenant: TenantState): void {
    const size = sizeOf(tenant);
    const isListed =
      size + countOf(tenant, 'failed') > 0 ||
      (tenant.overrides ?? tenant.pausedUntilMs) !== undefined;
    const backlog = isListed ? size : undefined;
    if (backlog === tenant.backlog) return;
    if (backlog !== undefined) this.backlogs.add(sortable(sizeMax - backlog) + name);
    if (tenant.backlog !== undefined)
      this.backlogs.delete(sortable(sizeMax - tenant.backlog) + name);
    tenant.backlog = backlog;
  }

  #turnsOf(queue: QueueState, name: ByteString, { turn }: TenantState): string[] {
    const indexes = this.indexes(name);
    const turns: string[] = [];
    const add = (lane: string, first: string | undefined): void => {
      if (first === undefined) return;
      turns.push(turnMark + lane + first.slice(0, sortableLength) + sortable(turn) + name);
    };
    add(mainLane, indexes.rotation.first());
    for (const lane of lanesUpTo(queue, Infinity))
      add(lane, firstUnder(indexes.lanes.rotation, lane));
    return turns;
  }

  #suspectsOf(queue: QueueState, name: ByteString): string[] {
    const { suspects, lanes } = this.indexes(name);
    return [mainLane, ...lanesUpTo(queue, Infinity)].flatMap((lane) => {
      const first = lane === mainLane ? suspects.first() : firstUnder(lanes.suspects, lane);
      return first === undefined ? [] : suspectMark + lane + first;
    });
  }

  #delete(queue: QueueState, name: ByteString, { timerMs }: TenantState): void {
    const view = this.#view;
    if (timerMs !== undefined)
      view.timers.delete(timerMs, timerKinds.tenant, `${this.#queue}/${name}`);
    view.records.delete(this.#select(name).key);
    // The queue's timer deletes its record, if only this tenant has kept that.
    if (--queue.tenancy!.count === 0)
      armQueue({ view, name: this.#queue }, queue, view.nowMs + 1_000);
  }

  #select(name: ByteString): { readonly key: ByteString; readonly indexes: TenantIndexes } {
    if (this.#last?.indexes.tenant === name) return this.#last;
    const key = tenantKey(this.#queue, name);
    this.#last = { key, indexes: new TenantIndexes(this.#view.records, key, name) };
    return this.#last;
  }
}
