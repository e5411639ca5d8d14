/**
 * Queue items as records with indexes, inside the state machine. Every state change goes through
 * `move`, which keeps counts, indexes, timers and claims consistent.
 *
 * Length: its methods share the private indexes and counts that they must change together.
 */

import { assert } from '../../base/assert.ts';
import type { ByteString } from '../byte-string.ts';
import { eraseEndedOutput, outputOnRemove, outputOnRestart } from '../output/item-events.ts';
import { SortedSet } from '../records/sorted-set.ts';
import { timerKinds } from '../records/timers.ts';
import type { NativeView } from '../view.ts';
import { onItemRemoved } from '../workflow/child-links.ts';
import { deleteStarter } from '../workflow/inbox.ts';
import { deleteJournal } from '../workflow/journal.ts';
import { deleteStepKeys } from '../workflow/step-keys.ts';
import { countHeld } from './backup-marks.ts';
import { countWithSteps } from './batch-holds.ts';
import {
  addClaim,
  isCurrent,
  nextToken,
  noteCancelled,
  removeClaim,
  takeUntimed,
} from './claims.ts';
import { finishItem } from './finishing.ts';
import { isDerived, newIncarnation } from './incarnation.ts';
import { cachedFinishedMax, type ItemTable, itemTables } from './item-table.ts';
import { storedInstance } from './item-texts.ts';
import { freeId } from './kept-ids.ts';
import {
  type ClaimRef,
  type ClaimRequest,
  type Grant,
  type ItemState,
  itemStates,
  type QueueLayout,
  setFailure,
} from './lifecycle.ts';
import {
  type Claim,
  countSpared,
  emptyQueue,
  entryOf,
  type FinishedState,
  idOfEntry,
  isFinished,
  type NewItem,
  noteRestart,
  PlainItem,
  type QueueSettings,
  type QueueState,
  type QueueWorker,
  queueKey,
  type RecordItem,
  setDeferred,
  timeoutOf,
  weightOf,
  workerOf,
} from './queue-state.ts';
import { armQueue, setTimer } from './queue-timers.ts';
import { maintainRetention } from './retention.ts';
import { scanRunning, startScan } from './running-scan.ts';
import { isFresh, StartOrder } from './start-order.ts';
import { countStart, throttledUntil } from './start-rate.ts';
import { beginStopping } from './stopping.ts';
import { delayOf, takeSuccessor } from './successors.ts';
import { hasSameDefaults } from './tenant-state.ts';
import { saveOutcome } from './tickets.ts';
import { lanesChannel } from './version-lanes.ts';
import { noteWorker } from './worker-policy.ts';

const heldCounts = { backup: countHeld, steps: countWithSteps };

/** The names of all queues. */
export const queueNames = (view: NativeView): SortedSet => new SortedSet(view.records, '#queues');

/**
 * The layout used last. Building its keys costs as much as a push, so consecutive commands share
 * it.
 */
const lastUsed = new WeakMap<NativeView, RecordLayout>();

export class RecordLayout implements QueueLayout<RecordItem> {
  readonly view: NativeView;
  readonly name: ByteString;
  readonly #stateKey: ByteString;
  readonly #tables: Readonly<Record<ItemState, ItemTable>>;
  readonly #channels: { readonly ready: string; readonly finished: string };
  readonly order: StartOrder;
  readonly #indexes = new Map<string, SortedSet>();

  private constructor(view: NativeView, name: ByteString) {
    this.view = view;
    this.name = name;
    this.#stateKey = queueKey(name);
    this.#tables = itemTables(view.records, name);
    this.#channels = { ready: `ready/${name}`, finished: `finished/${name}` };
    this.order = new StartOrder(view, name);
  }

  static of(view: NativeView, name: ByteString): RecordLayout {
    let layout = lastUsed.get(view);
    if (layout?.name !== name) {
      layout = new RecordLayout(view, name);
      lastUsed.set(view, layout);
    }
    return layout;
  }

  sibling(name: ByteString): RecordLayout {
    return name === this.name ? this : RecordLayout.of(this.view, name);
  }

  get state(): Readonly<QueueState> {
    return this.view.records.get<QueueState>(this.#stateKey) ?? emptyQueue();
  }

  /** Up to `limit` index entries of a state, after a cursor or, in reverse, before it. */
  entries(state: ItemState, limit: number, cursor?: string, reverse = false): string[] {
    const read = (index: SortedSet): string[] =>
      reverse ? index.sliceBack(cursor ?? '\xff', limit) : index.slice(cursor ?? '', limit);
    const entries = read(this.#index(state));
    const hasSpared = isFinished(state) && this.state.spared?.[state];
    if (state !== 'waiting' && !hasSpared) return entries;
    const all = entries
      .concat(read(hasSpared ? this.#index(state, true) : this.order.fresh))
      .sort();
    return (reverse ? all.reverse() : all).slice(0, limit);
  }

  /** Leaves out spared items. */
  oldest(state: FinishedState): string | undefined {
    return this.#index(state).first();
  }

  /** The index of the items in a state. Plain waiting items (see `isFresh`) and spared ones have their own. */
  #index(state: ItemState, isSpared = false): SortedSet {
    const name = isSpared ? `spared-${state}` : state;
    return this.#indexes.getOrInsertComputed(
      name,
      () => new SortedSet(this.view.records, `#${name}/${this.name}`),
    );
  }

  find(id: ByteString): RecordItem | undefined {
    const { completed, cancelled, failed } = this.state.counts;
    return (
      this.unfinished(id) ??
      (completed + cancelled > 0 ? this.completedOrCancelled(id) : undefined) ??
      (failed > 0 ? this.failed(id) : undefined)
    );
  }

  /** An item that is waiting, delayed, running or sleeping. */
  unfinished(id: ByteString): RecordItem | undefined {
    return this.#inTableOf('waiting', id);
  }

  completedOrCancelled(id: ByteString): RecordItem | undefined {
    return this.#inTableOf('completed', id);
  }

  /** States share tables, so the item may have another state. */
  #inTableOf(state: ItemState, id: ByteString): RecordItem | undefined {
    const item = this.#tables[state].get(id);
    if (item !== undefined)
      this.view.charge(id.length + Math.max(0, weightOf(item) - (item.pagedBytes ?? 0)));
    return item;
  }

  /** The item's payload. Absent if the item finished while the store was full. */
  bodyOf({ state, id }: RecordItem): Uint8Array | undefined {
    return this.#tables[state].body(id);
  }

  /** Only for an unfinished item without steps. */
  replaceBody(item: RecordItem, body: Uint8Array): void {
    this.#tables.waiting.delete(item.id);
    item.bytes = body.length;
    this.#tables.waiting.add(item, body);
  }

  /** Marks an item as modified without changing its state. */
  touch({ state, id }: RecordItem, addedBytes = 0): void {
    this.#tables[state].touch(id, addedBytes);
  }

  /** The item of an index entry. Release 0.3 let a push reuse an id, which could leave entries without one. */
  at(state: ItemState, entry: string): RecordItem | undefined {
    const item = this.#inTableOf(state, idOfEntry(entry));
    return item?.state === state && entryOf(item) === entry ? item : undefined;
  }

  configure(settings: QueueSettings): void {
    const queue = this.#edit();
    const before = queue.settings;
    if (queue.settings.paused && (queue.lanes ?? queue.deferred)) queue.resumedMs = this.view.nowMs;
    if (settings.keepCompleted && queue.settings.limitsIds)
      queue.settings = { ...queue.settings, limitsIds: undefined };
    queue.settings = { ...queue.settings, ...settings };
    if (queue.settings.groupConcurrency !== before.groupConcurrency) {
      this.order.refreshRetrying(queue);
      this.#refreshGroups(queue, startScan(this.view));
    }
    if (queue.tenancy && !hasSameDefaults(before, queue.settings)) this.order.tenants.scan(queue);
    this.#maintain(queue);
  }

  /** Makes a change to the queue's tenants or groups, which may let an item start. */
  reorder(change: (queue: QueueState, order: StartOrder) => void): void {
    const queue = this.#edit();
    change(queue, this.order);
    this.#notifyReady(queue);
  }

  #refreshGroups(queue: QueueState, from: string): void {
    const refresh = (item: RecordItem) => this.order.refresh(queue, item);
    const rest = scanRunning(this, timerKinds.groupScan, from, refresh);
    if (rest !== queue.groupScan) queue.groupScan = rest;
  }

  /** Continues to apply a changed `groupConcurrency`, unless a later change has started over. */
  onGroupScanTimer(from: string): void {
    if (from !== this.state.groupScan) return;
    this.#refreshGroups(this.#edit(), from);
    this.#notifyReady(this.state);
  }

  /** The id must not be in use. */
  insert(push: NewItem, body: Uint8Array, delayMs: number): RecordItem {
    const queue = this.#edit();
    if (push.chosen) freeId(this, push.id);
    eraseEndedOutput(this, push.id);
    const item = new PlainItem(push, ++queue.sequence, this.view.nowMs, body.length);
    if (delayMs > 0) item.state = 'delayed';
    if ((push.chosen || item.generation) && this.view.has('incarnations'))
      item.incarnation ??= newIncarnation(item.pushedMs, item.sequence);
    if (push.chosen && isDerived(push.id) && this.view.has('backup-marks')) item.hasChosenId = true;
    this.#tables.waiting.add(item, body, true);
    this.#tables.waiting.noteBacklog(item, queue.counts[item.state]);
    this.#enter(queue, item, delayMs > 0 ? delayMs : undefined);
    return item;
  }

  /** Adds an item that has finished under another id. No hook runs for it. */
  insertFinished(item: RecordItem, body: Uint8Array | undefined): void {
    assert(isFinished(item.state), 'only a finished item changes its id');
    const queue = this.#edit();
    this.#tables[item.state].add(item, body);
    this.#enter(queue, item, undefined);
    if (!item.isSpared) queue.retainedBytes[item.state] += item.bytes;
  }

  next({ policy: { version } }: ClaimRequest): RecordItem | undefined {
    const suspect = this.firstSuspect(false, version);
    return suspect !== undefined && this.mayStart(suspect) ? suspect : this.nextRegular(version);
  }

  /** The item that should start next, leaving out those that were running during a crash. */
  nextRegular(version = 0): RecordItem | undefined {
    const queue = this.state;
    const id = this.#hasRoom(queue) ? this.order.nextId(queue, version) : undefined;
    return id === undefined ? undefined : this.unfinished(id);
  }

  firstSuspect(skipsFullGroups = false, version = 0): RecordItem | undefined {
    return this.order.firstSuspect(
      this.state,
      (id) => this.unfinished(id),
      skipsFullGroups,
      version,
    );
  }

  mayStart(suspect: RecordItem): boolean {
    return this.#hasRoom(this.state) && this.order.admitsSuspect(this.state, suspect);
  }

  #hasRoom(queue: Readonly<QueueState>): boolean {
    const { paused = false, concurrency = Number.POSITIVE_INFINITY } = queue.settings;
    if (paused || queue.groupScan !== undefined || queue.counts.running >= concurrency)
      return false;
    return throttledUntil(queue.settings.rateLimit, queue.starts, this.view.nowMs) === undefined;
  }

  sizeOf(item: RecordItem): number {
    return this.view.has('item-weights') ? weightOf(item) : item.bytes;
  }

  start(item: RecordItem, { lease, by, policy }: ClaimRequest): Grant {
    const token = nextToken(this.view);
    item.by = storedInstance(by);
    noteWorker(item, policy);
    if (this.state.tenancy !== undefined) this.order.tenants.noteStart(this.#edit(), item.tenant);
    this.assign(item, { lease, token, policy });
    const queue = this.#edit();
    countStart(queue.settings.rateLimit, queue.starts, this.view.nowMs);
    this.#wakeAfterThrottle(queue);
    return { id: item.id, token };
  }

  /** Gives a waiting item to a worker. */
  assign(item: RecordItem, claim: Claim): void {
    this.move(item, 'running');
    outputOnRestart(this, item);
    if (item.startedMs !== undefined && this.view.has('restart-times'))
      noteRestart(item, this.view.nowMs);
    item.startedMs = this.view.nowMs;
    item.claim = claim;
    addClaim(this.view, this.name, this.#edit(), claim);
    if (claim.key !== undefined) this.view.records.set(claim.key, { id: item.id });
  }

  claimed(ref: ClaimRef): RecordItem | undefined {
    const item = this.unfinished(ref.id);
    return item?.claim !== undefined && isCurrent(this.state, item.claim, ref) ? item : undefined;
  }

  /** Restarts the visibility timeout of a running item. */
  renew(item: RecordItem): void {
    this.touch(item);
    // An item without its own timer is covered by the queue's, so only record the time: that is
    // cheaper.
    if (item.timerMs === undefined && this.view.has('shared-claim-timers'))
      item.claim!.renewedMs = this.view.nowMs;
    else setTimer(this, item, item.claim!.policy.visibilityMs);
  }

  /** Sets the timeout of a running item. */
  timeOutIn(item: RecordItem, timeoutMs: number): void {
    this.touch(item);
    setTimer(this, item, timeoutMs);
  }

  /** The entry of a session that has running items. */
  editWorker(lease: string): QueueWorker {
    return workerOf(this.#edit(), lease)!;
  }

  /** Gives each running item that lacks a timeout timer its own, which may be due already. */
  onClaimsTimer(from = startScan(this.view, takeUntimed(this.#edit()))): void {
    scanRunning(this, timerKinds.timeoutScan, from, (item) =>
      this.timeOutIn(item, timeoutOf(item) - this.view.nowMs),
    );
  }

  /** Without a delay, an unfinished item keeps its place, ahead of those that were pushed after it. */
  requeueInTurn(item: RecordItem, delayMs: number): void {
    if (item.batchSize !== item.claim?.batchSize) item.batchSize = item.claim?.batchSize;
    if (delayMs > 0) this.move(item, 'delayed', delayMs);
    else this.move(item, 'waiting');
    outputOnRestart(this, item);
  }

  /** Makes an item due. It starts after those that were due before, except within its group. */
  wakeWithNewTurn(item: RecordItem): void {
    const takesNewTurn = item.group === undefined && this.view.has('due-order');
    this.move(item, 'waiting', undefined, takesNewTurn);
  }

  complete(item: RecordItem, result: string | undefined): void {
    item.result = result;
    item.bytes += result?.length ?? 0;
    setFailure(item);
    this.move(item, 'completed');
  }

  fail(item: RecordItem): void {
    this.move(item, 'failed');
  }

  failed(id: ByteString): RecordItem | undefined {
    return this.#inTableOf('failed', id);
  }

  /** Deletes the finished item that an index entry stands for. */
  removeEntry(state: FinishedState, entry: string): void {
    const item = this.#inTableOf(state, idOfEntry(entry));
    if (!this.view.has('checked-item-ids') || (item?.state === state && entryOf(item) === entry))
      return this.remove(item!);
    // Release 0.3 let a push reuse a finished item's id, which left this entry behind.
    this.#index(state).delete(entry);
    // Before release 0.4, the caller has already marked the state as edited. A second edit
    // would count against the work budget, and old log entries would replay differently.
    (this.view.has('checked-item-ids') ? this.#edit() : this.state).counts[state]--;
  }

  /** Deletes an entry of an unfinished state for which {@link RecordLayout.at} finds no item. */
  removeStaleEntry(state: ItemState, entry: string): void {
    const queue = this.#edit();
    this.#index(state).delete(entry);
    if (state === 'waiting') this.order.fresh.delete(entry);
    queue.counts[state]--;
    this.order.refresh(queue, {});
  }

  /** Deletes an item. If it is unfinished, first move its successor and `result()` waiters. */
  remove(item: RecordItem): void {
    const queue = this.#edit();
    this.#leave(queue, item);
    if (item.deferredMs !== undefined) setDeferred(queue, item, undefined);
    if (!isFinished(item.state)) {
      setTimer(this, item);
      this.order.refresh(queue, item);
    } else {
      if (item.tenant !== undefined && item.state === 'failed')
        this.order.tenants.refresh(queue, item.tenant);
      if (item.tickets !== undefined) saveOutcome(this.view, this.name, item);
    }
    onItemRemoved(this, item);
    this.#tables[item.state].delete(item.id);
    deleteJournal(this, item);
    deleteStepKeys(this, item);
    deleteStarter(this, item);
    outputOnRemove(this, item);
    // Only an item that failed by waiting for newer code still has a successor.
    const isAwaited = item.state === 'failed' && this.view.has('waiting-for-newer-code');
    const next = isAwaited ? takeSuccessor(this.view, this.name, item) : undefined;
    if (next) this.insert(next, next.body, delayOf(this.view, next)).tickets = next.tickets;
  }

  /** @param timeoutMs when the item's timer fires in the new state */
  move(item: RecordItem, state: ItemState, timeoutMs?: number, takesNewTurn = false): void {
    const { nowMs, isFull } = this.view;
    const queue = this.#edit();
    const from = this.#tables[item.state];
    if (state === 'cancelled' && item.claim !== undefined && this.view.has('cancel-notices'))
      noteCancelled(queue, item.claim);
    if (state === 'cancelled' && item.claim) beginStopping(this, item);
    if (item.deferredMs !== undefined && (item.claim || isFinished(state)))
      setDeferred(queue, item, undefined);
    const body = isFinished(item.state) || isFinished(state) ? from.body(item.id) : undefined;
    this.#leave(queue, item);
    // Delete the timer before the sequence number changes, because the timer's key includes it.
    if (takesNewTurn) setTimer(this, item);
    if (takesNewTurn || isFinished(item.state)) item.sequence = ++queue.sequence;
    if (isFinished(item.state) || isFinished(state)) {
      // Draining a queue must free space in a full store. Failed items still need their payload.
      const dropsBody = isFull && (state === 'completed' || state === 'cancelled');
      this.#tables[state].add(item, dropsBody ? undefined : body);
      if (isFinished(state) && queue.counts[state] > cachedFinishedMax)
        this.#tables[state].markCold(item.id);
      from.delete(item.id);
    } else from.touch(item.id);
    item.state = state;
    item.sinceMs = nowMs;
    this.#enter(queue, item, timeoutMs);
    if (!isFinished(state)) return;
    queue.totals[state]++;
    queue.retainedBytes[state] += item.bytes;
    this.view.notify(this.#channels.finished);
    finishItem(this, queue, item, state, body);
  }

  /** Changes what decides the index of an item, which keeps its place. */
  reindex(item: RecordItem, fields: Partial<RecordItem>, timeoutMs?: number): void {
    const queue = this.#edit();
    this.touch(item);
    this.#leave(queue, item);
    this.#enter(queue, Object.assign(item, fields), timeoutMs);
  }

  onTimer(): void {
    const queue = this.#edit();
    queue.timerMs = undefined;
    this.#maintain(queue);
    const isUnused =
      queue.timerMs === undefined &&
      !queue.tenancy?.count &&
      Object.keys(queue.settings).length === 0 &&
      itemStates.every((state) => queue.counts[state] === 0);
    if (!isUnused) return;
    this.view.records.delete(this.#stateKey);
    queueNames(this.view).delete(this.name);
    // The totals restart at 0, so wake long polls: comparing with an old total could miss a change.
    this.view.notify(this.#channels.finished);
    this.view.notify(`cancelled/${this.name}`);
  }

  #maintain(queue: QueueState): void {
    maintainRetention(this, queue);
    this.#wakeAfterThrottle(queue);
    this.#notifyReady(queue);
  }

  #enter(queue: QueueState, item: RecordItem, timeoutMs: number | undefined): void {
    const { state } = item;
    queue.counts[state]++;
    if (item.crashes && state === 'waiting' && !item.heldFor && this.view.has('crash-isolation'))
      item.isSuspect = true;
    if (!isFresh(item)) this.#index(state, item.isSpared).add(entryOf(item));
    if (item.isSpared) countSpared(queue, item, 1);
    if (item.heldFor) heldCounts[item.heldFor](this, queue, item, 1);
    this.order.count(queue, item, 1);
    this.order.refresh(queue, item);
    if (timeoutMs !== undefined || item.timerMs !== undefined) setTimer(this, item, timeoutMs);
    this.#notifyReady(queue);
  }

  #leave(queue: QueueState, item: RecordItem): void {
    const { state, claim } = item;
    queue.counts[state]--;
    if (!isFresh(item)) this.#index(state, item.isSpared).delete(entryOf(item));
    this.order.count(queue, item, -1);
    if (item.isSuspect) item.isSuspect = undefined;
    if (item.isSetAside) item.isSetAside = undefined;
    if (item.heldFor) {
      heldCounts[item.heldFor](this, queue, item, -1);
      item.heldFor = undefined;
    }
    if (item.isSpared) {
      countSpared(queue, item, -1);
      item.isSpared = undefined;
    } else if (isFinished(state)) queue.retainedBytes[state] -= item.bytes;
    if (claim === undefined) return;
    item.claim = undefined;
    removeClaim(this.view, this.name, queue, claim);
    if (claim.key !== undefined) this.view.records.delete(claim.key);
  }

  #notifyReady({ lanes }: Readonly<QueueState>): void {
    this.view.notify(this.#channels.ready);
    if (lanes !== undefined) this.view.notify(lanesChannel(this.name));
  }

  #wakeAfterThrottle(queue: QueueState): void {
    const untilMs = throttledUntil(queue.settings.rateLimit, queue.starts, this.view.nowMs);
    if (untilMs !== undefined) armQueue(this, queue, untilMs);
  }

  #edit(): QueueState {
    const known = this.view.records.edit<QueueState | undefined>(this.#stateKey);
    if (known !== undefined) return known;
    queueNames(this.view).add(this.name);
    return this.view.records.set(this.#stateKey, emptyQueue());
  }
}
