/** An idle worker's wait for items: the leader's long poll, which wakes one worker at a time. */
import { CancelController, type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { whenLaneReady } from '../../primitives/queue/newer-code.ts';
import { whenBatchReady, whenReady, whenStartable } from '../../primitives/queue/ready-polls.ts';
import type { Rule } from '../../primitives/view.ts';
import type { QueueContext } from '../items/queue-context.ts';

/**
 * Resolves when a claim may succeed. Rejects once `quit` has fired.
 * @param awaitsUpload the items that wait for the bucket are no reason to claim
 */
export async function untilReady(
  context: QueueContext,
  quit: CancelSignal,
  awaitsUpload: boolean,
): Promise<void> {
  const { core, queue, newerPolicy } = context;
  const { version } = newerPolicy;
  const until = async <Args>(rule: Rule<Args, true | null>, args: Args, signal: CancelSignal) => {
    while ((await core.executor.poll(rule, args, signal)).value === null);
  };
  const ready = awaitsUpload ? whenStartable : whenReady;
  if (version === undefined) return until(ready, queue, quit);
  const ended = new CancelController();
  const unlisten = whenFired([quit], (reason) => ended.fire(reason));
  try {
    await Promise.race([
      until(ready, queue, ended),
      until(whenLaneReady, { queue, version }, ended),
    ]);
  } finally {
    unlisten();
    ended.fire(undefined);
  }
}

/** Resolves when `size` items are due, or the limits admit no more. Rejects once `quit` has fired. */
export async function untilBatchReady(
  { core, queue, newerPolicy: { version } }: QueueContext,
  quit: CancelSignal,
  wanted: { readonly size: number; readonly awaitsUpload: boolean },
): Promise<void> {
  const args = { queue, version, ...wanted };
  while ((await core.executor.poll(whenBatchReady, args, quit)).value === null);
}
