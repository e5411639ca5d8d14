/**
 * Holds a response back until its session is stored. express-session sends the headers while it writes,
 * and a browser follows a redirect at once. That request would read the old session and bring back its
 * stamp, with which later ones would trust a stale copy.
 */
import type onHeaders from 'on-headers';

export type Response = Parameters<typeof onHeaders>[0];

/** @param writing the session's write in flight; it is asked once, before the first bytes leave */
export function holdResponse(
  response: Response,
  writing: () => Promise<unknown> | undefined,
): void {
  // The stand-in response of a WebSocket's handshake is not a stream.
  if (typeof response.cork !== 'function') return;
  const { write, end } = response;
  let hasAsked = false;
  let held: Promise<void> | undefined;
  const release = (): void => {
    held = undefined;
    response.uncork();
  };
  const ask = (): void => {
    hasAsked = true;
    // The write's own caller gets its error.
    held = writing()?.then(release, release);
    if (held !== undefined) response.cork();
  };
  response.write = (...args: unknown[]) => {
    if (!hasAsked) ask();
    return Reflect.apply(write, response, args);
  };
  response.end = (...args: unknown[]) => {
    if (!hasAsked) ask();
    if (held === undefined) return Reflect.apply(end, response, args);
    // Ending would uncork it. Later handlers must still see that the request has been answered.
    if (!response.headersSent) response.writeHead(response.statusCode);
    held.then(() => Reflect.apply(end, response, args)).catch((error) => response.destroy(error));
    return response;
  };
}
