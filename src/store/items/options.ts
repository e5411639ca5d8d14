/** The options of queues, items and workers, and their translation into command arguments. */

import {
  checkInteger,
  checkNumber,
  durationMsMax,
  wireCount,
  wireDuration,
} from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import {
  checkOptions,
  type NamesOf,
  warnUnknownFields,
  wrongValue,
} from '../../base/known-options.ts';
import { warnOnce } from '../../base/warnings.ts';
import {
  backoffShape,
  itemNameLengthMax,
  traitFields,
  versionMax,
} from '../../primitives/queue/item-traits.ts';
import { backoffMsMax, type RetryPolicy } from '../../primitives/queue/lifecycle.ts';
import type { Push } from '../../primitives/queue/push.ts';
import { defaultRetention, type QueueSettings } from '../../primitives/queue/queue-state.ts';
import { priorityMax } from '../../primitives/queue/start-order.ts';
import { wireName } from '../backends/key-layout.ts';
import type { PushIds } from '../keys/derived-ids.ts';
import type { ItemOptions } from '../keys/item-options.ts';
import { type WriteOptions, writeOptionNames } from '../runtime/options.ts';
import { type Retention, retentionOf } from '../runtime/retention.ts';

/**
 * Options of a queue. Retry options apply to the workers of this object. The limits and retentions are
 * stored with the queue on its first `push()` or `work()`, and stay until they are set again.
 */
export interface QueueOptions {
  /** How long an attempt may run without progress before it fails. May be Infinity. Default one hour. */
  readonly visibilityMs?: number;
  /** How often an item is started before it is dead-lettered. Default 5. */
  readonly attempts?: number;
  /** The backoff before the first retry. It doubles each time, up to an hour. Default 1,000. */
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
   * `position` among the pushes. Default `position`, with a warning if a handler pushes several.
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
  /** Retention of completed items, and of cancelled ones. Default 10,000 items, 24 hours and 32 MiB. */
  readonly keepCompleted?: Retention;
  /** Retention of failed items. Default: until they are retried or discarded. */
  readonly keepFailed?: Retention;
  /** Enables `queue.schedules`, whose items this object's workers then push. Default false. */
  readonly schedules?: boolean;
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

export const queueOptionNames: NamesOf<QueueOptions> = {
  visibilityMs: true,
  attempts: true,
  retryMs: true,
  jitter: true,
  pushIds: true,
  backoff: true,
  crashes: true,
  version: true,
  versionTimeoutMs: true,
  abandonAfterMs: true,
  concurrency: true,
  groupConcurrency: true,
  rateLimit: true,
  keepCompleted: true,
  keepFailed: true,
  schedules: true,
};
export const itemOptionNames: NamesOf<ItemOptions> = {
  delayMs: true,
  runAt: true,
  ifExists: true,
  attempts: true,
  id: true,
  priority: true,
  group: true,
  name: true,
  retryMs: true,
  backoff: true,
  keepCompleted: true,
  keepFailed: true,
};
export const pushOptionNames: NamesOf<PushOptions> = { ...writeOptionNames, ...itemOptionNames };

export interface QueueConfig {
  readonly policy: RetryPolicy;
  /** The part of the policy that needs native commands. See `policyOf`. */
  readonly newerPolicy: Pick<RetryPolicy, 'version' | 'crashes' | 'backoff'>;
  /** How long to wait for code that should have stopped. It is below the timeout only by default. */
  readonly stallMs: number;
  readonly jitter: number;
  readonly pushIds: PushIds | undefined;
  readonly abandonAfterMs: number;
  readonly hasSchedules: boolean;
  /** Undefined if the options contain nothing to store. */
  readonly settings: QueueSettings | undefined;
  /**
   * Whether every setting was given in a form that earlier releases ignored: see {@link
   * isConverted}.
   */
  readonly areSettingsConverted: boolean;
}

const unlimited = {
  count: Number.MAX_SAFE_INTEGER,
  ageMs: durationMsMax,
  bytes: Number.MAX_SAFE_INTEGER,
};

/** @throws QuorateError `invalid-config` */
export function queueConfigOf(
  options: QueueOptions,
  leniently: OptionReader,
  isStrict: boolean,
): QueueConfig {
  checkOptions(options, queueOptionNames, isStrict);
  const [visibilityMs = 3_600_000, attempts = 5, retryMs = 1_000] = [
    options.visibilityMs,
    options.attempts,
    options.retryMs,
  ].map(numberOf);
  checkNumber('visibilityMs', visibilityMs, { min: 1 });
  checkNumber('attempts', attempts, { min: 1 });
  checkRetryMs(retryMs);
  const given = Object.entries({
    concurrency: leniently('concurrency', options.concurrency, limitOf),
    groupConcurrency: leniently('groupConcurrency', options.groupConcurrency, limitOf),
    rateLimit: leniently('rateLimit', options.rateLimit, rateOf),
    keepCompleted: leniently('keepCompleted', options.keepCompleted, (name, keep) =>
      retentionOf(name, numbersOf(keep), defaultRetention),
    ),
    keepFailed: leniently('keepFailed', options.keepFailed, (name, keep) =>
      retentionOf(name, numbersOf(keep), unlimited),
    ),
    versionTimeoutMs: leniently('versionTimeoutMs', options.versionTimeoutMs, (name, ms) =>
      Math.max(1, wireDuration(durationOf(name, ms))),
    ),
  }).filter(([, value]) => value);
  return {
    policy: {
      visibilityMs: wireDuration(visibilityMs),
      attempts: wireCount(attempts),
      retryMs: wireDuration(retryMs),
    },
    newerPolicy: {
      version: leniently('version', options.version, versionOf) || undefined,
      crashes: leniently('crashes', options.crashes, crashesOf) || undefined,
      backoff: leniently('backoff', options.backoff, backoffOf) === 'fixed' ? 'fixed' : undefined,
    },
    stallMs: options.visibilityMs == null ? 30_000 : wireDuration(visibilityMs),
    jitter: leniently('jitter', options.jitter, shareOf) ?? 0,
    pushIds: leniently('pushIds', options.pushIds, pushIdsOf),
    abandonAfterMs: leniently('abandonAfterMs', options.abandonAfterMs, durationOf) ?? 60_000,
    hasSchedules: leniently('schedules', options.schedules, flagOf) ?? false,
    areSettingsConverted: given.every(([name]) => isConverted(name, options)),
    settings: given.length === 0 ? undefined : Object.fromEntries(given),
  };
}

/**
 * Whether an option has a form that earlier releases ignored, such as a number given as a string. A
 * backend that lacks the option must keep ignoring it, or a program that works there would start to
 * throw.
 */
export function isConverted(name: string, options: object): boolean {
  const given: unknown = Reflect.get(options, name);
  if (given === undefined || given === null) return false;
  if (name.startsWith('keep')) return Object.values(given).some((each) => typeof each === 'string');
  if (name === 'id' || name === 'group')
    return typeof given !== 'string' && typeof given !== 'number';
  if (name !== 'rateLimit') return typeof given === 'string';
  const { points, perMs } = given as Rate;
  return typeof points !== 'number' || typeof perMs !== 'number';
}

export function checkRetryMs(retryMs: number): void {
  checkNumber('retryMs', retryMs);
  if (retryMs > backoffMsMax)
    warnOnce(
      `\`retryMs\` is cut to the maximum of ${backoffMsMax}: to wait longer, use run.postpone()`,
    );
}

export function warnNotNative(queue: string, names: readonly string[]): void {
  for (const name of names) {
    warnOnce(
      `the option \`${name}\` of queue ${JSON.stringify(queue)} is ignored: it needs Quorate members, and a finalized store`,
    );
  }
}

export function warnUnsupported(queue: string, name: string): void {
  warnOnce(
    `the option \`${name}\` of queue ${JSON.stringify(queue)} has no effect: it needs Quorate members, and a finalized store`,
  );
}

/** Converts an option unless it is absent. */
export type OptionReader = <Given, Value>(
  name: string,
  given: Given | undefined,
  convert: (name: string, given: Given) => Value,
) => Value | undefined;

export const strictly: OptionReader = (name, given, convert) =>
  given === undefined || given === null ? undefined : convert(name, given);

/** For options that an earlier release ignored: a program that passed an invalid value keeps working. */
export function lenientReader(owner: string, kind: 'queue' | 'schedule' = 'queue'): OptionReader {
  return (name, given, convert) => {
    try {
      return strictly(name, given, convert);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      // Leave the value out of the warning: it may differ on every push, and each text is logged
      // once.
      const text = `invalid option \`${name}\` of ${kind} ${JSON.stringify(owner)} is ignored: it must be ${(convert as unknown) === keepOf ? 'true or false' : expected[name]}`;
      warnOnce(text);
      return undefined;
    }
  };
}

const expected: Readonly<Record<string, string>> = {
  id: 'a string of 1 to 1,024 bytes',
  group: 'a string of 1 to 1,024 bytes',
  priority: `an integer from -${priorityMax} to ${priorityMax}`,
  runAt: 'a valid Date or a time in milliseconds',
  ifExists: 'ignore, replace, replace-finished or throw',
  name: `a string of 1 to ${itemNameLengthMax} characters`,
  retryMs: 'a number from 0',
  backoff: 'fixed or exponential',
  keys: 'new or same, and come with `from`',
  timeoutMs: 'a number from 1, or Infinity',
  pushIds: 'payload or position',
  crashes: 'an integer from 0, or Infinity',
  version: `an integer from 0 to ${versionMax}`,
  versionTimeoutMs: 'a number from 0, or Infinity',
  schedules: 'true or false',
  onStarted: 'a function',
  onCompleted: 'a function',
  onAttemptFailed: 'a function',
  attempts: 'an integer from 1, or Infinity',
  onFailed: 'a function',
  onCancelled: 'a function',
  jitter: 'a number from 0 to 1',
  abandonAfterMs: 'a number from 0, or Infinity',
  drainMs: 'a number from 0, or Infinity',
  concurrency: 'an integer from 1, or Infinity',
  groupConcurrency: 'an integer from 1, or Infinity',
  rateLimit: '{ points, perMs }, both 1 or more, or Infinity',
  keepCompleted: '{ count, ageMs, bytes }, each 0 or more',
  keepFailed: '{ count, ageMs, bytes }, each 0 or more',
};

/** JavaScript callers often pass a database id: a number, a bigint or a MongoDB ObjectId. */
export function idText(id: string): string {
  const given: unknown = id;
  if (Number.isSafeInteger(given) || typeof given === 'bigint') return String(given);
  if (typeof given !== 'object' || given === null) return id;
  const { toHexString } = given as { toHexString?: unknown };
  return typeof toHexString === 'function' ? toHexString.call(given) : id;
}

export const nameOf = (_: string, name: string): string => wireName(idText(name));

/** Environment variables are strings. */
export function numberOf<Given extends number | undefined>(given: Given): Given | number {
  const isNumeric = typeof given === 'string' && /^\s*(-?\d+(\.\d+)?|Infinity)\s*$/.test(given);
  return isNumeric ? Number(given) : given;
}

function numbersOf(given: Retention): Retention {
  if (typeof given !== 'object' || !Object.values(given).some((each) => typeof each === 'string'))
    return given;
  return Object.fromEntries(Object.entries(given).map(([name, each]) => [name, numberOf(each)]));
}

export function priorityOf(name: string, given: number): number {
  const priority = numberOf(given);
  checkInteger(name, priority, -priorityMax, priorityMax);
  return priority;
}

export function durationOf(name: string, given: number): number {
  const durationMs = numberOf(given);
  checkNumber(name, durationMs);
  return durationMs;
}

/** An ISO string needs its offset, or it would depend on the time zone. */
const isoTime = /^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)$/;

/** Milliseconds since 1970. */
export function timeOf(name: string, given: Date | number, nowMs: number): number {
  const value: unknown = typeof given === 'object' ? given.valueOf?.() : numberOf(given);
  const timeMs = typeof value === 'string' && isoTime.test(value) ? Date.parse(value) : value;
  if (typeof timeMs !== 'number' || Number.isNaN(timeMs))
    throw wrongValue(name, given, expected.runAt!);
  if (timeMs - nowMs <= durationMsMax) return timeMs;
  // A date such as 9999-12-31 means never. Ignoring it would run the item now.
  warnOnce('an item is delayed by the maximum of 100 years: check that `runAt` is in milliseconds');
  return nowMs + durationMsMax;
}

/** Undefined stands for the default. */
export function ifExistsOf(name: string, given: string): Push['ifExists'] {
  if (given === 'replace-finished' || given === 'replace' || given === 'throw') return given;
  if (given === 'ignore') return undefined;
  throw wrongValue(name, given, expected.ifExists!);
}

function versionOf(name: string, given: number): number {
  const version = numberOf(given);
  checkInteger(name, version, 0, versionMax);
  return version;
}

export function crashesOf(name: string, given: number): number {
  const crashes = numberOf(given);
  if (crashes !== Number.POSITIVE_INFINITY) checkInteger(name, crashes, 0);
  return wireCount(crashes);
}

export function backoffOf(name: string, given: string): 'fixed' | 'exponential' {
  if (backoffShape(given)) return given;
  throw wrongValue(name, given, expected.backoff!);
}

/** Only a retry `from` a step repeats succeeded ones, so any other would ignore the choice. */
export function keyChoiceOf(name: string, given: string, from: string | undefined): 'new' | 'same' {
  const isChoice = given === 'new' || given === 'same';
  if (isChoice && from !== undefined) return given;
  throw wrongValue(name, given, expected.keys!);
}

export function pushIdsOf(name: string, given: string): PushIds {
  if (given === 'payload' || given === 'position') return given;
  throw wrongValue(name, given, expected.pushIds!);
}

export function itemNameOf(name: string, given: string): string {
  if (given !== '' && traitFields.name(given)) return given;
  throw wrongValue(name, given, expected.name!);
}

export function retryMsOf(_: string, given: number): number {
  checkRetryMs(numberOf(given));
  return wireDuration(numberOf(given));
}

/** Undefined stands for the queue's retention. */
export function keepOf(name: string, given: boolean): false | undefined {
  return flagOf(name, given) ? undefined : false;
}

export function flagOf(name: string, given: boolean): boolean {
  if (typeof given !== 'boolean') throw wrongValue(name, given, 'true or false');
  return given;
}

export function functionOf<Given>(name: string, given: Given): Given {
  if (typeof given === 'function') return given;
  throw wrongValue(name, given, 'a function');
}

function shareOf(name: string, given: number): number {
  const share = numberOf(given);
  checkNumber(name, share, { max: 1 });
  return share;
}

export function limitOf(name: string, given: number): number {
  const limit = numberOf(given);
  if (limit !== Number.POSITIVE_INFINITY) checkInteger(name, limit, 1);
  return wireCount(limit);
}

/** `max` and `duration` are BullMQ's names. */
type Rate = { readonly [Name in 'points' | 'perMs' | 'max' | 'duration']?: number };

function rateOf(name: string, given: Rate | number): QueueSettings['rateLimit'] {
  if (numberOf(given as number) === Number.POSITIVE_INFINITY)
    return { points: Number.MAX_SAFE_INTEGER, perMs: 1 };
  warnUnknownFields(`\`${name}\``, given, ['points', 'perMs', 'max', 'duration']);
  const { max = 0, duration = 0, points = max, perMs = duration } = given as Rate;
  checkNumber(name, numberOf(perMs), { min: 1 });
  return { points: limitOf(name, points), perMs: wireDuration(numberOf(perMs)) };
}

/** Names a queue's option in a message. */
export function optionOf(queue: string, option: string): string {
  return `the option \`${option}\` of queue ${JSON.stringify(queue)}`;
}
