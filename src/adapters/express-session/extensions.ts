/** Extends unchanged sessions in the background. Their copies stay in use, so pages load in an outage. */
import { ChurnMap } from '../../base/churn-map.ts';
import { hasCode } from '../../store/backends/calls/failures.ts';
import type { RetryingClient } from '../../store/backends/calls/retrying-client.ts';
import type { OpenSession } from './open-session.ts';
import type { Seen, SessionMap } from './session-map.ts';
import { type SessionContent, withCookieOf } from './stored-sessions.ts';

/** Further extensions are left to later requests, which bounds them in an outage. */
const inFlightMax = 1_000;
/** With less than this left, the browser's next request could find the session expired. */
const urgentMs = 1_000;

export class Extensions {
  readonly #client: RetryingClient;
  readonly #map: SessionMap<SessionContent>;
  readonly #inFlight = new ChurnMap<string, Promise<void>>();
  readonly #extended = new WeakSet<Seen>();

  constructor(client: RetryingClient, map: SessionMap<SessionContent>) {
    this.#client = client;
    this.#map = map;
  }

  /** Returns a promise if the response must wait for the extension. It never rejects. */
  extend(open: OpenSession, seen: Seen): Promise<void> | undefined {
    const isUrgent = this.#map.leftMs(seen) < urgentMs;
    const mayStart = isUrgent || this.#inFlight.size < inFlightMax;
    if (mayStart && !this.#inFlight.get(open.id))
      this.#inFlight.set(open.id, this.#send(open, seen));
    return isUrgent ? this.#inFlight.get(open.id) : undefined;
  }

  async #send({ id, ttlMs, cookiePart }: OpenSession, seen: Seen): Promise<void> {
    // An object that outlives its request, as for a WebSocket, has an old revision after one extension.
    const options = this.#extended.has(seen) ? {} : { seen };
    this.#extended.add(seen);
    try {
      await this.#map.touch(id, ttlMs, withCookieOf(cookiePart), options);
    } catch (error) {
      this.#client.report({ action: 'extend a session' }, error, hasCode(error, 'closing'));
    }
    this.#inFlight.take(id);
  }
}
