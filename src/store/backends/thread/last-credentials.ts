/** Keeps the worker's bucket requests going while the main thread, which has the credentials, is blocked. */
import type { Clock } from '../../../ports/clock.ts';

const lateAfterMs = 50;
/** A provider that hangs is called again after this time. */
const askAgainMs = 10_000;

/** Asks for every request, so that new credentials apply at once, but doesn't wait while the last ones are valid. */
export function withLastCredentials(
  ask: () => Promise<unknown>,
  clock: Clock,
): () => Promise<unknown> {
  let last: { readonly value: unknown; readonly expiresMs: number } | undefined;
  let asking: { readonly reply: Promise<unknown>; readonly sinceMs: number } | undefined;
  const refresh = async (): Promise<unknown> => {
    try {
      const value = await ask();
      last = { value, expiresMs: Object(value).expiration || Infinity };
      return value;
    } catch (error) {
      // The callers may have gone on, so make the next one wait and see the error.
      if (last?.expiresMs === Infinity) last = undefined;
      throw error;
    } finally {
      asking = undefined;
    }
  };
  return () => {
    const nowMs = clock.monotonicMs();
    if (asking === undefined || nowMs - asking.sinceMs >= askAgainMs)
      asking = { reply: refresh(), sinceMs: nowMs };
    const { reply, sinceMs } = asking;
    return new Promise((resolve, reject) => {
      const cancel = clock.after(Math.max(0, sinceMs + lateAfterMs - nowMs), () => {
        if (last !== undefined && clock.wallMs() < last.expiresMs) resolve(last.value);
      });
      void reply.then(resolve, reject).finally(cancel);
    });
  };
}
