/** `queue.purge()`, which takes several commands. */
import { trimNotices } from '../../primitives/queue/hooks.ts';
import type { ItemState } from '../../primitives/queue/lifecycle.ts';
import { type Purged, purgeItems } from '../../primitives/queue/manage.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { Reply } from '../runtime/calls.ts';
import { withOutcome } from '../runtime/failures.ts';
import { fenceOf, type WriteOptions } from '../runtime/options.ts';

/** Returns the number of deleted items. */
export async function purgeQueue(
  { core: { executor }, queue }: Pick<QueueContext, 'core' | 'queue'>,
  state: Exclude<ItemState, 'running'>,
  options: WriteOptions,
): Promise<number> {
  const holding = fenceOf(options.holding);
  let deleted = 0;
  let until: string | undefined;
  let trim: Purged['trim'];
  try {
    do {
      const args = { queue, state, until, holding };
      const { value }: Reply<Purged> = await executor.run(purgeItems, args, options);
      deleted += value.count;
      until = value.until;
      // The store may stop being full halfway, with the remaining items copied to the hook's calls.
      trim ??= value.trim;
    } while (until !== undefined);
    // In this order, a call that becomes due meanwhile is not missed.
    for (const calls of ['delayed', 'waiting'] as const)
      for (let after: string | null = ''; trim !== undefined && after !== null; ) {
        const args = { queue, state: trim, calls, after };
        const reply: Reply<string | null> = await executor.run(trimNotices, args, options);
        after = reply.value;
      }
    return deleted;
  } catch (error) {
    throw deleted > 0 ? withOutcome(error, true) : error;
  }
}
