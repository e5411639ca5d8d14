/** The rules for managing a queue from any process: settings, retry, discard and cancel. */
import { checkFence, fenceShape } from '../fence.ts';
import * as is from '../shape.ts';
import { rule } from '../view.ts';
import { openNativeQueue, openQueue } from './open-queue.ts';
import { settingsShape } from './queue-state.ts';

const itemShape = is.object({ queue: is.name, id: is.name, holding: is.optional(fenceShape) });

/** Changes the given settings and keeps the others. */
export const configureQueue = rule({
  name: 'queue-configure',
  args: is.object({ queue: is.name, settings: settingsShape, holding: is.optional(fenceShape) }),
  run(view, { queue, settings, holding }): null {
    const feature = `the queue setting \`${Object.keys(settings).join('`, `')}\``;
    const layout = openNativeQueue(view, 'write', queue, feature);
    checkFence(view, holding);
    layout.configure(settings);
    return null;
  },
});

/** Gives a failed item all its attempts again. */
export const retryItem = rule({
  name: 'retry',
  args: itemShape,
  run(view, { queue, id, holding }): boolean {
    const layout = openQueue(view, queue);
    checkFence(view, holding);
    const item = layout.failed(id);
    if (item === undefined) return false;
    item.attempts = 0;
    item.error = undefined;
    item.stack = undefined;
    layout.requeue(item, 0);
    return true;
  },
});

export const discardItem = rule({
  name: 'discard',
  args: itemShape,
  run(view, { queue, id, holding }): boolean {
    const layout = openQueue(view, queue);
    checkFence(view, holding);
    const item = layout.failed(id);
    if (item !== undefined) layout.remove(item);
    return item !== undefined;
  },
});

/** Cancels an unfinished item. Its claim ends with it, so a running handler cannot commit. */
export const cancelItem = rule({
  name: 'cancel',
  args: itemShape,
  run(view, { queue, id, holding }): boolean {
    const layout = openNativeQueue(view, 'write', queue, 'cancel()');
    checkFence(view, holding);
    const item = layout.get('waiting', id);
    if (item !== undefined) layout.move(item, 'cancelled');
    return item !== undefined;
  },
});
