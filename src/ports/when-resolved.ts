/**
 * Listens to a long-lived promise. `then()` and `Promise.race()` cannot be undone, so each call would
 * hold its callbacks until that promise settles.
 */
import { CancelController } from '../base/cancel-signal.ts';
import type { Cancel } from './callbacks.ts';

const signals = new WeakMap<Promise<unknown>, CancelController>();

/**
 * Calls `listener` once `promise` has resolved, and never synchronously. The promise must not reject.
 * @returns a function that stops listening, and releases the listener
 */
export function whenResolved<Value>(
  promise: Promise<Value>,
  listener: (value: Value) => void,
): Cancel {
  const signal = signals.get(promise) ?? signalOf(promise);
  const subscription = signal.subscribe((value) => listener(value as Value));
  return () => subscription.cancel();
}

function signalOf(promise: Promise<unknown>): CancelController {
  const signal = new CancelController();
  signals.set(promise, signal);
  void promise.then((value) => {
    signals.delete(promise);
    signal.fire(value);
  });
  return signal;
}
