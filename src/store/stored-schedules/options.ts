/** The public types of stored schedules, and the validation of their options. */

import { checkInteger, durationMsMax } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { type NamesOf, readOptions, wrongValue } from '../../base/known-options.ts';
import { nameOfWire } from '../backends/key-layout.ts';
import {
  ifGiven,
  itemNameOf,
  itemOptionNames,
  keepOf,
  limitOf,
  nameOf,
  priorityOf,
  readTime,
  retryMsOf,
} from '../items/options.ts';
import { type CallOptions, type WriteOptions, writeOptionNames } from '../runtime/options.ts';
import type { ItemOptions } from '../writes/item-options.ts';
import { type Settings, type Timing, timesOf } from './record.ts';

/** The options that a schedule gives each of its items. */
export type ScheduledItemOptions = Omit<
  ItemOptions,
  'id' | 'ifExists' | 'delayMs' | 'delayMaxMs' | 'runAt'
>;

/** Options of `schedules.put()`. Pass either `cron` or `everyMs`. */
export interface PutScheduleOptions extends WriteOptions, ScheduledItemOptions {
  /** `minute hour day month weekday`, with an optional leading seconds field. Default: none. */
  readonly cron?: string | undefined;
  /** The IANA time zone of `cron`. Default `UTC`. */
  readonly timeZone?: string | undefined;
  /** The interval, from 1,000. It counts from `startAt`, or else from this call. Default: none. */
  readonly everyMs?: number | undefined;
  /** No time before this one is due. For a new schedule, it may be up to a minute ago. Default: now. */
  readonly startAt?: Date | number | undefined;
  /** No time after this one is due. Default: none. */
  readonly endAt?: Date | number | undefined;
  /** The most items to push, also across changes of the timing. Default Infinity. */
  readonly limit?: number | undefined;
  /** Pushes even while the previous item is unfinished. Default false. */
  readonly overlap?: boolean | undefined;
  /** What to push after an outage. With `none`, nothing that is over a minute late. Default `latest`. */
  readonly missed?: 'latest' | 'none' | undefined;
}

/** Options of `schedules.list()`. */
export interface ListSchedulesOptions extends CallOptions {
  /** Only the ids that start with this. Default: all. */
  readonly prefix?: string | undefined;
  /** Starts after this id. Default: at the first. */
  readonly after?: string | undefined;
  /** The most schedules to return. Default: all. */
  readonly limit?: number | undefined;
}

/** A schedule, with the options of its latest `put()`. */
export interface StoredSchedule<Value> extends ScheduledItemOptions {
  readonly id: string;
  /** Undefined if the payload does not match the queue's format. */
  readonly value: Value | undefined;
  readonly cron: string | undefined;
  readonly timeZone: string | undefined;
  readonly everyMs: number | undefined;
  readonly startAt: Date | undefined;
  readonly endAt: Date | undefined;
  readonly limit: number | undefined;
  readonly overlap: boolean;
  readonly missed: 'latest' | 'none';
  readonly paused: boolean;
  /** The next due time. Undefined while it is paused, and once it has ended. */
  readonly nextAt: Date | undefined;
  /** The latest due time that was pushed or skipped. */
  readonly lastAt: Date | undefined;
  /** The id of the latest item. */
  readonly lastItemId: string | undefined;
  /** How many items it has pushed. */
  readonly pushed: number;
  /** How many times it has skipped, because the previous item was unfinished. */
  readonly skipped: number;
}

const { id, ifExists, delayMs, delayMaxMs, runAt, ...scheduledItemNames } = itemOptionNames;
const putOptionNames: NamesOf<PutScheduleOptions> = {
  ...writeOptionNames,
  cron: 'text',
  timeZone: 'text',
  everyMs: 'number',
  startAt: readTime,
  endAt: readTime,
  limit: 'number',
  overlap: 'boolean',
  missed: ['latest', 'none'],
  ...scheduledItemNames,
};
const everyMsMin = 1_000;
const textLengthMax = 1_024;
const timeMsMax = Date.UTC(10_000, 0) - 1;

/** @throws QuorateError `invalid-config` */
export function settingsOf(options: PutScheduleOptions): Settings {
  options = readOptions(options, putOptionNames);
  const timing = timingOf(options, ifGiven('startAt', options.startAt, dateOf));
  const endMs = ifGiven('endAt', options.endAt, dateOf);
  if ((endMs ?? timeMsMax) < (timing.startMs ?? 0))
    throw wrongValue('endAt', options.endAt, 'no earlier than `startAt`');
  const { overlap = false, missed = 'latest' } = options;
  const limit = ifGiven('limit', options.limit, limitOf);
  return { timing, endMs, limit, overlap, missed, item: itemOptionsOf(options) };
}

function timingOf(options: PutScheduleOptions, startMs: number | undefined): Timing {
  const cron = ifGiven('cron', options.cron, textOf);
  const timeZone = ifGiven('timeZone', options.timeZone, textOf);
  const { everyMs } = options;
  if (cron !== undefined && everyMs === undefined) {
    const timing = { cron, timeZone: timeZone ?? 'UTC', startMs };
    timesOf(timing, 0);
    return timing;
  }
  if (everyMs === undefined || (cron ?? timeZone) !== undefined)
    throw new QuorateError(
      'invalid-config',
      'a schedule needs either `cron`, with an optional `timeZone`, or `everyMs`',
    );
  checkInteger('everyMs', everyMs, everyMsMin, durationMsMax);
  return { everyMs, startMs };
}

function dateOf(name: string, given: Date | number): number {
  const timeMs = Number(given);
  if (timeMs >= 0 && timeMs <= timeMsMax) return Math.floor(timeMs);
  throw wrongValue(name, given, 'a Date or a time in milliseconds, from 1970 to 9999');
}

/** An empty time zone would be that of whichever instance pushes. */
function textOf(name: string, given: string): string {
  const text = typeof given === 'string' ? given.trim() : '';
  if (text !== '' && text.length <= textLengthMax) return text;
  throw wrongValue(name, given, `a string of 1 to ${textLengthMax} characters`);
}

function itemOptionsOf(options: ScheduledItemOptions): ScheduledItemOptions {
  const given = Object.entries({
    name: ifGiven('name', options.name, itemNameOf),
    attempts: ifGiven('attempts', options.attempts, limitOf),
    retryMs: ifGiven('retryMs', options.retryMs, retryMsOf),
    backoff: options.backoff,
    priority: ifGiven('priority', options.priority, priorityOf),
    group: ifGiven('group', options.group, (name, group) => nameOfWire(nameOf(name, group))),
    tenant: ifGiven('tenant', options.tenant, (name, tenant) => nameOfWire(nameOf(name, tenant))),
    keepCompleted: keepOf(options.keepCompleted),
    keepFailed: keepOf(options.keepFailed),
  });
  return Object.fromEntries(given.filter(([, value]) => value !== undefined));
}
