/** Stops waiting for work that cannot be cancelled. */
import { type CancelSignal, whenFired } from '../base/cancel-signal.ts';

/** Rejects with the signal's reason when it fires. Work that has started runs to its end. */
export function untilAborted<Value>(
  signal: CancelSignal | undefined,
  work: () => Promise<Value>,
): Promise<Value> {
  return new Promise((resolve, reject) => {
    const unlisten = whenFired([signal], reject);
    if (signal?.aborted !== true) Promise.resolve(work()).then(resolve, reject).finally(unlisten);
  });
}
