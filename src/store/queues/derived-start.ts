/**
 * Starts an item with a derived id only once its push is in the bucket. Otherwise a recovery could lose the
 * push after the item has had its effect, and the parent's next run could give that id to another item.
 *
 * A manual recovery may lose more anyway, so there only the items of a list wait, and not for a failing bucket.
 */
import { CancelController, type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { after } from '../../ports/sleep.ts';
import { claimStatus } from '../../primitives/queue/inspect.ts';
import { backUpPush, flushesOf, isBackedUp } from '../items/push-backups.ts';
import type { Core } from '../runtime/core.ts';
import { perStore } from '../runtime/per-store.ts';
import type { StepHost } from '../workflows/step-host.ts';
import { isDerived, isOneOfSeveral } from '../writes/derived-ids.ts';

/** An upload that takes longer counts as failing. */
const uploadMsMax = 3_000;

const bucketOf = perStore(() => ({ isFailing: false }));

export function mustAwaitBackup(host: StepHost): boolean {
  const { context, claim, details } = host;
  // It is undefined without `cluster`.
  const { recoversAutomatically } = context.core.executor.cluster;
  if (recoversAutomatically === undefined || !isDerived(claim.id) || isBackedUp(host)) return false;
  return (
    recoversAutomatically ||
    (isOneOfSeveral(claim.id, details) && !bucketOf(context.core).isFailing)
  );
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
    await (executor.cluster.recoversAutomatically ? backUpPush(host) : tryBackUp(host));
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

function tryBackUp(host: StepHost): Promise<void> {
  const { core } = host.context;
  return new Promise((resolve) => {
    const giveUp = (err?: unknown): void => {
      noteFailing(core, err);
      resolve();
    };
    const cancel = after(core.clock, uploadMsMax, giveUp);
    backUpPush(host).then(resolve, giveUp).finally(cancel);
  });
}

/** No item waits until an upload has succeeded again. */
function noteFailing(core: Core, err: unknown): void {
  const bucket = bucketOf(core);
  if (bucket.isFailing || core.client.closed.aborted) return;
  bucket.isFailing = true;
  core.logger.warn(
    { err },
    'the bucket is failing or slow, so pushed items start before they are backed up',
  );
  void core.client
    .persist({ action: 'upload to the bucket' }, () => flushesOf(core).paced.upload({}))
    .then(() => {
      bucket.isFailing = false;
    });
}
