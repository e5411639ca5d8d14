/** Tells whether any code hears that a signal fires. */
import { channel } from 'node:diagnostics_channel';
import { getEventListeners } from 'node:events';

const requestErrors = channel('undici:request:error');
let fetchListener: string | undefined;

/**
 * Aborts, and calls `onHeard` if that reaches a listener or a request in flight.
 * @returns the signals that have fired, including those of `AbortSignal.any()`
 */
export function abortFollowers(
  controller: AbortController,
  reason: unknown,
  onHeard: () => void,
): AbortSignal[] {
  const signals = [controller.signal, ...derivedFrom(controller.signal)];
  const listeners = signals.flatMap((signal) => getEventListeners(signal, 'abort'));
  const isHeard = listeners.some(isNotOfFetch);
  if (isHeard) onHeard();
  requestErrors.subscribe(onHeard);
  if (isHeard || listeners.length === 0) controller.abort(reason);
  else abortFetches(controller, reason, onHeard);
  requestErrors.unsubscribe(onHeard);
  return signals;
}

/**
 * A `fetch()` that is still connecting reports no request error. Its only trace is that it rewrites the stack of
 * the reason as it rejects. That happens between these two microtasks, in which nothing else reacts.
 */
function abortFetches(controller: AbortController, reason: unknown, onHeard: () => void): void {
  const error: { stack?: unknown } = Object(reason);
  // Such a reason keeps no trace, and running again is the safe side.
  if (!Object.getOwnPropertyDescriptor(error, 'stack')?.configurable) {
    onHeard();
    return controller.abort(reason);
  }
  let before: unknown;
  queueMicrotask(() => {
    before = error.stack;
    error.stack = '';
  });
  controller.abort(reason);
  queueMicrotask(() => {
    if (error.stack !== '') onHeard();
    error.stack = before;
  });
}

/** Node's `fetch()` leaves its listener behind when nobody reads the response. */
function isNotOfFetch(listener: unknown): boolean {
  if (fetchListener === undefined) {
    const { signal } = new AbortController();
    new Request('data:,', { signal });
    fetchListener = String(getEventListeners(signal, 'abort')[0]);
  }
  return String(listener) !== fetchListener;
}

/** What `AbortSignal.any()` reads, instead of `reason`, from a signal that has fired. */
export const hiddenReads = (signal: AbortSignal): symbol[] => nodeFields(signal, 'kReason');

/** Those that have not fired. */
function derivedFrom(signal: AbortSignal): AbortSignal[] {
  const [field] = nodeFields(signal, 'kDependantSignals');
  const derived: Iterable<WeakRef<AbortSignal>> = (field && Reflect.get(signal, field)) ?? [];
  return [...derived].flatMap((each) => each.deref() ?? []).filter(({ aborted }) => !aborted);
}

/** No public API shows what these fields hold, so tests pin their names. */
function nodeFields(signal: AbortSignal, name: string): symbol[] {
  return Object.getOwnPropertySymbols(signal).filter(({ description }) => description === name);
}
