/** The expiring hit counts that the rate-limit adapters share. */

import { wireDuration } from '../base/check-number.ts';
import { QuorateError } from '../base/errors.ts';
import type { Crypto } from '../ports/crypto.ts';
import { countHits, type Hit, type HitCount } from '../primitives/hit-count.ts';
import { limitPrefix } from '../primitives/record-keys.ts';
import { fittedName, wireName } from '../store/backends/key-layout.ts';
import type { CallOptions } from '../store/runtime/options.ts';
import type { Store } from '../store/store.ts';
import { callOptionsOf } from './options.ts';

export type Penalty = NonNullable<Hit['penalty']>;

interface Change {
  /** Default 1. */
  readonly hits?: number;
  readonly windowMs?: number;
  readonly penalty?: Penalty | undefined;
}

export class HitCounts {
  readonly #store: Store;
  readonly #prefix: string;
  readonly #call: CallOptions;
  readonly #crypto: Crypto;

  constructor(
    store: Store,
    prefix: string,
    options: Pick<CallOptions, 'timeoutMs'>,
    crypto: Crypto,
  ) {
    this.#crypto = crypto;
    this.#store = store;
    this.#prefix = prefix;
    this.#call = callOptionsOf(options);
  }

  /** @returns null if the key has no open window @throws QuorateError `out-of-range` */
  async run(action: Hit['action'], key: string, change: Change = {}): Promise<HitCount | null> {
    const { hits = 1, windowMs = 0, penalty } = change;
    if (!Number.isFinite(hits) || !(windowMs >= 0)) {
      const text = `a rate limit needs a finite cost and a window of 0 ms or more, not ${hits} and ${windowMs}`;
      throw new QuorateError('out-of-range', text);
    }
    const args = {
      // Keys come from requests, so an invalid one is hashed. Rejecting it would fail the request,
      // or let the request escape its limit.
      key: limitPrefix + wireName(fittedName(this.#prefix + key, this.#crypto)),
      action,
      hits,
      windowMs: wireDuration(windowMs),
      // Send no penalty for an infinite limit, which is never exceeded.
      penalty:
        penalty !== undefined && Number.isFinite(penalty.points) && penalty.blockMs > 0
          ? { ...penalty, blockMs: wireDuration(penalty.blockMs) }
          : undefined,
    };
    return (await this.#store.core.executor.run(countHits, args, this.#call)).value;
  }
}
