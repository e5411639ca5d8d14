/** `queue.purge()`, which takes several commands. */
import { readSelection, wrongValue } from '../../base/known-options.ts';
import { sortable } from '../../primitives/byte-string.ts';
import { trimNotices } from '../../primitives/queue/hooks.ts';
import { queueStats } from '../../primitives/queue/inspect.ts';
import type { ItemState } from '../../primitives/queue/lifecycle.ts';
import { type Purged, purgeableStates, purgeItems } from '../../primitives/queue/manage.ts';
import { withOutcome } from '../backends/calls/failures.ts';
import { durationOf } from '../items/options.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { Reply } from '../runtime/calls.ts';
import { fenceOf, type WriteOptions, writeOptionNames } from '../runtime/options.ts';

/** Options of `purge()`. */
export interface PurgeOptions extends WriteOptions {
  /** Deletes only the items that have been in their state for at least this long. Default: all. */
  readonly olderThanMs?: number;
}

/** Returns the number of deleted items. @param newest the index entry of the last item to delete */
export async function purgeQueue(
  { core: { executor }, queue }: Pick<QueueContext, 'core' | 'queue'>,
  state: Exclude<ItemState, 'running'>,
  options: PurgeOptions,
  newest?: string,
): Promise<number> {
  options = readSelection(options, { olderThanMs: 'number' }, writeOptionNames);
  if (!purgeableStates.includes(state))
    throw wrongValue('state', state, `one of ${purgeableStates.join(', ')}`);
  const holding = fenceOf(options.holding);
  const { olderThanMs } = options;
  let deleted = 0;
  let until = newest;
  let trim: Purged['trim'];
  if (olderThanMs !== undefined) {
    const ageMs = durationOf('olderThanMs', olderThanMs);
    const { nowMs } = await executor.run(queueStats, queue, options);
    // An index entry starts with the time at which its item entered the state.
    until = sortable(Math.max(0, Math.floor(nowMs - ageMs) + 1));
  }
  try {
    do {
      const args = { queue, state, until, holding };
      const { value }: Reply<Purged> = await executor.run(purgeItems, args, options);
      deleted += value.count;
      until = value.until;
      // The store may stop being full halfway, with the remaining items copied to the hook's calls.
      // Trimming affects all of them, so it would also take the payloads of younger items.
      if (olderThanMs === undefined) trim ??= value.trim;
    } while (until !== undefined);
    // In this order, a call that becomes due meanwhile is not missed.
    for (const calls of ['delayed', 'waiting'] as const)
      for (let after: string | null = ''; trim !== undefined && after !== null;) {
        const args = { queue, state: trim, calls, after };
        const reply: Reply<string | null> = await executor.run(trimNotices, args, options);
        after = reply.value;
      }
    return deleted;
  } catch (error) {
    throw deleted > 0 ? withOutcome(error, true) : error;
  }
}
