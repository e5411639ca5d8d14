/** The options of queues, items and workers, and their translation into command arguments. */

import {
  checkInteger,
  checkNumber,
  durationMsMax,
  wireCount,
  wireDuration,
} from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { type NamesOf, readOptions, readValue, wrongValue } from '../../base/known-options.ts';
import { warnOnce } from '../../base/warnings.ts';
import { defaultOutputRetention } from '../../primitives/output/shelves.ts';
import {
  itemNameLengthMax,
  type RetryDefaults,
  traitFields,
  unsetBits,
  versionMax,
} from '../../primitives/queue/item-traits.ts';
import type { RetryPolicy } from '../../primitives/queue/lifecycle.ts';
import { defaultRetention, type QueueSettings } from '../../primitives/queue/queue-state.ts';
import { priorityMax } from '../../primitives/queue/start-order.ts';
import { wireName } from '../backends/key-layout.ts';
import { type WriteOptions, writeOptionNames } from '../runtime/options.ts';
import { type Retention, retentionNames, retentionOf } from '../runtime/retention.ts';
import { type Format, type FormatLike, formatOf, json } from '../values/formats.ts';
import type { PushIds } from '../writes/derived-ids.ts';
import type { ItemOptions } from '../writes/item-options.ts';

/**
 * Options of a queue. Retry options apply to the workers of this object, and to its pushes. The limits and retentions are
 * stored with the queue on its first `push()` or `work()`, and stay until they are set again. A push never
 * replaces one that a worker has stored.
 */
export interface QueueOptions<Chunk = unknown, GivenChunk = unknown> {
  /** How long an attempt may run without progress before it fails. May be Infinity. Default one hour. */
  readonly visibilityMs?: number;
  /** How often an item is started before it is dead-lettered. Default 5. */
  readonly attempts?: number;
  /** The backoff before the first retry. It doubles each time, up to an hour or itself. Default 1,000. */
  readonly retryMs?: number;
  /** Whether the backoff doubles each time, or stays at `retryMs`. Default `exponential`. */
  readonly backoff?: 'fixed' | 'exponential';
  /** How many crashes or lost sessions of an item are forgiven before they use attempts. Default 0. */
  readonly crashes?: number;
  /**
   * The version of this code, an integer. An item carries the highest one that pushed it or recorded a
   * call in it, and no worker with a lower one starts it. Default 0.
   */
  readonly version?: number;
  /** How long an item waits for a worker with its version or patches before it fails. May be Infinity. Default one day. */
  readonly versionTimeoutMs?: number;
  /**
   * What the ids derive from when this queue's handlers push items without one: each item's `payload`, or its
   * `position` among the pushes. Default `position`.
   */
  readonly pushIds?: 'payload' | 'position';
  /** Shortens each backoff by a random share of up to this much, from 0 to 1. Default 0. */
  readonly jitter?: number;
  /**
   * How long a handler keeps its slot after its signal has fired. It may then overlap with the next
   * attempt of its item. May be Infinity. Default 60,000.
   */
  readonly abandonAfterMs?: number;
  /** The most items that run at once across all instances. Default Infinity. */
  readonly concurrency?: number;
  /** The same for each group. With 1, a group's items run in order, also across retries. Default Infinity. */
  readonly groupConcurrency?: number;
  /** At most `points` starts in any `perMs`, across all instances. Default: no limit. */
  readonly rateLimit?: { readonly points: number; readonly perMs: number };
  /** The limits of each tenant, unless `tenant().set()` overrides them. Each push then needs a `tenant`. Default: none. */
  readonly tenants?: TenantLimits;
  /** Retention of completed items, and of cancelled ones. Default 10,000 items, 24 hours and 32 MiB. */
  readonly keepCompleted?: Retention;
  /** Retention of failed items. Default: until they are retried or discarded. */
  readonly keepFailed?: Retention;
  /** The format of the chunks that handlers write to `output`. Default `json()`. */
  readonly output?: FormatLike<Chunk, GivenChunk>;
  /** Retention of the outputs of finished items. Default 24 hours, within an eighth of the quota for all queues. */
  readonly keepOutput?: Retention;
}

/** The limits of one tenant in one queue, across all instances. Infinity lifts a limit. */
export interface TenantLimits {
  /** At most `points` starts in any `perMs`. Default: no limit. */
  readonly rateLimit?: { readonly points: number; readonly perMs: number };
  /** The most items that run at once. Default Infinity. */
  readonly concurrency?: number;
  /** The most unfinished items. A push beyond it throws `tenant-full`. Default Infinity. */
  readonly sizeMax?: number;
}

/** Options of `push()`. */
export interface PushOptions extends WriteOptions, ItemOptions {}

/** Options of `retry()`. */
export interface RetryOptions extends WriteOptions {
  /** Forgets the latest step of this name and all after it, so that they run again. Default: none. */
  readonly from?: string;
  /**
   * Whether the succeeded steps that `from` cuts get `new` idempotency keys, so that their effects happen
   * again, or keep the `same`. It is required if the run may have undone some. Default: steps keep their keys,
   * and the children and items that they push are new.
   */
  readonly keys?: 'new' | 'same';
}

/** Options of `send()`. */
export interface SendOptions extends WriteOptions {
  /** An item takes only the first event of a name with this key. Default: none. */
  readonly idempotencyKey?: string;
}

export const pushIdChoices = ['payload', 'position'] as const;
const backoffs = ['fixed', 'exponential'] as const;
const rateNames = { points: 'number', perMs: 'number', max: 'number', duration: 'number' };

export const tenantLimitNames: NamesOf<TenantLimits> = {
  rateLimit: readRate,
  concurrency: 'number',
  sizeMax: 'number',
};
export const queueOptionNames: NamesOf<QueueOptions> = {
  visibilityMs: 'number',
  attempts: 'number',
  retryMs: 'number',
  jitter: 'number',
  pushIds: pushIdChoices,
  backoff: backoffs,
  crashes: 'number',
  version: 'number',
  versionTimeoutMs: 'number',
  abandonAfterMs: 'number',
  concurrency: 'number',
  groupConcurrency: 'number',
  rateLimit: readRate,
  tenants: tenantLimitNames,
  keepCompleted: retentionNames,
  keepFailed: retentionNames,
  output: true,
  keepOutput: retentionNames,
};
export const itemOptionNames: NamesOf<ItemOptions> = {
  delayMs: 'number',
  delayMaxMs: 'number',
  runAt: readTime,
  ifExists: ['ignore', 'replace', 'replace-finished', 'throw'],
  attempts: 'number',
  id: readId,
  priority: 'number',
  group: readId,
  tenant: (name, given) => (given === null ? null : readId(name, given)),
  name: 'text',
  retryMs: 'number',
  backoff: backoffs,
  keepCompleted: 'boolean',
  keepFailed: 'boolean',
};
export const pushOptionNames: NamesOf<PushOptions> = { ...writeOptionNames, ...itemOptionNames };

export interface QueueConfig {
  readonly policy: RetryPolicy;
  /** The part of the policy that needs native commands. See `policyOf`. */
  readonly newerPolicy: Pick<RetryPolicy, 'version' | 'crashes' | 'backoff'>;
  /** How long to wait for code that should have stopped. It is below the timeout only by default. */
  readonly stallMs: number;
  /** The retry options that were set, for the items that this object pushes. */
  readonly retryDefaults: RetryDefaults | undefined;
  /** The others, as `unsetBits`. */
  readonly unset: number;
  readonly jitter: number;
  readonly pushIds: PushIds | undefined;
  readonly abandonAfterMs: number;
  readonly outputFormat: Format<unknown>;
  /** Whether the option `tenants` is set. */
  readonly hasTenants: boolean;
  /** Undefined if the options contain nothing to store. */
  readonly settings: QueueSettings | undefined;
}

const unlimited = {
  count: Number.MAX_SAFE_INTEGER,
  ageMs: durationMsMax,
  bytes: Number.MAX_SAFE_INTEGER,
};

/** @throws QuorateError `invalid-config` */
export function queueConfigOf(given: QueueOptions): QueueConfig {
  const options = readOptions(given, queueOptionNames);
  const { visibilityMs = 3_600_000, attempts = 5, retryMs = 1_000, jitter = 0 } = options;
  checkNumber('jitter', jitter, { max: 1 });
  checkInteger('version', options.version, 0, versionMax);
  checkNumber('visibilityMs', visibilityMs, { min: 1 });
  checkNumber('attempts', attempts, { min: 1 });
  checkNumber('retryMs', retryMs);
  const tenants = tenantLimitsOf(options.tenants ?? {}, 'tenants.');
  const stored = Object.entries({
    concurrency: ifGiven('concurrency', options.concurrency, limitOf),
    groupConcurrency: ifGiven('groupConcurrency', options.groupConcurrency, limitOf),
    rateLimit: ifGiven('rateLimit', options.rateLimit, rateOf),
    tenantRateLimit: tenants.rateLimit,
    tenantConcurrency: tenants.concurrency,
    tenantSizeMax: tenants.sizeMax,
    keepCompleted: ifGiven('keepCompleted', options.keepCompleted, (name, keep) =>
      retentionOf(name, keep, defaultRetention),
    ),
    limitsIds:
      options.keepCompleted?.count === defaultRetention.count ||
      options.keepCompleted?.bytes === defaultRetention.bytes,
    keepFailed: ifGiven('keepFailed', options.keepFailed, (name, keep) =>
      retentionOf(name, keep, unlimited),
    ),
    keepOutput: ifGiven('keepOutput', options.keepOutput, (name, keep) =>
      retentionOf(name, keep, defaultOutputRetention),
    ),
    hasOutput: (options.output ?? options.keepOutput) !== undefined,
    versionTimeoutMs: ifGiven('versionTimeoutMs', options.versionTimeoutMs, (name, ms) =>
      Math.max(1, wireDuration(durationOf(name, ms))),
    ),
  }).filter(([, value]) => value);
  const policy = {
    visibilityMs: wireDuration(visibilityMs),
    attempts: wireCount(attempts),
    retryMs: wireDuration(retryMs),
  };
  const retries = { ...policy, backoff: options.backoff };
  const names = Object.keys(unsetBits) as (keyof RetryDefaults)[];
  const set = names.filter((name) => options[name] !== undefined);
  return {
    retryDefaults:
      set.length === 0 ? undefined : Object.fromEntries(set.map((name) => [name, retries[name]])),
    unset: names.reduce((bits, name) => (set.includes(name) ? bits : bits | unsetBits[name]), 0),
    policy,
    newerPolicy: {
      version: options.version || undefined,
      crashes: ifGiven('crashes', options.crashes, crashesOf) || undefined,
      backoff: options.backoff === 'fixed' ? 'fixed' : undefined,
    },
    stallMs: options.visibilityMs === undefined ? 30_000 : wireDuration(visibilityMs),
    jitter,
    pushIds: options.pushIds,
    abandonAfterMs: ifGiven('abandonAfterMs', options.abandonAfterMs, durationOf) ?? 60_000,
    outputFormat: formatOf(options.output ?? json<unknown>()),
    hasTenants: options.tenants !== undefined,
    settings: stored.length === 0 ? undefined : Object.fromEntries(stored),
  };
}

/** @param path the start of each limit's name in a message */
export function tenantLimitsOf({ rateLimit, concurrency, sizeMax }: TenantLimits, path = '') {
  return {
    rateLimit: ifGiven(`${path}rateLimit`, rateLimit, rateOf),
    concurrency: ifGiven(`${path}concurrency`, concurrency, limitOf),
    sizeMax: ifGiven(`${path}sizeMax`, sizeMax, limitOf),
  };
}

/** A forgotten tenant would escape every limit. @throws QuorateError `invalid-config` */
export function checkTenant(
  { name, hasTenants }: { readonly name: string; readonly hasTenants: boolean },
  { tenant }: Pick<ItemOptions, 'tenant'>,
): void {
  if (!hasTenants || tenant !== undefined) return;
  throw new QuorateError(
    'invalid-config',
    `queue ${JSON.stringify(name)} has the option \`tenants\`, so each item needs a \`tenant\`: pass its name, or null for none`,
  );
}

/** Converts an option unless it is absent. */
export function ifGiven<Given, Value>(
  name: string,
  given: Given | null | undefined,
  convert: (name: string, given: Given) => Value,
): Value | undefined {
  return given === undefined || given === null ? undefined : convert(name, given);
}

/** JavaScript callers often pass a database id: a number, a bigint or a MongoDB ObjectId. */
export function idText(id: string): string {
  const given: unknown = id;
  if (Number.isSafeInteger(given) || typeof given === 'bigint') return String(given);
  if (typeof given !== 'object' || given === null) return id;
  const { toHexString } = given as { toHexString?: unknown };
  return typeof toHexString === 'function' ? toHexString.call(given) : id;
}

export function readId(name: string, given: unknown): unknown {
  return readValue(name, idText(given as string), 'id');
}

export const nameOf = (_: string, name: string): string => wireName(name);

export function priorityOf(name: string, priority: number): number {
  checkInteger(name, priority, -priorityMax, priorityMax);
  return priority;
}

export function durationOf(name: string, durationMs: number): number {
  checkNumber(name, durationMs);
  return durationMs;
}

/** An ISO string needs its offset, or it would depend on the time zone. */
const isoTime = /^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)$/;

/** Returns milliseconds since 1970. */
export function readTime(name: string, given: unknown): number | undefined {
  if (given === null) return undefined;
  const value: unknown = typeof given === 'object' ? given?.valueOf?.() : given;
  const isText = typeof value === 'string' && value.trim() !== '';
  const timeMs = isText ? (isoTime.test(value) ? Date.parse(value) : Number(value)) : value;
  if (typeof timeMs !== 'number' || Number.isNaN(timeMs))
    throw wrongValue(
      name,
      given,
      'a valid Date, a time in milliseconds, or ISO text with an offset',
    );
  rejectSeconds(name, timeMs);
  return timeMs;
}

/** As seconds, these are the years from 2001 to 2286. As milliseconds, they are early 1970. */
export function rejectSeconds(name: string, timeMs: number): void {
  if (timeMs >= 1e9 && timeMs <= 1e10)
    throw wrongValue(name, timeMs, 'a time in milliseconds, not seconds: multiply it by 1,000');
}

export function timeOf(given: Date | number, nowMs: number): number {
  if (Number(given) - nowMs <= durationMsMax) return Number(given);
  // A date such as 9999-12-31 means never. Ignoring it would run the item now.
  warnOnce('an item is delayed by the maximum of 100 years: check that `runAt` is in milliseconds');
  return nowMs + durationMsMax;
}

export function crashesOf(name: string, crashes: number): number {
  if (crashes !== Number.POSITIVE_INFINITY) checkInteger(name, crashes, 0);
  return wireCount(crashes);
}

export function itemNameOf(name: string, given: string): string {
  if (given !== '' && traitFields.name(given)) return given;
  throw wrongValue(name, given, `a string of 1 to ${itemNameLengthMax} characters`);
}

export function retryMsOf(_: string, retryMs: number): number {
  checkNumber('retryMs', retryMs);
  return wireDuration(retryMs);
}

/** Undefined stands for the queue's retention. */
export function keepOf(isKept: boolean | undefined): false | undefined {
  return isKept === false ? false : undefined;
}

export function limitOf(name: string, limit: number): number {
  if (limit !== Number.POSITIVE_INFINITY) checkInteger(name, limit, 1);
  return wireCount(limit);
}

/** Infinity lifts the limit. `max` and `duration` are BullMQ's names. */
function readRate(name: string, given: unknown): QueueOptions['rateLimit'] {
  if (given === null) return undefined;
  if (given === Infinity || given === 'Infinity') return { points: Infinity, perMs: 1 };
  const rate = readOptions(given as Record<string, number>, rateNames, name);
  return { points: rate.points ?? rate.max ?? 0, perMs: rate.perMs ?? rate.duration ?? 0 };
}

function rateOf(name: string, { points, perMs }: Required<QueueOptions>['rateLimit']) {
  checkNumber(`${name}.perMs`, perMs, { min: 1 });
  return { points: limitOf(`${name}.points`, points), perMs: wireDuration(perMs) };
}

/** Names a queue's option in a message. */
export function optionOf(queue: string, option: string): string {
  return `the option \`${option}\` of queue ${JSON.stringify(queue)}`;
}
