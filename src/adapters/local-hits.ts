/** The hit counts of the rate-limit adapters with `local: true`. */

import { QuorateError } from '../base/errors.ts';
import { wrongValue } from '../base/known-options.ts';
import type { Crypto } from '../ports/crypto.ts';
import { fittedName } from '../store/backends/key-layout.ts';
import {
  checkTuning,
  type Limiter,
  type LimiterTuning,
  tuningNames,
} from '../store/local/limiter.ts';
import type { Store } from '../store/store.ts';

export interface LocalLimit {
  readonly points: number;
  readonly windowMs: number;
}

/** Each length has its own counts, so a length that changes with every request would limit nothing. */
const windowsMax = 64;

export function notLocal(feature: string): QuorateError {
  const text = `a rate limit with \`local: true\` does not support ${feature}: remove one of the two`;
  return new QuorateError('invalid-config', text, { details: { setting: 'local' } });
}

/** The options of the adapters that check theirs. */
export const limitOptionNames = {
  prefix: 'text',
  timeoutMs: 'number',
  local: 'boolean',
  ...tuningNames,
};

/**
 * The limiter's options if an adapter counts in this process, and otherwise undefined.
 *
 * @throws QuorateError `invalid-config`
 */
export function localTuningOf(
  options: LimiterTuning & { readonly local?: unknown },
): LimiterTuning | undefined {
  const { slack, waitMs, whenLate, keysMax } = options;
  const tuning = { slack, waitMs, whenLate, keysMax };
  if (options.local !== true) {
    for (const [name, value] of Object.entries(tuning))
      if (value !== undefined)
        throw wrongValue(name, value, 'left out, or come with `local: true`');
    return undefined;
  }
  checkTuning(tuning);
  return tuning;
}

export class LocalHits {
  readonly #store: Store;
  readonly #name: string;
  readonly #tuning: LimiterTuning;
  readonly #crypto: Crypto;
  /** The limiter last used for each window length. All of one length share their counts. */
  readonly #limiters = new Map<number, { points: number; limiter: Limiter }>();

  constructor(store: Store, prefix: string, tuning: LimiterTuning, crypto: Crypto) {
    this.#tuning = tuning;
    this.#store = store;
    this.#name = fittedName(prefix || '/', crypto);
    this.#crypto = crypto;
  }

  /** @throws QuorateError `invalid-config` */
  limiter({ points, windowMs }: LocalLimit): Limiter {
    const known = this.#limiters.get(windowMs);
    if (known?.points === points) return known.limiter;
    if (known === undefined && this.#limiters.size >= windowsMax)
      throw notLocal(`more than ${windowsMax} window lengths`);
    if (!(windowMs > 0)) throw notLocal(`a window of ${windowMs} ms`);
    const options = { ...this.#tuning, points, perMs: Math.ceil(windowMs) };
    const limiter = this.#store.limiter(this.#name, options).countingDenials();
    this.#limiters.set(windowMs, { points, limiter });
    return limiter;
  }

  /** The libraries compare the hits with the limit themselves, so even an early denial reports more than that. */
  async add(key: string, limit: LocalLimit, cost = 1) {
    const name = fittedName(`:${key}`, this.#crypto);
    const { allowed, used, resetAt } = await this.limiter(limit).take(name, { cost });
    return {
      hits: allowed ? used : Math.max(used, Math.floor(limit.points) + 1),
      leftMs: Math.max(1, Math.ceil(resetAt.getTime() - this.#store.core.clock.wallMs())),
      resetAt,
    };
  }
}
