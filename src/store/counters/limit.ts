/** Rate limits that apply to all instances together. */

import { wireDuration } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { type NamesOf, readOptions } from '../../base/known-options.ts';
import { quotable } from '../../base/quoting.ts';
import { resetLimit, skewMs, takeLimit, takeQuota } from '../../primitives/limit.ts';
import { limitPrefix } from '../../primitives/record-keys.ts';
import { wireName } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { type CallOptions, callOptionNames } from '../runtime/options.ts';

/** A fixed window that starts with the first point taken. */
export interface LimitOptions extends CallOptions {
  /** The points allowed in one window. */
  readonly points: number;
  /** The window's length. A key can carry up to eight limits. */
  readonly perMs: number;
  /** The points that this call takes. A negative cost returns points, and 0 only reads. Default 1. */
  readonly cost?: number;
}

/** A window that ends at a given time, such as a calendar day or a billing period. */
export interface QuotaOptions extends Omit<LimitOptions, 'perMs'> {
  /** When the window ends. Calls with the same key and `resetAt` share their points. */
  readonly resetAt: Date;
  /** Leave this out, which is the default: beside `perMs`, `resetAt` is an unknown option. */
  readonly perMs?: undefined;
}

const limitOptionNames: NamesOf<LimitOptions> = {
  ...callOptionNames,
  points: 'number',
  perMs: 'number',
  cost: 'number',
};
const quotaOptionNames = { ...limitOptionNames, resetAt: true };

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
export function limit(
  core: Core,
  key: string,
  options: LimitOptions | QuotaOptions,
): Promise<LimitAnswer> {
  return core.startCall('plain', () => {
    const hasLength = (options?.perMs ?? undefined) !== undefined;
    options = readOptions(options, hasLength ? limitOptionNames : quotaOptionNames);
    return hasLength || (options as QuotaOptions).resetAt === undefined
      ? take(core, key, options as LimitOptions)
      : takeUntil(core, () => limitKey(key), options as QuotaOptions);
  });
}

const timeMsOf = (date: Date): number => date?.getTime?.() ?? Number.NaN;
const msUntil = ({ clock }: Core, atMs: number): number =>
  wireDuration(Math.max(0, atMs - clock.wallMs()));

/** Not async: with its frame, a pending call would use more heap than `pendingBytesMax` counts for it. */
export function takeUntil(
  core: Core,
  recordKey: () => string,
  options: QuotaOptions,
): Promise<LimitAnswer> {
  const { points, cost = 1 } = options;
  const resetAtMs = timeMsOf(options.resetAt);
  if (!(points >= 0) || !Number.isSafeInteger(resetAtMs) || !Number.isFinite(cost)) {
    const text = `a rate limit needs points ≥ 0, a valid Date as resetAt and a finite cost, not ${quotable(`${points}, ${options.resetAt} and ${cost}`)}`;
    throw new QuorateError('out-of-range', text);
  }
  // The store has forgotten such a window, and would grant its points again.
  if (resetAtMs + skewMs <= core.clock.wallMs()) {
    const text = `resetAt is ${new Date(resetAtMs).toISOString()}, which has passed: use the end of the current window`;
    throw new QuorateError('out-of-range', text);
  }
  const args = [
    recordKey(),
    Math.min(points, Number.MAX_VALUE),
    resetAtMs,
    msUntil(core, resetAtMs),
    cost,
  ] as const;
  const answer = ({ 0: allowed, 1: used }: { 0: boolean; 1: number }): LimitAnswer => ({
    allowed,
    used,
    remaining: Math.max(0, points - used),
    resetAt: new Date(resetAtMs),
    retryAfterMs: allowed ? 0 : msUntil(core, resetAtMs),
  });
  return core.executor.runFor('value', takeQuota, args, options).then(answer);
}

function take(core: Core, key: string, options: LimitOptions): Promise<LimitAnswer> {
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
  options = readOptions(options, callOptionNames);
  await core.executor.run(resetLimit, limitKey(key), options);
}
