/** Tells whether any code will hear that a signal fires. */
import { getEventListeners } from 'node:events';

/** Whether the signal has a listener, or `AbortSignal.any()` has derived another from it. */
export function hasFollowers(signal: AbortSignal): boolean {
  if (getEventListeners(signal, 'abort').length > 0) return true;
  // No public API shows derived signals. A test pins the name of Node's field.
  const derived = Object.getOwnPropertySymbols(signal).find(
    ({ description }) => description === 'kDependantSignals',
  );
  return derived !== undefined && Reflect.get(signal, derived)?.size > 0;
}
