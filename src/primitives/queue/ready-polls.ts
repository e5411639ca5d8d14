/** The long polls with which an idle worker waits for an item. */
import * as is from '../shape.ts';
import { rule } from '../view.ts';
import { isFull } from './batches.ts';
import { openNativeQueue } from './open-queue.ts';
import type { RecordLayout } from './record-layout.ts';

function hasStartable(layout: RecordLayout): boolean {
  const suspect = layout.firstSuspect(true);
  return (suspect !== undefined && layout.mayStart(suspect)) || layout.nextRegular() !== undefined;
}

/** The long poll of idle workers. Only one is woken at a time, so they do not race for an item. */
export const whenReady = rule({
  name: 'queue-ready',
  since: 'always',
  query: true,
  args: is.name,
  channel: (queue) => `ready/${queue}`,
  wakesOne: true,
  run(view, queue): true | null {
    const layout = openNativeQueue(view, 'read', queue, 'long polls');
    // The worker that has held an item back may have stopped.
    const { awaitingBackup, withSteps } = layout.state;
    return hasStartable(layout) || (awaitingBackup ?? withSteps) !== undefined ? true : null;
  },
});

/**
 * Like {@link whenReady}, but ignores suspects (items retried after a crash), for a worker that may
 * not run one now.
 */
export const whenRegularReady = rule({
  ...whenReady,
  name: 'queue-regular-ready',
  // Wake all waiters. If only one woke and it was this kind, nobody would take a crash-interrupted
  // item.
  wakesOne: false,
  since: 'crash-isolation',
  run: (view, queue): true | null =>
    openNativeQueue(view, 'read', queue, 'long polls').nextRegular() === undefined ? null : true,
});

/** Like {@link whenReady}, for a worker that already knows that items wait for the bucket. */
export const whenStartable = rule({
  ...whenRegularReady,
  name: 'queue-startable',
  since: 'backup-marks',
  run(view, queue): true | null {
    const layout = openNativeQueue(view, 'read', queue, 'long polls');
    return hasStartable(layout) || layout.state.withSteps !== undefined ? true : null;
  },
});

/** The long poll of a worker that takes batches. It wakes them all, because a woken one may still wait. */
export const whenBatchReady = rule({
  name: 'queue-batch-ready',
  since: 'batches',
  query: true,
  args: is.object({
    queue: is.name,
    /** 1 to hear of the first item. */
    size: is.between(1, 1_000),
    version: is.optional(is.count),
    /** The items that wait for the bucket are no reason to claim. */
    awaitsUpload: is.flag,
  }),
  channel: ({ queue }) => `ready/${queue}`,
  run(view, { queue, size, version, awaitsUpload }): true | null {
    const layout = openNativeQueue(view, 'read', queue, 'long polls');
    if (!awaitsUpload && layout.state.awaitingBackup !== undefined) return true;
    const suspect = layout.firstSuspect(true, version);
    if (suspect !== undefined && layout.mayStart(suspect)) return true;
    const first = layout.nextRegular(version);
    return first !== undefined && isFull(layout, first, size) ? true : null;
  },
});
