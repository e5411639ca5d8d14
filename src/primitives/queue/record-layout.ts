/**
 * Queue items as records with indexes, inside the state machine. Every state change goes through
 * `move`, which keeps counts, indexes, timers and claims consistent.
 */
import { type ByteString, leadingNumber } from '../byte-string.ts';
import { queuePrefix } from '../record-keys.ts';
import { SortedSet } from '../records/sorted-set.ts';
import { timerKinds } from '../records/timers.ts';
import { durationMsMax } from '../shape.ts';
import type { NativeView } from '../view.ts';
import { addClaim, removeClaim, takeUntimed } from './claims.ts';
import { ItemTable } from './item-table.ts';
import {
  type ClaimRef,
  type ClaimRequest,
  type Grant,
  type ItemState,
  itemStates,
  type QueueLayout,
} from './lifecycle.ts';
import {
  type Claim,
  defaultRetention,
  emptyQueue,
  entryOf,
  type FinishedState,
  finishedStates,
  idOfEntry,
  isFinished,
  journalKey,
  type NewItem,
  newItem,
  type QueueSettings,
  type QueueState,
  type RecordItem,
} from './queue-state.ts';
import { isFresh, StartOrder } from './start-order.ts';
import { countStart, throttledUntil } from './start-rate.ts';

const purgedAtOnce = 500;

/** The names of all queues. */
export const queueNames = (view: NativeView): SortedSet => new SortedSet(view.records, '#queues');

/** Building a layout's keys costs as much as a push, so consecutive commands share them. */
const lastUsed = new WeakMap<NativeView, RecordLayout>();

export class RecordLayout implements QueueLayout<RecordItem> {
  readonly view: NativeView;
  readonly name: ByteString;
  readonly #stateKey: ByteString;
  readonly #tables: Readonly<Record<'waiting' | 'done' | 'failed', ItemTable>>;
  readonly #channels: { readonly ready: string; readonly finished: string };
  readonly #order: StartOrder;
  readonly #indexes = new Map<ItemState, SortedSet>();

  private constructor(view: NativeView, name: ByteString) {
    this.view = view;
    this.name = name;
    this.#stateKey = `#queue/${name}`;
    const table = (folder: string) =>
      new ItemTable(view.records, `${queuePrefix}${name}/${folder}/`);
    this.#tables = { waiting: table('waiting'), done: table('done'), failed: table('failed') };
    this.#channels = { ready: `ready/${name}`, finished: `finished/${name}` };
    this.#order = new StartOrder(view.records, name);
  }

  static of(view: NativeView, name: ByteString): RecordLayout {
    let layout = lastUsed.get(view);
    if (layout?.name !== name) {
      layout = new RecordLayout(view, name);
      lastUsed.set(view, layout);
    }
    return layout;
  }

  get state(): Readonly<QueueState> {
    return this.view.records.get<QueueState>(this.#stateKey) ?? emptyQueue();
  }

  /** Up to `limit` index entries of a state, after a cursor or, in reverse, before it. */
  entries(state: ItemState, limit: number, cursor?: string, reverse = false): string[] {
    const read = (index: SortedSet): string[] =>
      reverse ? index.sliceBack(cursor ?? '\xff', limit) : index.slice(cursor ?? '', limit);
    const entries = read(this.#index(state));
    if (state !== 'waiting') return entries;
    const all = entries.concat(read(this.#order.fresh)).sort();
    return (reverse ? all.reverse() : all).slice(0, limit);
  }

  /** The items in a state, except fresh ones. */
  #index(state: ItemState): SortedSet {
    let index = this.#indexes.get(state);
    if (index === undefined) {
      index = new SortedSet(this.view.records, `#${state}/${this.name}`);
      this.#indexes.set(state, index);
    }
    return index;
  }

  find(id: ByteString): RecordItem | undefined {
    return this.get('waiting', id) ?? this.get('completed', id) ?? this.get('failed', id);
  }

  /** Looks only where items in that state are stored. All unfinished states share one place. */
  get(state: ItemState, id: ByteString): RecordItem | undefined {
    return this.#table(state).get(id);
  }

  /** Absent for an item that finished while the store was full. */
  bodyOf({ state, id }: RecordItem): Uint8Array | undefined {
    return this.#table(state).body(id);
  }

  /** Marks an item as modified without changing its state. */
  touch({ state, id }: RecordItem, addedBytes = 0): void {
    this.#table(state).touch(id, addedBytes);
  }

  /** The running items, from an entry of their index on. */
  running(after = ''): RecordItem[] {
    return this.#index('running')
      .slice(after, Number.POSITIVE_INFINITY)
      .map((entry) => this.get('running', idOfEntry(entry))!);
  }

  configure(settings: QueueSettings): void {
    const queue = this.#edit();
    const limitBefore = queue.settings.groupConcurrency;
    queue.settings = { ...queue.settings, ...settings };
    if (queue.settings.groupConcurrency !== limitBefore) {
      this.#order.refreshRetrying(queue);
      for (const { group } of this.running()) this.#order.refresh(queue, group);
    }
    this.#maintain(queue);
  }

  /** The id must not be in use. */
  insert(push: NewItem, body: Uint8Array, delayMs: number): RecordItem {
    const queue = this.#edit();
    const item = newItem(push, ++queue.sequence, this.view.nowMs, body.length);
    if (delayMs > 0) item.state = 'delayed';
    this.#tables.waiting.add(item, body, true);
    this.#enter(queue, item, delayMs > 0 ? delayMs : undefined);
    return item;
  }

  next(): RecordItem | undefined {
    const queue = this.state;
    const { paused = false, concurrency = Number.POSITIVE_INFINITY } = queue.settings;
    if (paused || queue.counts.running >= concurrency) return undefined;
    if (throttledUntil(queue, this.view.nowMs) !== undefined) return undefined;
    const id = this.#order.nextId();
    return id === undefined ? undefined : this.get('waiting', id);
  }

  sizeOf(item: RecordItem): number {
    return item.bytes;
  }

  start(item: RecordItem, { lease, by, policy }: ClaimRequest): Grant {
    // Tokens of the key layout were revisions, and a restore can bump the revision. Both keep growing.
    const token = this.view.revision + this.view.records.increment('#tokens');
    item.by = by;
    this.assign(item, { lease, token, policy });
    const queue = this.#edit();
    countStart(queue, this.view.nowMs);
    this.#wakeAfterThrottle(queue);
    return { id: item.id, token };
  }

  /** Gives a waiting item to a worker. */
  assign(item: RecordItem, claim: Claim): void {
    this.move(item, 'running');
    item.startedMs = this.view.nowMs;
    item.claim = claim;
    addClaim(this.view, this.name, this.#edit(), claim);
    if (claim.key !== undefined) this.view.records.set(claim.key, { id: item.id });
  }

  claimed({ id, token }: Pick<ClaimRef, 'id' | 'token'>): RecordItem | undefined {
    const item = this.get('running', id);
    return item?.claim?.token === token ? item : undefined;
  }

  /** Restarts the visibility timeout of a running item. */
  renew(item: RecordItem): void {
    this.touch(item);
    this.#setTimer(item, item.claim!.policy.visibilityMs);
  }

  /** Gives each untimed item its own timer, which may be due already. */
  onClaimsTimer(): void {
    for (const item of this.running(takeUntimed(this.#edit()))) {
      this.touch(item);
      this.#setTimer(item, timeoutOf(item) - this.view.nowMs);
    }
  }

  requeue(item: RecordItem, delayMs: number): void {
    if (delayMs > 0) this.move(item, 'delayed', delayMs);
    else this.move(item, 'waiting');
  }

  complete(item: RecordItem, result: string | undefined): void {
    item.result = result;
    item.bytes += result?.length ?? 0;
    item.error = undefined;
    item.stack = undefined;
    this.move(item, 'completed');
  }

  fail(item: RecordItem): void {
    this.move(item, 'failed');
  }

  failed(id: ByteString): RecordItem | undefined {
    return this.get('failed', id);
  }

  /** Deletes a finished item. */
  remove(item: RecordItem): void {
    this.#leave(this.#edit(), item);
    this.#table(item.state).delete(item.id);
    if (item.hasSteps) this.view.records.delete(journalKey(this.name, item.id));
  }

  /** @param timeoutMs when the item's timer fires in the new state */
  move(item: RecordItem, state: ItemState, timeoutMs?: number): void {
    const { nowMs, isFull } = this.view;
    const queue = this.#edit();
    const from = this.#table(item.state);
    this.#leave(queue, item);
    if (isFinished(item.state)) item.sequence = ++queue.sequence;
    if (isFinished(item.state) || isFinished(state)) {
      // Draining a queue must free space in a full store. Failed items still need their payload.
      const dropsBody = isFull && (state === 'completed' || state === 'cancelled');
      this.#table(state).add(item, dropsBody ? undefined : from.body(item.id));
      from.delete(item.id);
    } else from.touch(item.id);
    item.state = state;
    item.sinceMs = nowMs;
    this.#enter(queue, item, timeoutMs);
  }

  onTimer(): void {
    const queue = this.#edit();
    queue.timerMs = undefined;
    this.#maintain(queue);
    const isUnused =
      queue.timerMs === undefined &&
      Object.keys(queue.settings).length === 0 &&
      itemStates.every((state) => queue.counts[state] === 0);
    if (!isUnused) return;
    this.view.records.delete(this.#stateKey);
    queueNames(this.view).delete(this.name);
    // The totals restart at 0, and a poll that knows the old ones could miss a change.
    this.view.notify(this.#channels.finished);
  }

  #maintain(queue: QueueState): void {
    for (const state of finishedStates) this.#purge(queue, state);
    this.#wakeAfterThrottle(queue);
    this.view.notify(this.#channels.ready);
  }

  #enter(queue: QueueState, item: RecordItem, timeoutMs: number | undefined): void {
    const { state } = item;
    queue.counts[state]++;
    if (!isFresh(item)) this.#index(state).add(entryOf(item));
    this.#order.count(queue, item, 1);
    this.#order.refresh(queue, item.group);
    if (timeoutMs !== undefined || item.timerMs !== undefined) this.#setTimer(item, timeoutMs);
    this.view.notify(this.#channels.ready);
    if (!isFinished(state)) return;
    queue.totals[state]++;
    queue.retainedBytes[state] += item.bytes;
    this.view.notify(this.#channels.finished);
    this.#purge(queue, state);
  }

  #leave(queue: QueueState, item: RecordItem): void {
    const { state, claim } = item;
    queue.counts[state]--;
    if (!isFresh(item)) this.#index(state).delete(entryOf(item));
    this.#order.count(queue, item, -1);
    if (isFinished(state)) queue.retainedBytes[state] -= item.bytes;
    if (claim === undefined) return;
    item.claim = undefined;
    removeClaim(this.view, this.name, queue, claim);
    if (claim.key !== undefined) this.view.records.delete(claim.key);
  }

  #setTimer(item: RecordItem, timeoutMs = Number.POSITIVE_INFINITY): void {
    const { timers, nowMs } = this.view;
    const subject = `${this.name}/${item.id}`;
    if (item.timerMs !== undefined) timers.delete(item.timerMs, timerKinds.item, subject);
    item.timerMs = timeoutMs <= durationMsMax ? nowMs + timeoutMs : undefined;
    if (item.timerMs !== undefined) timers.add(item.timerMs, timerKinds.item, subject);
  }

  /** Removes finished items beyond the retention. Failed items have none unless it is configured. */
  #purge(queue: QueueState, state: FinishedState): void {
    const { keepFailed, keepCompleted = defaultRetention } = queue.settings;
    const keep = state === 'failed' ? keepFailed : keepCompleted;
    if (keep === undefined) return;
    const { nowMs } = this.view;
    for (let left = purgedAtOnce; queue.counts[state] > 0; left--) {
      if (left === 0) return this.#arm(queue, nowMs + 1);
      const oldest = this.#index(state).first()!;
      const endsMs = leadingNumber(oldest) + keep.ageMs;
      const fits = queue.counts[state] <= keep.count && queue.retainedBytes[state] <= keep.bytes;
      if (fits && endsMs > nowMs) return this.#arm(queue, Math.max(endsMs, nowMs + 1_000));
      this.remove(this.get(state, idOfEntry(oldest))!);
    }
  }

  #wakeAfterThrottle(queue: QueueState): void {
    const untilMs = throttledUntil(queue, this.view.nowMs);
    if (untilMs !== undefined) this.#arm(queue, untilMs);
  }

  #arm(queue: QueueState, atMs: number): void {
    this.view.timers.arm(queue, atMs, timerKinds.queue, this.name);
  }

  #edit(): QueueState {
    const known = this.view.records.edit<QueueState | undefined>(this.#stateKey);
    if (known !== undefined) return known;
    queueNames(this.view).add(this.name);
    return this.view.records.set(this.#stateKey, emptyQueue());
  }

  #table(state: ItemState): ItemTable {
    const tables = this.#tables;
    return state === 'failed' ? tables.failed : isFinished(state) ? tables.done : tables.waiting;
  }
}

/** When the visibility timeout of a running item ends. */
export function timeoutOf({ timerMs, sinceMs, claim }: RecordItem): number {
  return timerMs ?? sinceMs + claim!.policy.visibilityMs;
}
