/** Waits for a condition on members, groups or configurations. */
import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { whenResolved } from '../../ports/when-resolved.ts';

/** The member whose view of the membership is watched. */
export interface MembershipHost {
  /** Calls `listener` after each change. Returns a function that unsubscribes. */
  onMembership(listener: () => void): () => void;
  after(delayMs: number, callback: () => void): Cancel;
  /** Settles when the member has stopped, after which nothing changes. */
  readonly closed: Promise<unknown>;
}

/**
 * Evaluates `condition` now and after each change. Rejects if it throws.
 * @throws QuorateError `closing` if the host stops first
 */
export async function untilMembership(
  host: MembershipHost,
  condition: () => boolean,
  limits: { readonly limitMs: number; readonly signal?: CancelSignal | undefined },
): Promise<'holds' | 'late' | 'aborted'> {
  const { limitMs, signal } = limits;
  const stops: (() => void)[] = [];
  const found = new Promise<'holds' | 'late' | 'aborted'>((resolve, reject) => {
    const check = (): void => {
      try {
        if (condition()) resolve('holds');
      } catch (error) {
        reject(error as Error);
      }
    };
    stops.push(
      host.after(limitMs, () => resolve('late')),
      host.onMembership(check),
      whenFired([signal], () => resolve('aborted')),
    );
    const closing = new QuorateError('closing', 'this member has closed', { maybeApplied: true });
    stops.push(whenResolved(host.closed, () => reject(closing)));
    check();
  });
  return found.finally(() => {
    for (const stop of stops) stop();
  });
}
