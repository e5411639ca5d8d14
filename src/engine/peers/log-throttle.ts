/** Suppresses repeated log messages, because a rejected peer retries indefinitely. */

const AGAIN_MS = 10 * 60_000;
const KEPT_MAX = 256;

export class LogThrottle {
  /** When each peer and message was last logged, oldest first. */
  readonly #saidMs = new Map<string, number>();

  /** Whether this message was not logged for this peer recently. If so, records it as logged. */
  isNew(who: string, what: string, nowMs: number): boolean {
    const key = `${who} ${what}`;
    const saidMs = this.#saidMs.get(key);
    if (saidMs !== undefined && nowMs - saidMs < AGAIN_MS) return false;
    this.#saidMs.delete(key);
    const [oldest] = this.#saidMs.keys();
    if (this.#saidMs.size >= KEPT_MAX) this.#saidMs.delete(oldest!);
    this.#saidMs.set(key, nowMs);
    return true;
  }

  /** Resets a peer that has recovered, so that its next problem is logged. */
  forget(who: string): void {
    for (const key of this.#saidMs.keys()) {
      if (key.startsWith(`${who} `)) this.#saidMs.delete(key);
    }
  }
}
