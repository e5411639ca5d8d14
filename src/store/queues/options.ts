/** The options of queues, items and workers, and their translation into command arguments. */

import { QuorateError } from '../../base/errors.ts';
import { checkOptions, type NamesOf } from '../../base/known-options.ts';
import { warnOnce } from '../../base/warnings.ts';
import type { RetryPolicy } from '../../primitives/queue/lifecycle.ts';
import { defaultRetention, type QueueSettings } from '../../primitives/queue/queue-state.ts';
import { priorityMax } from '../../primitives/queue/start-order.ts';
import {
  checkInteger,
  checkNumber,
  durationMsMax,
  wireCount,
  wireDuration,
} from '../check-number.ts';
import { wireName } from '../key-layout.ts';
import { type Retention, retentionOf } from '../retention.ts';
import { type WriteOptions, writeOptionNames } from '../runtime/options.ts';

/**
 * Options of a queue. Retry options apply to the workers of this object. The limits and retentions are
 * stored with the queue on its first `push()` or `work()`, and stay until they are set again.
 */
export interface QueueOptions {
  /** How long an attempt may run without progress before it fails. May be Infinity. Default 30,000. */
  readonly visibilityMs?: number;
  /** How often an item is started before it is dead-lettered. Default 5. */
  readonly attempts?: number;
  /** The backoff before the first retry. It doubles each time, up to an hour. Default 1,000. */
  readonly retryMs?: number;
  /** Shortens each backoff by a random share of up to this much, from 0 to 1. Default 0. */
  readonly jitter?: number;
  /** The most items that run at once across all instances. Default Infinity. */
  readonly concurrency?: number;
  /** The same for each group. With 1, a group's items run in order, also across retries. Default Infinity. */
  readonly groupConcurrency?: number;
  /** At most `points` starts in any `perMs`, across all instances. Default: no limit. */
  readonly rateLimit?: { readonly points: number; readonly perMs: number };
  /** Retention of completed items, and of cancelled ones. Default 10,000 items, 24 hours and 32 MiB. */
  readonly keepCompleted?: Retention;
  /** Retention of failed items. Default: until they are retried or discarded. */
  readonly keepFailed?: Retention;
}

/** Options of one item. */
export interface ItemOptions {
  /** How long to wait before the item may start. Default 0. */
  readonly delayMs?: number;
  /** Pushing an id that the queue still retains does nothing. Default: a generated id. */
  readonly id?: string;
  /** An integer; lower numbers start first. Default 0. */
  readonly priority?: number;
  /** Groups take turns, and `groupConcurrency` applies to each. Default: no group. */
  readonly group?: string;
}

/** Options of `push()`. */
export interface PushOptions extends WriteOptions, ItemOptions {}

/** Options of `work()`. */
export interface QueueWorkOptions {
  /** The most handlers that this worker runs at once, up to 10,000. Default 1. */
  readonly concurrency?: number;
  /** Stops the worker and aborts the signals of its handlers. Default: none. */
  readonly signal?: AbortSignal;
}

const queueOptionNames: NamesOf<QueueOptions> = {
  visibilityMs: true,
  attempts: true,
  retryMs: true,
  jitter: true,
  concurrency: true,
  groupConcurrency: true,
  rateLimit: true,
  keepCompleted: true,
  keepFailed: true,
};
export const itemOptionNames: NamesOf<ItemOptions> = {
  delayMs: true,
  id: true,
  priority: true,
  group: true,
};
export const pushOptionNames: NamesOf<PushOptions> = { ...writeOptionNames, ...itemOptionNames };
export const workOptionNames: NamesOf<QueueWorkOptions> = {
  concurrency: 'number',
  signal: 'signal',
};

export interface QueueConfig {
  readonly policy: RetryPolicy;
  readonly jitter: number;
  /** Undefined if the options contain nothing to store. */
  readonly settings: QueueSettings | undefined;
}

const unlimited = {
  count: Number.MAX_SAFE_INTEGER,
  ageMs: durationMsMax,
  bytes: Number.MAX_SAFE_INTEGER,
};

/** @throws QuorateError `invalid-config` */
export function queueConfigOf(options: QueueOptions): QueueConfig {
  checkOptions(options, queueOptionNames);
  const { visibilityMs = 30_000, attempts = 5, retryMs = 1_000 } = options;
  checkNumber('visibilityMs', visibilityMs, { min: 1 });
  checkNumber('attempts', attempts, { min: 1 });
  checkNumber('retryMs', retryMs);
  const given = Object.entries({
    concurrency: leniently('concurrency', options.concurrency, limitOf),
    groupConcurrency: leniently('groupConcurrency', options.groupConcurrency, limitOf),
    rateLimit: leniently('rateLimit', options.rateLimit, rateOf),
    keepCompleted: leniently('keepCompleted', options.keepCompleted, (name, keep) =>
      retentionOf(name, keep, defaultRetention),
    ),
    keepFailed: leniently('keepFailed', options.keepFailed, (name, keep) =>
      retentionOf(name, keep, unlimited),
    ),
  }).filter(([, value]) => value);
  return {
    policy: {
      visibilityMs: wireDuration(visibilityMs),
      attempts: wireCount(attempts),
      retryMs: wireDuration(retryMs),
    },
    jitter: leniently('jitter', options.jitter, shareOf) ?? 0,
    settings: given.length === 0 ? undefined : Object.fromEntries(given),
  };
}

/** Converts an option unless it is absent. */
export type OptionReader = <Given, Value>(
  name: string,
  given: Given | undefined,
  convert: (name: string, given: Given) => Value,
) => Value | undefined;

export const strictly: OptionReader = (name, given, convert) =>
  given === undefined || given === null ? undefined : convert(name, given);

/** For options that release 0.2 ignored: a program that passed an invalid value keeps working. */
export const leniently: OptionReader = (name, given, convert) => {
  try {
    return strictly(name, given, convert);
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    // Without the value, which may differ on every push.
    warnOnce(`invalid option \`${name}\` is ignored: it must be ${expected[name]}`);
    return undefined;
  }
};

const expected: Readonly<Record<string, string>> = {
  id: 'a string of 1 to 1,024 bytes',
  group: 'a string of 1 to 1,024 bytes',
  priority: `an integer from -${priorityMax} to ${priorityMax}`,
  jitter: 'a number from 0 to 1',
  concurrency: 'an integer from 1, or Infinity',
  groupConcurrency: 'an integer from 1, or Infinity',
  rateLimit: '{ points, perMs }, both 1 or more',
  keepCompleted: '{ count, ageMs, bytes }, each 0 or more',
  keepFailed: '{ count, ageMs, bytes }, each 0 or more',
};

/** JavaScript callers often pass a numeric database id. */
export const nameOf = (_: string, name: string): string =>
  wireName(Number.isSafeInteger(name) ? String(name) : name);

export function priorityOf(name: string, priority: number): number {
  checkInteger(name, priority, -priorityMax, priorityMax);
  return priority;
}

function shareOf(name: string, share: number): number {
  checkNumber(name, share, { max: 1 });
  return share;
}

function limitOf(name: string, limit: number): number {
  if (limit !== Number.POSITIVE_INFINITY) checkInteger(name, limit, 1);
  return wireCount(limit);
}

function rateOf(name: string, { points = 0, perMs = 0 }): QueueSettings['rateLimit'] {
  checkNumber(name, perMs, { min: 1 });
  return { points: limitOf(name, points), perMs: wireDuration(perMs) };
}
