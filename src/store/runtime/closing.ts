/** The steps of closing a store, on request or because its member was removed. */
import type { QuorateError } from '../../base/errors.ts';
import { wrongValue } from '../../base/known-options.ts';
import { warnOnce } from '../../base/warnings.ts';
import type { Core } from './core.ts';

export const graceMsDefault = 5_000;
/** How long a removed member's store waits for its last requests: enough for one failover. */
const removedFarewellMs = 3_000;

/** Release 0.3 ignored the option, so an invalid value only warns. @throws QuorateError with `strict` */
export function drainMsOf(core: Core, options: { readonly drainMs?: unknown }): number | undefined {
  const { drainMs } = options;
  if (drainMs === undefined || drainMs === null) return undefined;
  if (Number(drainMs) >= 0) return Number(drainMs);
  const error = wrongValue('drainMs', drainMs, 'a number from 0, or Infinity');
  if (core.isStrict) throw error;
  warnOnce(`close() does not drain, because ${error.message}`);
  return undefined;
}

export async function closeStore(core: Core, drainMs: number, graceMs: number): Promise<void> {
  const { client, tasks } = core;
  const { farewellMs } = client.backend;
  if (core.leavesCluster) {
    client.backend.retire(true);
    tasks.holdRejections();
  }
  if (drainMs > 0) await tasks.drain(drainMs);
  await tasks.end(graceMs, farewellMs);
  await disconnect(core, farewellMs);
}

/**
 * Closes a store whose member was removed. The application did not ask for this, so locks and
 * claims are never released while their handlers still run.
 */
export async function closeRemoved(core: Core): Promise<void> {
  const { tasks, sessions, logger } = core;
  if (!(await tasks.stop(graceMsDefault))) {
    logger.warn(
      { graceMs: graceMsDefault },
      'handlers did not finish after the removal; their locks and claims stay held until the session expires',
    );
    sessions.live?.end('the member was removed');
  }
  await disconnect(core, removedFarewellMs);
}

/** Draining is pointless without a member. `close()` still resolves, so only the log shows a failure. */
export function memberStoppedWhileClosing({ tasks, client }: Core, err: QuorateError): void {
  tasks.shortenDrain(0);
  if (err.code === 'closing' || err.code === 'removed-member') return;
  client.backend.logger.error({ err }, 'the member failed while the store was closing');
}

async function disconnect(
  { client, sessions, leavesCluster }: Core,
  farewellMs: number,
): Promise<void> {
  await sessions.end({ timeoutMs: farewellMs }).catch((error: unknown) => {
    client.backend.logger.debug(
      { err: error },
      'could not revoke the session; it will expire after its TTL',
    );
  });
  // Pending calls go on until the member has left or sealed: see `holdRejections`.
  if (!leavesCluster) client.closed.fire(undefined);
  await client.backend.close().finally(() => client.closed.fire(undefined));
}
