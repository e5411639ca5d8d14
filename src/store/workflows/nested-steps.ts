/**
 * A step's callback that awaits a nested sleep or wait would keep its worker slot forever. It gets some
 * time after the abort signal, and then the run is abandoned.
 */
import { CancelController } from '../../base/cancel-signal.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { StepHost } from './step-host.ts';

const nestedGraceMs = 30_000;

export function afterNestedGrace({ context, id }: StepHost, abandon: () => void): Cancel {
  const { client, logger } = context.core;
  const cancelled = new CancelController();
  void client.rest(nestedGraceMs, cancelled).then(() => {
    if (cancelled.aborted) return;
    logger.warn(
      { queue: context.name, id },
      'abandoning a step that did not stop: do not call step(), sleep() or waitFor() inside a step',
    );
    abandon();
  });
  return () => cancelled.fire(undefined);
}
