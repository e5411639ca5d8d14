/**
 * The store operations that manage a queue from any process: settings, retry, discard, cancel and
 * purge.
 */

import { leadingNumber, sortableLength } from '../byte-string.ts';
import { checkFence, fenceShape } from '../fence.ts';
import { eraseEndedOutput } from '../output/item-events.ts';
import { armShelf } from '../output/shelves.ts';
import * as is from '../shape.ts';
import { native, rule } from '../view.ts';
import { checkKeyChoice, checkRewind, resetAttempts, rewind } from '../workflow/rewind.ts';
import { keyChoices } from '../workflow/step-keys.ts';
import { isUnseen } from './item-stamp.ts';
import { freeId, freeIdsUntil, keptEntry } from './kept-ids.ts';
import { itemStates } from './lifecycle.ts';
import { type HookState, noticeQueueOf, subscriptionKey } from './notices.ts';
import { openNativeQueue, openQueue } from './open-queue.ts';
import {
  isFinished,
  type QueueState,
  queueKey,
  type RecordItem,
  settingsShape,
} from './queue-state.ts';
import { RecordLayout } from './record-layout.ts';

const itemFields = {
  queue: is.name,
  id: is.name,
  holding: is.optional(fenceShape),
  /** An `itemStamp`, which the item must still have. */
  seen: is.optional(is.text),
};
const itemShape = is.object(itemFields);

/**
 * Changes the given settings and keeps the others. Only a worker replaces what a worker has stored: the first
 * push of an old replica can come long after a deploy has changed a limit.
 */
export const configureQueue = rule({
  name: 'queue-configure',
  since: 'always',
  args: is.object({
    queue: is.name,
    settings: settingsShape,
    holding: is.optional(fenceShape),
    isWorker: is.optional(is.flag),
    /** Changes no setting that is stored. */
    ifUnset: is.optional(is.flag),
  }),
  needs({ settings, isWorker, ifUnset }) {
    const { tenantConcurrency, tenantRateLimit, tenantSizeMax } = settings;
    if ((tenantConcurrency ?? tenantRateLimit ?? tenantSizeMax) !== undefined) return 'tenants';
    if ((isWorker ?? ifUnset) !== undefined) return 'worker-settings';
    if ((settings.keepOutput ?? settings.hasOutput) !== undefined) return 'output';
    if (settings.limitsIds !== undefined) return 'kept-ids';
    return settings.versionTimeoutMs === undefined ? undefined : 'item-versions';
  },
  // Pushes that were already accepted depend on it.
  isEssential: () => true,
  run(view, { queue, settings, holding, isWorker, ifUnset }): null {
    const feature = `the queue setting \`${Object.keys(settings).join('`, `')}\``;
    const layout = openNativeQueue(view, 'write', queue, feature);
    checkFence(view, holding);
    const { workerSettings = [], settings: stored } = layout.state;
    // It says how to read `keepCompleted`, so the two change together.
    const ownerOf = (name: string): string => (name === 'limitsIds' ? 'keepCompleted' : name);
    const isKept = (name: string): boolean =>
      ifUnset
        ? stored[name as keyof typeof stored] !== undefined
        : !isWorker && workerSettings.includes(name);
    const allowed = Object.entries(settings).filter(([name]) => !isKept(ownerOf(name)));
    layout.configure(Object.fromEntries(allowed));
    if (isWorker) {
      const names = new Set([...workerSettings, ...Object.keys(settings)]);
      names.delete('paused');
      layout.view.records.edit<QueueState>(queueKey(queue)).workerSettings = [...names];
    }
    if (settings.keepOutput !== undefined) armShelf(layout.view, queue);
    return null;
  },
});

/** Gives a failed item all its attempts again. */
export const retryItem = rule({
  name: 'retry',
  since: 'always',
  args: is.object({
    ...itemFields,
    from: is.optional(is.text),
    keys: is.optional(is.oneOf(keyChoices)),
  }),
  needs({ from, keys, seen }) {
    if (seen !== undefined) return 'item-stamps';
    if (keys !== undefined) return 'step-keys';
    return from === undefined ? undefined : 'rewinding-retries';
  },
  run(view, { queue, id, holding, from, keys, seen }): boolean {
    if (from !== undefined) native(view, 'the retry option `from`');
    const layout = openQueue(view, queue);
    checkFence(view, holding);
    const item = layout.failed(id);
    if (item === undefined || isUnseen(item as RecordItem, seen)) return false;
    const rewinds = layout instanceof RecordLayout && view.has('rewinding-retries');
    if (rewinds) checkRewind(layout, item as RecordItem, from);
    const mayNeedKeys = from !== undefined && keys === undefined && view.has('step-keys');
    if (rewinds && mayNeedKeys) checkKeyChoice(layout, item as RecordItem, from);
    resetAttempts(item);
    layout.requeueInTurn(item, 0);
    if (rewinds) rewind(layout, item as RecordItem, from, keys);
    return true;
  },
});

/** Deletes a finished item and its output, which frees its id. */
export const discardItem = rule({
  name: 'discard',
  since: 'always',
  args: itemShape,
  needs: ({ seen }) => (seen === undefined ? undefined : 'item-stamps'),
  run(view, { queue, id, holding, seen }): boolean {
    const layout = openQueue(view, queue);
    checkFence(view, holding);
    const freesAny = layout instanceof RecordLayout && view.has('purging');
    const item = layout.failed(id) ?? (freesAny ? layout.completedOrCancelled(id) : undefined);
    if (isUnseen(item as RecordItem | undefined, seen)) return false;
    if (item !== undefined) layout.remove(item);
    const hadOutput = freesAny && eraseEndedOutput(layout, id);
    return item !== undefined || (freesAny && freeId(layout, id)) || hadOutput;
  },
});

/** Cancels an unfinished item. Its claim ends with it, so a running handler cannot commit. */
export const cancelItem = rule({
  name: 'cancel',
  since: 'always',
  args: itemShape,
  needs: ({ seen }) => (seen === undefined ? undefined : 'item-stamps'),
  run(view, { queue, id, holding, seen }): boolean {
    const layout = openNativeQueue(view, 'write', queue, 'cancel()');
    checkFence(view, holding);
    const item = layout.unfinished(id);
    if (isUnseen(item, seen)) return false;
    if (item !== undefined) layout.move(item, 'cancelled');
    return item !== undefined;
  },
});

export const purgeableStates = itemStates.filter((state) => state !== 'running');
export const purgedPerCall = 250;

export interface Purged {
  readonly count: number;
  /** Pass this to the next call to continue the purge; absent when the purge is complete. */
  readonly until?: string | undefined;
  /** The store was full, and this hook has calls that hold copies of items: see `trimNotices`. */
  readonly trim?: HookState;
}

/**
 * Deletes the oldest items in a state, up to the index entry `until`. By default, `until` is the
 * newest entry at the first call, so a purge ends even while items keep arriving. Unfinished items
 * are cancelled first.
 */
export const purgeItems = rule({
  name: 'purge',
  since: 'purging',
  args: is.object({
    queue: is.name,
    state: is.oneOf(purgeableStates),
    until: is.optional(is.text),
    holding: is.optional(fenceShape),
  }),
  run(view, { queue, state, until: given, holding }): Purged {
    const layout = openNativeQueue(view, 'write', queue, 'purge()');
    checkFence(view, holding);
    const keepsIds = state === 'completed' || state === 'cancelled';
    const until =
      given ??
      layout.entries(state, 1, undefined, true)[0] ??
      (keepsIds ? keptEntry(layout, state, 'newest') : undefined) ??
      '';
    if (keepsIds && until !== '') {
      // A bare time, from `olderThanMs`, comes before the entries of that millisecond.
      const untilMs = leadingNumber(until) - (until.length > sortableLength ? 0 : 1);
      if (
        (freeIdsUntil(layout, state, untilMs, purgedPerCall) ?? Number.POSITIVE_INFINITY) <= untilMs
      )
        return { count: 0, until };
    }
    const hook = state === 'failed' ? state : 'cancelled';
    const trims =
      layout.view.isFull &&
      view.has('trimmed-hook-calls') &&
      state !== 'completed' &&
      layout.view.records.get(subscriptionKey(noticeQueueOf(queue, hook))) !== undefined;
    const more = trims ? ({ trim: hook } as const) : {};
    for (let count = 0; ; count++) {
      const [entry] = layout.entries(state, 1);
      if (entry === undefined || entry > until) return { count, ...more };
      if (count === purgedPerCall || (count > 0 && layout.view.isOverBudget))
        return { count, until, ...more };
      const item = isFinished(state) ? undefined : layout.at(state, entry);
      if (isFinished(state)) layout.removeEntry(state, entry);
      else if (item === undefined) layout.removeStaleEntry(state, entry);
      else {
        layout.move(item, 'cancelled');
        const retained = layout.completedOrCancelled(item.id);
        if (retained !== undefined) layout.remove(retained);
      }
    }
  },
});
