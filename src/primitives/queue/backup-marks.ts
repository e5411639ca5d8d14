/**
 * An item with a derived id starts only once its push is in the bucket. Otherwise a recovery could lose the
 * push after the item has had its effect, and the parent's next run could give that id to another item.
 *
 * Only workers know about the bucket. A claim that meets such an item holds it back: it stays `waiting`, but
 * cannot start. The reply has a mark for all pushes so far. The worker uploads, and returns the mark with its
 * next claim, which stores it and releases what it covers. A claim without a mark releases every item:
 * its worker has no usable bucket, or is of release 0.9 and waits after the claim.
 */
import { type ByteString, sortable } from '../byte-string.ts';
import { SortedSet } from '../records/sorted-set.ts';
import type { NativeView } from '../view.ts';
import { isDerived } from './incarnation.ts';
import type { BackupMark } from './lifecycle.ts';
import { idOfEntry, type QueueState, queueKey, type RecordItem } from './queue-state.ts';

/** The part of `RecordLayout` that this needs. */
export interface Items {
  readonly view: NativeView;
  readonly name: ByteString;
  readonly state: Readonly<QueueState>;
  unfinished(id: ByteString): RecordItem | undefined;
  reindex(item: RecordItem, fields: Partial<RecordItem>): void;
}

/** How many items one claim holds back, and how many it releases. */
export const movesMax = 256;

/** In push order, so that a mark covers the first ones. */
const heldItems = ({ view, name }: Items) => new SortedSet(view.records, `#unbacked/${name}`);

function covers({ timeMs, sequence }: BackupMark, item: RecordItem): boolean {
  if (item.pushedMs !== timeMs) return item.pushedMs < timeMs;
  // An item that has run may have taken a new sequence number.
  return item.sequence <= sequence || item.startedMs !== undefined;
}

export function needsUpload({ backedUp }: Readonly<QueueState>, item: RecordItem): boolean {
  return isDerived(item.id) && !item.hasChosenId && !(backedUp && covers(backedUp, item));
}

/** Returns whether it did. Suspects and the items of a lane would lose their place, so they wait after the claim. */
export function holdBack(items: Items, item: RecordItem): boolean {
  if (item.isSuspect || item.isSetAside || !needsUpload(items.state, item)) return false;
  items.reindex(item, { heldFor: 'backup' });
  return true;
}

/** Records that an item is held back (1), or no longer (-1). */
export function countHeld(items: Items, queue: QueueState, item: RecordItem, change: 1 | -1): void {
  const entry = sortable(item.pushedMs) + sortable(item.sequence) + item.id;
  if (change === 1) heldItems(items).add(entry);
  else heldItems(items).delete(entry);
  queue.awaitingBackup = (queue.awaitingBackup ?? 0) + change || undefined;
}

/** Call it for each claim. Returns false if it has left items for the next claim to release. */
export function releaseHeld(items: Items, mark: BackupMark | undefined): boolean {
  if (mark !== undefined) storeMark(items, mark);
  for (let moves = 0; items.state.awaitingBackup !== undefined; moves++) {
    const item = items.unfinished(idOfEntry(heldItems(items).first()!))!;
    if (mark !== undefined && needsUpload(items.state, item)) break;
    if (moves === movesMax || (moves > 0 && items.view.isOverBudget)) return false;
    items.reindex(item, {});
  }
  return true;
}

function storeMark({ view, name, state }: Items, { timeMs, sequence }: BackupMark): void {
  const known = state.backedUp ?? { timeMs: 0, sequence: 0 };
  const isNewer = timeMs === known.timeMs ? sequence > known.sequence : timeMs > known.timeMs;
  // One from before a restore can be ahead of this history, and would cover its later pushes.
  if (!isNewer || timeMs > view.nowMs || sequence > state.sequence) return;
  const queue = view.records.edit<QueueState | undefined>(queueKey(name));
  if (queue !== undefined) queue.backedUp = { timeMs, sequence };
}

/** The mark for all pushes so far, if any item is held back. */
export function wantedMark({ view, state }: Items): BackupMark | undefined {
  if (state.awaitingBackup === undefined) return undefined;
  return { timeMs: view.nowMs, sequence: state.sequence };
}
