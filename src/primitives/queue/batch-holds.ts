/** A batch takes no item with steps. Its claim holds such an item back, until a claim for single items releases it. */
import { sortable } from '../byte-string.ts';
import { SortedSet } from '../records/sorted-set.ts';
import type { Items } from './backup-marks.ts';
import { idOfEntry, type QueueState, type RecordItem } from './queue-state.ts';

const withSteps = ({ view, name }: Items) => new SortedSet(view.records, `#with-steps/${name}`);

/** Records that an item is held back for its steps (1), or no longer (-1). */
export function countWithSteps(items: Items, queue: QueueState, item: RecordItem, change: 1 | -1) {
  const entry = sortable(item.pushedMs) + sortable(item.sequence) + item.id;
  if (change === 1) withSteps(items).add(entry);
  else withSteps(items).delete(entry);
  queue.withSteps = (queue.withSteps ?? 0) + change || undefined;
}

/** Call it for each claim of single items. */
export function releaseWithSteps(layout: Items, count: number): void {
  for (let left = count; left > 0 && layout.state.withSteps !== undefined; left--)
    layout.reindex(layout.unfinished(idOfEntry(withSteps(layout).first()!))!, {});
}
