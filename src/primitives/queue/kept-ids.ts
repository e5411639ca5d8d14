/**
 * The chosen ids of finished items that the default `count` or `bytes` has removed before their `ageMs`.
 * Such an id stays taken, so that a repeated push still does nothing on a busy queue.
 *
 * | Record | Holds |
 * |---|---|
 * | `#kept-id/QUEUE/ID` | the item's final state, when it reached that, and its tenant |
 * | `#kept-ids/QUEUE/STATE` | those ids, oldest first |
 * | `#kept-id-heads` | the oldest time of each such index, to find the oldest id of the store |
 * | `#kept-id-space` | how much space all of them take, and may take |
 */
import { type ByteString, leadingNumber, sortable, sortableLength } from '../byte-string.ts';
import { SortedSet } from '../records/sorted-set.ts';
import type { NativeView } from '../view.ts';
import { type QueueState, queueKey, type RecordItem } from './queue-state.ts';

export const keptStates = ['completed', 'cancelled'] as const;
export type KeptState = (typeof keptStates)[number];
type KeptId = readonly [state: KeptState, sinceMs: number, tenant?: ByteString];

interface Space {
  bytes: number;
  /** The leader's quota. Members can have different ones, so it is logged. */
  quotaBytes: number;
}

/** The queue's record stays while it has any, because its timer is armed. */
interface Queue {
  readonly view: NativeView;
  readonly name: ByteString;
  readonly state: Readonly<QueueState>;
}

const quotaShare = 1 / 8;
export const quotaBytesDefault = 2 * 2 ** 30;
/** More than the longest id needs, so that the ids also shrink to a lowered quota. */
const freedAtOnce = 32;
const spaceKey = '#kept-id-space';

const keyOf = (queue: ByteString, id: ByteString): ByteString => `#kept-id/${queue}/${id}`;
const indexOf = ({ records }: NativeView, queue: ByteString, state: KeptState): SortedSet =>
  new SortedSet(records, `#kept-ids/${queue}/${state}`);
const headsOf = ({ records }: NativeView): SortedSet => new SortedSet(records, '#kept-id-heads');

/** An id is in a record's key and in an index. The rest is their values and the storage's overhead. */
const bytesOf = (queue: ByteString, id: ByteString, tenant = ''): number =>
  2 * id.length + queue.length + tenant.length + 80;

/** The final state of the item that had this id, if the id is kept. */
export function keptStateOf({ view, name, state }: Queue, id: ByteString): KeptState | undefined {
  return state.keptIds ? view.records.get<KeptId>(keyOf(name, id))?.[0] : undefined;
}

/** The tenant of the item that had this id, if the id is kept. */
export function keptTenantOf({ view, name, state }: Queue, id: ByteString): ByteString | undefined {
  return state.keptIds ? view.records.get<KeptId>(keyOf(name, id))?.[2] : undefined;
}

export function keepId(queue: Queue, { id, sinceMs, tenant }: RecordItem, state: KeptState): void {
  const { view, name } = queue;
  freeId(queue, id);
  view.records.create<KeptId>(
    keyOf(name, id),
    tenant === undefined ? [state, sinceMs] : [state, sinceMs, tenant],
  );
  view.records.markCold(keyOf(name, id));
  changeIndex(view, name, state, (index) => index.add(sortable(sinceMs) + id));
  const space = count(view, name, bytesOf(name, id, tenant), 1);
  for (let left = freedAtOnce; left > 0 && space.bytes > space.quotaBytes * quotaShare; left--)
    freeOldest(view);
}

/** Returns whether it was kept. */
export function freeId(queue: Queue, id: ByteString): boolean {
  if (keptStateOf(queue, id) === undefined) return false;
  remove(queue.view, queue.name, id);
  return true;
}

/** The oldest or newest kept id of a state, as its time and the id. */
export function keptEntry({ view, name, state }: Queue, of: KeptState, end: 'oldest' | 'newest') {
  if (!state.keptIds) return undefined;
  const index = indexOf(view, name, of);
  return end === 'oldest' ? index.first() : index.sliceBack('\xff', 1)[0];
}

/**
 * Frees up to `limit` ids whose items finished by `untilMs`, as the entry's budget allows.
 * @returns when the oldest remaining one finished
 */
export function freeIdsUntil(queue: Queue, state: KeptState, untilMs: number, limit: number) {
  const { view, name } = queue;
  for (let freed = 0; ; freed++) {
    const oldest = keptEntry(queue, state, 'oldest');
    if (oldest === undefined) return undefined;
    const sinceMs = leadingNumber(oldest);
    if (sinceMs > untilMs || freed === limit || (freed > 0 && view.isOverBudget)) return sinceMs;
    remove(view, name, oldest.slice(sortableLength));
  }
}

/** The quota that ids and outputs keep to. Undefined until one has been kept. */
export const loggedQuota = ({ records }: Pick<NativeView, 'records'>): number | undefined =>
  records.get<Space>(spaceKey)?.quotaBytes;

/** Like {@link loggedQuota}, but makes the leader log its quota if it has not yet. */
export const useQuota = (view: NativeView): number =>
  loggedQuota(view) ?? editSpace(view).quotaBytes;

export function setQuota(view: NativeView, quotaBytes: number): void {
  editSpace(view).quotaBytes = quotaBytes;
}

function freeOldest(view: NativeView): void {
  const [name, state] = headsOf(view).first()!.slice(sortableLength).split('/') as [
    string,
    KeptState,
  ];
  const id = indexOf(view, name, state).first()!.slice(sortableLength);
  remove(view, name, id);
  const queue = view.records.edit<QueueState>(queueKey(name));
  queue.freedIds = (queue.freedIds ?? 0) + 1;
  view.reportDrop({ queue: name, id, count: 1, reason: 'ids-full' });
}

function remove(view: NativeView, queue: ByteString, id: ByteString): void {
  const [state, sinceMs, tenant] = view.records.get<KeptId>(keyOf(queue, id))!;
  view.records.delete(keyOf(queue, id));
  changeIndex(view, queue, state, (index) => index.delete(sortable(sinceMs) + id));
  count(view, queue, bytesOf(queue, id, tenant), -1);
}

function changeIndex(
  view: NativeView,
  queue: ByteString,
  state: KeptState,
  change: (index: SortedSet) => void,
): void {
  const index = indexOf(view, queue, state);
  const oldestTime = (): string | undefined => index.first()?.slice(0, sortableLength);
  const before = oldestTime();
  change(index);
  const after = oldestTime();
  if (after === before) return;
  if (before !== undefined) headsOf(view).delete(`${before}${queue}/${state}`);
  if (after !== undefined) headsOf(view).add(`${after}${queue}/${state}`);
}

function count(view: NativeView, name: ByteString, bytes: number, change: 1 | -1): Space {
  const queue = view.records.edit<QueueState>(queueKey(name));
  queue.keptIds = (queue.keptIds ?? 0) + change || undefined;
  const space = editSpace(view);
  space.bytes += change * bytes;
  return space;
}

const editSpace = ({ records }: NativeView): Space =>
  records.edit<Space | undefined>(spaceKey) ??
  records.set<Space>(spaceKey, { bytes: 0, quotaBytes: quotaBytesDefault });
