/**
 * Waits for the bucket after the claim, where `backup-wait.ts` could not do so before it: below its level,
 * and for the rare item that a claim cannot hold back. That takes a slot, so with manual recovery only the
 * items of a list wait here.
 */
import { CancelController, type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { isDerived } from '../../primitives/queue/incarnation.ts';
import { claimStatus } from '../../primitives/queue/inspect.ts';
import { backUpPush, isBackedUp } from '../items/push-backups.ts';
import type { StepHost } from '../workflows/step-host.ts';
import { isOneOfSeveral } from '../writes/derived-ids.ts';
import { mayWaitForBucket, unlessFailing } from './failing-bucket.ts';

export function mustAwaitBackup(host: StepHost): boolean {
  const { context, claim, details } = host;
  if (details.mayStart || !mayWaitForBucket(context.core)) return false;
  if (!isDerived(claim.id) || isBackedUp(host)) return false;
  return context.core.executor.cluster.recoversAutomatically || isOneOfSeveral(claim.id, details);
}

/** Resolves to whether the handler may start. It is false as soon as a signal fires. */
export async function awaitBackup(
  host: StepHost,
  signals: readonly CancelSignal[],
): Promise<boolean> {
  const { core, queue } = host.context;
  const { client, executor } = core;
  const stopped = new CancelController();
  const unlisten = whenFired(signals, (reason) => stopped.fire(reason));
  const task = {
    action: 'back up the push of a queue item',
    fields: host.logFields,
    signal: stopped,
  };
  const whenStopped = new Promise<undefined>((resolve) =>
    whenFired([stopped], () => resolve(undefined)),
  );
  const isHeld = client.persist(task, async () => {
    await unlessFailing(core, backUpPush(host));
    // An upload also succeeds on the cluster that a recovery has started, which lacks the claim.
    const { value } = await executor.run(claimStatus, { queue, claim: host.claim });
    if (value !== 'held') host.lose(value === 'cancelled');
    return value === 'held';
  });
  try {
    return (await Promise.race([isHeld, whenStopped])) === true;
  } finally {
    unlisten();
  }
}
