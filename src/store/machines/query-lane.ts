/** Runs a query in its turn, unless its caller has stopped waiting by then. */
import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Lane } from '../../ports/scheduler.ts';
import { after } from '../../ports/sleep.ts';
import { aborted, storeClosed } from '../backends/calls/deadline.ts';

interface QueryLimits {
  readonly signal: CancelSignal | undefined;
  readonly closed: CancelSignal;
  readonly timeoutMs: number;
  /** When the timeout ends, on the monotonic clock. */
  readonly endMs: number;
}

/** @throws QuorateError `timeout`, `aborted`, `closing` */
export function runInLane(
  lane: Lane,
  clock: Clock,
  { signal, closed, timeoutMs, endMs }: QueryLimits,
  query: () => unknown,
): Promise<unknown> {
  const stopped = (): QuorateError => (signal?.aborted ? aborted(signal.reason) : storeClosed());
  if (signal?.aborted || closed.aborted) throw stopped();
  let isWaiting = true;
  const cleanUp: Cancel[] = [];
  const endWait = (): boolean => {
    const wasWaiting = isWaiting;
    isWaiting = false;
    for (const cancel of cleanUp.splice(0)) cancel();
    return wasWaiting;
  };
  const result = lane.run(() => (endWait() ? query() : undefined));
  // Most queries run at once, and need no timer.
  if (!isWaiting) return result;
  return new Promise((resolve, reject) => {
    const giveUp = (error: QuorateError): void => void (endWait() && reject(error));
    const leftMs = Math.max(0, endMs - clock.monotonicMs());
    cleanUp.push(after(clock, leftMs, () => giveUp(crowdedOut(timeoutMs))));
    cleanUp.push(whenFired([signal, closed], () => giveUp(stopped())));
    result.then(resolve, reject);
  });
}

function crowdedOut(timeoutMs: number): QuorateError {
  const text = `the query did not get its turn within ${Math.round(timeoutMs)} ms, because this process runs too many: let viewers share a live query`;
  return new QuorateError('timeout', text);
}
