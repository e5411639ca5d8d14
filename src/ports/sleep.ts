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
