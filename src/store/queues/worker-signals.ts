/** The two steps of stopping a worker. Without a drain, both happen at once. */
import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { after } from '../../ports/sleep.ts';
import { aborted } from '../backends/calls/deadline.ts';
import type { Core } from '../runtime/core.ts';
import { HandlerSignal } from '../runtime/handler-signal.ts';

export interface WorkerSignals {
  /** Fires when the worker must stop claiming items. */
  readonly quit: CancelController;
  /** Fires when the worker must abort the signals of its running handlers. */
  readonly stop: CancelController;
  /** Whether half of the time between the two has passed. */
  readonly isDrainEnding: () => boolean;
  /** The handler whose signal the worker was given, as in `lead(name, ({ signal }) => queue.work(…, { signal }))`. */
  readonly outer: HandlerSignal | undefined;
}

/** Call `dispose` when the worker has ended. */
export function workerSignals(
  { tasks, phase, clock }: Core,
  signal: AbortSignal | undefined,
  drainMs: number,
): WorkerSignals & { dispose(): void } {
  const quit = new CancelController();
  const stop = new CancelController();
  const stopNow = (reason: unknown): void => {
    stop.fire(reason);
    quit.fire(reason);
  };
  let cancelTimer = (): void => {};
  let halfwayMs = Number.POSITIVE_INFINITY;
  const isDrainEnding = (): boolean =>
    quit.aborted && clock.monotonicMs() >= Math.min(halfwayMs, tasks.drainHalfwayMs);
  const listeners = [
    whenFired([phase.signal('interrupted')], stopNow),
    whenFired([phase.signal('draining')], (reason) => quit.fire(reason)),
    whenFired([signal], (cause) => {
      const reason = aborted(cause);
      if (drainMs === 0) return stopNow(reason);
      halfwayMs = clock.monotonicMs() + drainMs / 2;
      cancelTimer = after(clock, drainMs, () => stop.fire(reason));
      quit.fire(reason);
    }),
  ];
  const dispose = (): void => {
    for (const unlisten of listeners) unlisten();
    cancelTimer();
    // Fire `stop` even after a clean drain, to end the long polls that the worker still has open.
    if (quit.aborted) stop.fire(quit.reason);
  };
  return { quit, stop, isDrainEnding, outer: HandlerSignal.of(signal), dispose };
}
