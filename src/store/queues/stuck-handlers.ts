/**
 * Frees the slot of a handler that goes on long after its signal. Otherwise each retry of an item that hangs
 * would take another slot, until none is left.
 */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { claimStatus } from '../../primitives/queue/inspect.ts';
import { hasCode } from '../backends/calls/failures.ts';
import type { HeldItem } from '../items/held-item.ts';

const slowToStopMs = 4_000;
const probeTimeoutMs = 1_000;

interface Attempt extends HeldItem {
  readonly steps: { readonly commands: { readonly isWaiting: boolean } } | undefined;
}

/** Resolves to whether the handler must be abandoned. @param ended fires when the handler ends */
export async function isStuck(
  attempt: Attempt,
  abandonAfterMs: number,
  ended: CancelSignal,
): Promise<boolean> {
  const { core, name } = attempt.context;
  const isRunning = (): boolean => !ended.aborted && !core.client.closed.aborted;
  const fields = { ...attempt.logFields, abandonAfterMs };
  const warnAfterMs = abandonAfterMs > slowToStopMs ? slowToStopMs : 0;
  if (warnAfterMs > 0) {
    await core.client.rest(warnAfterMs, ended);
    if (!isRunning()) return false;
    void mayAwaitStore(attempt).then((may) => {
      if (may || !isRunning()) return;
      core.logger.warn(
        fields,
        'a queue handler ignores its signal and still holds a slot: pass the signal to what it awaits',
      );
    });
  }
  await core.client.rest(abandonAfterMs - warnAfterMs, ended);
  if (!isRunning()) return false;
  if (attempt.steps?.commands.isWaiting) {
    core.logger.info(fields, 'freed the slot of an interrupted run that still waits for the store');
    return true;
  }
  core.logger.error(
    fields,
    'abandoned a queue handler that did not stop: its slot is free, but its code may still run',
  );
  core.abandonedHandlers.set(name, (core.abandonedHandlers.get(name) ?? 0) + 1);
  return true;
}

/** In an outage, a handler cannot stop while it awaits a call to the store. Never rejects. */
async function mayAwaitStore({ context, claim, steps, logFields }: Attempt): Promise<boolean> {
  const { core, queue } = context;
  if (steps?.commands.isWaiting) return true;
  try {
    await core.executor.run(claimStatus, { queue, claim }, { timeoutMs: probeTimeoutMs });
    return false;
  } catch (err) {
    if (hasCode(err, 'native-store-required')) return false;
    core.logger.debug({ ...logFields, err }, 'an interrupted handler may be waiting for the store');
    return true;
  }
}
