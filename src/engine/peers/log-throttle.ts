/** Suppresses repeated log messages, because a rejected peer retries indefinitely. */

const AGAIN_MS = 10 * 60_000;
const KEPT_MAX = 256;

export class LogThrottle {
  /** When something was said last of somebody, the oldest first. */
  readonly #saidMs = new Map<string, number>();

  /** Whether it was not said of them lately; it is then taken as said. */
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

  /** They are well again: what happens to them from now on is news. */
  forget(who: string): void {
    for (const key of this.#saidMs.keys()) {
      if (key.startsWith(`${who} `)) this.#saidMs.delete(key);
    }
  }
}
