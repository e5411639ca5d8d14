/**
 * Tells a restarted peer from a copy of a running one. Both present a known identity with a new
 * session, so the new link is held back while the established link is pinged. A pong proves that two
 * processes are alive. If the established link closes or times out instead, it was a restart.
 */
import type { Link } from './link.ts';

interface Claim {
  readonly established: Link;
  /**
   * The number of the ping that must be answered. Earlier bytes may come from a process that has
   * since died.
   */
  readonly ping: number;
}

export class IdentityClaims {
  readonly #pending = new Map<Link, Claim>();

  get size(): number {
    return this.#pending.size;
  }

  has(link: Link): boolean {
    return this.#pending.has(link);
  }

  /** Holds `link` back. The caller has just pinged `established`. */
  add(link: Link, established: Link): void {
    this.#pending.set(link, { established, ping: established.pingsSent });
  }

  /**
   * Removes and yields the held links that are now known to be a restart or a copy, oldest first.
   */
  *decided(): Generator<{ readonly link: Link; readonly isDuplicate: boolean }> {
    for (const [link, { established, ping }] of this.#pending) {
      const isDuplicate = established.pongsReceived >= ping;
      if (!isDuplicate && established.state === 'up' && link.state === 'up') continue;
      this.#pending.delete(link);
      if (link.state === 'up') yield { link, isDuplicate };
    }
  }
}
