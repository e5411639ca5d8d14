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
  if (signals.some((signal) => getEventListeners(signal, 'abort').some(isNotOfFetch))) onHeard();
  requestErrors.subscribe(onHeard);
  controller.abort(reason);
  requestErrors.unsubscribe(onHeard);
  return signals;
}

/** Node's `fetch()` leaves its listener behind when the request has ended. */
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
