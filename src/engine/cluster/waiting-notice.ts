/** Logs notices while waiting for peers, at increasing intervals. */
import type { QuorateError } from '../../base/errors.ts';

const FIRST_MS = 1000;
const BETWEEN_MS_MAX = 60_000;

export class WaitingNotice {
  #sinceMs: number;
  #afterMs: number;

  constructor(nowMs: number, firstAfterMs: number = FIRST_MS) {
    this.#sinceMs = nowMs;
    this.#afterMs = firstAfterMs;
  }

  /** Whether a notice is due. If so, it counts as logged, and the interval doubles. */
  isDue(nowMs: number): boolean {
    if (nowMs - this.#sinceMs < this.#afterMs) return false;
    this.#sinceMs = nowMs;
    this.#afterMs = Math.min(2 * this.#afterMs || FIRST_MS, BETWEEN_MS_MAX);
    return true;
  }
}

/** Describes why a peer has not responded. A refused connection is normal on a first start. */
export function whySilent({ code, message }: QuorateError): string {
  return code === 'connection-refused' ? 'not listening yet' : message;
}
