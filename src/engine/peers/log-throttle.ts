/** Suppresses repeated log messages, because a rejected peer retries indefinitely. */

const AGAIN_MS = 10 * 60_000;
const KEPT_MAX = 256;

export class LogThrottle {
  /** When each peer and message was last logged, oldest first. */
  readonly #loggedMs = new Map<string, number>();

  /** Whether this message was not logged for this peer recently. If so, records it as logged. */
  isNew(peer: string, message: string, nowMs: number): boolean {
    const key = `${peer} ${message}`;
    const loggedMs = this.#loggedMs.get(key);
    if (loggedMs !== undefined && nowMs - loggedMs < AGAIN_MS) return false;
    this.#loggedMs.delete(key);
    const [oldest] = this.#loggedMs.keys();
    if (this.#loggedMs.size >= KEPT_MAX) this.#loggedMs.delete(oldest!);
    this.#loggedMs.set(key, nowMs);
    return true;
  }

  /** Resets a peer that has recovered, so that its next problem is logged. */
  forget(peer: string): void {
    for (const key of this.#loggedMs.keys()) {
      if (key.startsWith(`${peer} `)) this.#loggedMs.delete(key);
    }
  }
}
