/** Rate limits that apply to all instances together. */
import { QuorateError } from '../../base/errors.ts';
import { checkOptions, type NamesOf } from '../../base/known-options.ts';
import { resetLimit, takeLimit } from '../../primitives/limit.ts';
import { limitPrefix } from '../../primitives/record-keys.ts';
import { wireDuration } from '../check-number.ts';
import { wireName } from '../key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { type CallOptions, callOptionNames } from '../runtime/options.ts';
import { callOverheadBytes } from '../runtime/pending-bytes.ts';

/** A fixed window that starts with the first point taken. */
export interface LimitOptions extends CallOptions {
  /** The points allowed in one window. */
  readonly points: number;
  /** The window's length, or the time left until a fixed end. A key can carry up to eight limits. */
  readonly perMs: number;
  /** The points that this call takes. A negative cost returns points, and 0 only reads. Default 1. */
  readonly cost?: number;
}

const limitOptionNames: NamesOf<LimitOptions> = {
  ...callOptionNames,
  points: 'number',
  perMs: 'number',
  cost: 'number',
};

/** The result of `limit()`. */
export interface LimitAnswer {
  /** Whether the points were taken. */
  readonly allowed: boolean;
  /** Points used in this window. */
  readonly used: number;
  /** Points left in this window. */
  readonly remaining: number;
  /** When the window ends, by this process's clock. */
  readonly resetAt: Date;
  /** The time until `resetAt`; 0 if the call was allowed. */
  readonly retryAfterMs: number;
}

const limitKey = (name: string): string => limitPrefix + wireName(name);

/** @throws QuorateError `out-of-range`, `invalid-name` */
export function limit(core: Core, key: string, options: LimitOptions): Promise<LimitAnswer> {
  return core.pendingBytes.guard(callOverheadBytes, () => take(core, key, options));
}

function take(core: Core, key: string, options: LimitOptions): Promise<LimitAnswer> {
  checkOptions(options, limitOptionNames, core.isStrict);
  const { points, perMs, cost = 1 } = options;
  if (!(points >= 0) || !(perMs > 0) || !Number.isFinite(cost)) {
    const text = `a rate limit needs points ≥ 0, perMs > 0 and a finite cost, not ${points}, ${perMs} and ${cost}`;
    throw new QuorateError('out-of-range', text);
  }
  const args = [
    limitKey(key),
    Math.min(points, Number.MAX_VALUE),
    wireDuration(perMs),
    cost,
  ] as const;
  return core.executor
    .run(takeLimit, args, options)
    .then(({ value: { 0: allowed, 1: used, 2: leftMs } }) => ({
      allowed,
      used,
      remaining: Math.max(0, points - used),
      resetAt: new Date(core.clock.wallMs() + leftMs),
      retryAfterMs: allowed ? 0 : leftMs,
    }));
}

export async function reset(core: Core, key: string, options: CallOptions): Promise<void> {
  checkOptions(options, callOptionNames, core.isStrict);
  await core.executor.run(resetLimit, limitKey(key), options);
}
