/** A rate limit that each process decides by itself, within a stated error. */

import { checkInteger, checkNumber, durationMsMax } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { type NamesOf, readOptions } from '../../base/known-options.ts';
import { quotable } from '../../base/quoting.ts';
import { storeClosed } from '../backends/calls/deadline.ts';
import { wireName } from '../backends/key-layout.ts';
import type { LimitAnswer } from '../counters/limit.ts';
import type { Core } from '../runtime/core.ts';
import { noOptions } from '../runtime/options.ts';
import type { Policy } from './limit-window.ts';
import { type LocalState, localStateOf } from './local-state.ts';
import { checkGiven } from './options.ts';

/** Options of `limiter()`. Use the same ones in every process. */
export interface LimiterOptions extends LimiterTuning {
  /** The points allowed for each key in one window. */
  readonly points: number;
  /** The window's length. Windows start at its multiples on the wall clock. */
  readonly perMs: number;
}

/** The options of `limiter()` that the rate-limit adapters also take, with `local: true`. */
export interface LimiterTuning {
  /** The points per key that a process may admit before the store knows them. Default: a tenth of `points`. */
  readonly slack?: number | undefined;
  /** The longest that a call waits for the store. Default 250. */
  readonly waitMs?: number | undefined;
  /** The decision when the store is late, or there are too many keys or reports. Default `allow`. */
  readonly whenLate?: 'allow' | 'deny' | undefined;
  /** The most keys that a process counts in one window. With `allow`, new keys then evict quiet ones. Default 100,000. */
  readonly keysMax?: number | undefined;
}

/** Options of `take()`. */
export interface TakeOptions {
  /** The points to take. 0 only reads this process's estimate. Default 1. */
  readonly cost?: number | undefined;
}

/** @internal */
export const tuningNames: NamesOf<LimiterTuning> = {
  slack: 'number',
  waitMs: 'number',
  whenLate: ['allow', 'deny'],
  keysMax: 'number',
};
const optionNames: NamesOf<LimiterOptions> = { points: 'number', perMs: 'number', ...tuningNames };
const takeOptionNames: NamesOf<TakeOptions> = { cost: 'number' };
/** The capacity of a `Map`. */
const keysLimit = 2 ** 24;

/** @throws QuorateError `invalid-config` @internal */
export function checkTuning({ slack, waitMs, keysMax = 1 }: LimiterTuning): void {
  checkNumber('slack', slack);
  checkNumber('waitMs', waitMs, { max: durationMsMax });
  checkInteger('keysMax', keysMax, 1, keysLimit);
}

/**
 * While reports are on time, N processes admit at most `points + (N − 1) × max(slack, largest cost)` per
 * key and window, and deny no key that has points left.
 */
export class Limiter {
  /** The name given to `store.limiter()`. */
  readonly name: string;
  readonly #core: Core;
  readonly #state: LocalState;
  readonly #perMs: number;
  #policy: Policy;

  /** Use `Store.limiter`. */
  constructor(core: Core, name: string, options: LimiterOptions) {
    wireName(name);
    options = readOptions(options, optionNames);
    const { points, perMs, slack = points / 10, waitMs = 250, keysMax = 100_000 } = options;
    checkGiven({ points, perMs });
    checkNumber('points', points);
    checkInteger('perMs', perMs, 1, durationMsMax);
    checkTuning({ slack, waitMs, keysMax });
    this.name = name;
    this.#core = core;
    this.#state = localStateOf(core);
    this.#perMs = perMs;
    const allowsLate = options.whenLate !== 'deny';
    this.#policy = { points, slack, waitMs, keysMax, allowsLate, countsDenials: false };
  }

  /** Makes denied points count in this process, as the rate-limit libraries expect. @internal */
  countingDenials(): this {
    this.#policy = { ...this.#policy, countsDenials: true };
    return this;
  }

  /**
   * Takes points from a key. It resolves within `waitMs`, also in an outage. `remaining` is an upper
   * estimate, because it lacks the latest points of other processes.
   *
   * @throws QuorateError `out-of-range`, `invalid-name`, `closing`
   */
  async take(key: string, options: TakeOptions = noOptions): Promise<LimitAnswer> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    options = readOptions(options, takeOptionNames);
    const { cost = 1 } = options;
    if (!Number.isFinite(cost) || cost < 0) {
      const text = `a limiter needs a finite cost of 0 or more, not ${quotable(String(cost))}: use limit() for refunds`;
      throw new QuorateError('out-of-range', text);
    }
    if (this.#core.client.closed.aborted) throw storeClosed();
    return this.#state.window(this.name, this.#perMs).take(key, cost, this.#policy);
  }
}
