/** Polls for a condition with a timeout, so that tests need no fixed sleeps. */

/** Far longer than any successful wait takes, even on a busy machine. */
export const patienceMs = 60_000;

/** Store options with which no call or session fails only because the machine is slow. */
export const patientStore = { timeoutMs: patienceMs, sessionTtlMs: patienceMs } as const;

/** A longer gap between polls means that the host was paused. */
const lookMsMax = 1_000;

/** Polls until `condition` holds. On timeout, throws an error that names `what`. */
export async function until(
  what: string,
  condition: () => boolean | Promise<boolean>,
  limitMs = patienceMs,
): Promise<void> {
  const limit = new Limit(limitMs);
  for (let polls = 0; !(await condition()); polls++) {
    if (limit.isOver()) throw new Error(`waited ${limitMs} ms in vain for ${what}`);
    // Poll less often over time: many conditions send requests, which slow down the awaited work.
    await new Promise((resolve) => setTimeout(resolve, Math.min(20 + polls, 100)));
  }
}

/** A timeout that does not count the time during which the host was paused. */
export class Limit {
  #leftMs: number;
  #lookedMs = performance.now();

  constructor(limitMs: number) {
    this.#leftMs = limitMs;
  }

  isOver(): boolean {
    const nowMs = performance.now();
    this.#leftMs -= Math.min(nowMs - this.#lookedMs, lookMsMax);
    this.#lookedMs = nowMs;
    return this.#leftMs < 0;
  }
}
