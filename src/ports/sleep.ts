/** Waiting on a clock, for code that uses promises. */
import { type CancelSignal, whenFired } from '../base/cancel-signal.ts';
import { type Clock, timerDelayMsMax } from './clock.ts';

/** Resolves after the delay, or as soon as one of the signals fires. */
export function sleep(
  clock: Pick<Clock, 'after'>,
  delayMs: number,
  signals: readonly (CancelSignal | undefined)[] = [],
): Promise<void> {
  return new Promise((resolve) => {
    const cancel = clock.after(Math.min(Math.max(0, delayMs), timerDelayMsMax), () => {
      unlisten();
      resolve();
    });
    const unlisten = whenFired(signals, () => {
      cancel();
      resolve();
    });
  });
}

/** Settles like `work`, or resolves with undefined after the limit. The work is not cancelled. */
export function waitAtMost<Value>(
  clock: Pick<Clock, 'after'>,
  limitMs: number,
  work: Promise<Value>,
): Promise<Value | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(limitMs, () => resolve(undefined));
    work.finally(cancel).then(resolve, reject);
  });
}
