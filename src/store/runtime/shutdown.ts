/**
 * The one sequence that shuts a store down, through the phases of `shutdown-phase.ts`:
 *
 * 1. The member gives its vote away.
 * 2. The application's requests end. Workers go on meanwhile, because a request may be waiting for a job.
 * 3. Workers start nothing new, and running work ends.
 * 4. The jobs that remain are signalled. The application then closes what they depend on.
 * 5. Every handler is signalled, unfinished work is returned, and the store disconnects.
 *
 * `runService()` and the Nest module run it up to step 4, and then call `close()`, which runs it without
 * steps 2 and 4. A step that has been passed takes no time.
 */
import { checkNumber } from '../../base/check-number.ts';
import type { QuorateError } from '../../base/errors.ts';
import { readOptions } from '../../base/known-options.ts';
import type { Clock } from '../../ports/clock.ts';
import { after, endsWithin } from '../../ports/sleep.ts';
import type { Core } from './core.ts';

export const graceMsDefault = 5_000;
/** A short grace period must still leave handlers time to clean up after their signal. */
const drainShareMax = 0.75;
/** How long a removed member's store waits for its last requests: enough for one failover. */
const removedFarewellMs = 3_000;

/** What an application adds to the steps. None of them may reject. */
export interface Application {
  /** Not the store's clock, which stands still in `memoryStore()`. */
  readonly clock: Clock;
  /** Resolves when no request that may need a worker is in flight. */
  requestsEnded(): Promise<unknown>;
  /** Called when workers stop claiming. Resolves when what else may use `drainMs` has ended. */
  drain?(): Promise<unknown>;
  /** Resolves when what the handlers have started, and the store does not track, has ended. */
  settled?(): Promise<unknown>;
}

interface Plan {
  /** For steps 2 and 3 together. Default: the first part of `graceMs`. */
  readonly drainMs: number | undefined;
  /** For handlers after their signal. */
  readonly graceMs: number;
  /** With one, the sequence stops after step 4. */
  readonly application?: Application;
}

/** @throws QuorateError `invalid-config` */
export function readCloseOptions(given: { readonly drainMs?: number; readonly graceMs?: number }) {
  const options = readOptions(given, { drainMs: 'number', graceMs: 'number' });
  checkNumber('drainMs', options.drainMs);
  return options;
}

/** Step 1. The store goes on working, through the other replicas. */
export function retire({ client, leavesCluster }: Core): void {
  if (leavesCluster && !client.closed.aborted) client.backend.retire(true);
}

/** Resolves to whether the handlers have stopped in time. */
export async function shutDown(core: Core, plan: Plan): Promise<boolean> {
  const { phase, tasks, client } = core;
  const { graceMs, application } = plan;
  const drainMs = plan.drainMs ?? Math.min(core.drainMsDefault, drainShareMax * graceMs);
  const { farewellMs } = client.backend;
  retire(core);
  if (core.leavesCluster) tasks.holdRejections();
  phase.advance('unready');

  if (application !== undefined) {
    const { clock } = application;
    const drainEndMs = clock.monotonicMs() + drainMs;
    const cancel = after(clock, drainMs / 2, () => phase.advance('winding-down'));
    await endsWithin(clock, drainMs, application.requestsEnded());
    cancel();
    const leftMs = Math.max(0, drainEndMs - clock.monotonicMs());
    await endsWithin(clock, leftMs, Promise.all([tasks.drain(leftMs), application.drain?.()]));
    const stopped = tasks.interrupt().then(() => application.settled?.());
    return endsWithin(clock, graceMs, stopped);
  }

  const startedMs = core.clock.monotonicMs();
  if (drainMs > 0) await tasks.drain(drainMs);
  const drainedMs = Math.min(drainMs, core.clock.monotonicMs() - startedMs);
  const leftMs = plan.drainMs === undefined ? graceMs - drainedMs : graceMs;
  const haveStopped = await tasks.end(leftMs, farewellMs);
  await disconnect(core, farewellMs);
  return haveStopped;
}

/**
 * Step 5 for a store whose member was removed. The application did not ask for this, so locks and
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
