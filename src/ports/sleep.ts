/** Waiting on a clock: for a delay, for a later turn, or for work with a time limit. */
import { assert } from '../base/assert.ts';
import { CancelController, type CancelSignal, whenFired } from '../base/cancel-signal.ts';
import type { Cancel } from './callbacks.ts';
import { type Clock, timerDelayMsMax } from './clock.ts';

/** Like `clock.after`, for a delay of any length, including Infinity. */
export function after(clock: Pick<Clock, 'after'>, delayMs: number, callback: () => void): Cancel {
  if (delayMs <= timerDelayMsMax) return clock.after(Math.max(0, delayMs), callback);
  if (delayMs === Number.POSITIVE_INFINITY) return () => {};
  let cancel = clock.after(timerDelayMsMax, () => {
    cancel = after(clock, delayMs - timerDelayMsMax, callback);
  });
  return () => cancel();
}

/** Resolves after the delay, or as soon as one of the signals fires. */
export function sleep(
  clock: Pick<Clock, 'after'>,
  delayMs: number,
  signals: readonly (CancelSignal | undefined)[] = [],
): Promise<void> {
  return new Promise((resolve) => {
    assert(!Number.isNaN(delayMs), 'invalid delay: NaN ms');
    const cancel = after(clock, delayMs, () => {
      unlisten();
      resolve();
    });
    const unlisten = whenFired(signals, () => {
      cancel();
      resolve();
    });
  });
}

/** Resolves at {@link Clock.endOfTurn}. */
export function endOfTurn(clock: Pick<Clock, 'endOfTurn'>): Promise<void> {
  return new Promise((resolve) => clock.endOfTurn(resolve));
}

/** Resolves at {@link Clock.nextSlice}. */
export function nextSlice(clock: Pick<Clock, 'nextSlice'>): Promise<void> {
  return new Promise((resolve) => clock.nextSlice(resolve));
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

/** Resolves to whether `work`, which must not reject, ends within the limit. */
export async function endsWithin(
  clock: Pick<Clock, 'after'>,
  limitMs: number,
  work: Promise<unknown>,
): Promise<boolean> {
  const ended = new CancelController();
  void work.then(() => ended.fire(undefined));
  await sleep(clock, limitMs, [ended]);
  return ended.aborted;
}
