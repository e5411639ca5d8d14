/** The public types of stored schedules, and the validation of their options. */

import { checkInteger, durationMsMax } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { checkOptionsStrictly, type NamesOf, wrongValue } from '../../base/known-options.ts';
import { nameOfWire } from '../backends/key-layout.ts';
import {
  backoffOf,
  flagOf,
  itemNameOf,
  keepOf,
  limitOf,
  nameOf,
  numberOf,
  priorityOf,
  retryMsOf,
  strictly,
  timeOf,
} from '../items/options.ts';
import type { ItemOptions } from '../keys/item-options.ts';
import { type CallOptions, type WriteOptions, writeOptionNames } from '../runtime/options.ts';
import { type Settings, type Timing, timesOf } from './record.ts';

/** The options that a schedule gives each of its items. */
export type ScheduledItemOptions = Omit<ItemOptions, 'id' | 'ifExists' | 'delayMs' | 'runAt'>;

/** Options of `schedules.put()`. Pass either `cron` or `everyMs`. */
export interface PutScheduleOptions extends WriteOptions, ScheduledItemOptions {
  /** `minute hour day month weekday`, with an optional leading seconds field. Default: none. */
  readonly cron?: string | undefined;
  /** The IANA time zone of `cron`. Default `UTC`. */
  readonly timeZone?: string | undefined;
  /** The interval, from 1,000. It counts from `startAt`, or else from this call. Default: none. */
  readonly everyMs?: number | undefined;
  /** No time before this one is due. Default: now. */
  readonly startAt?: Date | number | undefined;
  /** No time after this one is due. Default: none. */
  readonly endAt?: Date | number | undefined;
  /** The most items to push with this timing. Default Infinity. */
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
  /** How many items it has pushed since its timing was set. */
  readonly pushed: number;
  /** How many times it has skipped since then, because the previous item was unfinished. */
  readonly skipped: number;
}

const putOptionNames: NamesOf<PutScheduleOptions> = {
  ...writeOptionNames,
  cron: true,
  timeZone: true,
  everyMs: true,
  startAt: true,
  endAt: true,
  limit: true,
  overlap: true,
  missed: true,
  name: true,
  attempts: true,
  retryMs: true,
  backoff: true,
  priority: true,
  group: true,
  keepCompleted: true,
  keepFailed: true,
};
const everyMsMin = 1_000;
const textLengthMax = 1_024;
const timeMsMax = Date.UTC(10_000, 0) - 1;

/** An ignored option would affect every later item, so each is checked strictly. @throws QuorateError `invalid-config` */
export function settingsOf(options: PutScheduleOptions): Settings {
  checkOptionsStrictly(options, putOptionNames);
  const timing = timingOf(options, strictly('startAt', options.startAt, dateOf));
  const endMs = strictly('endAt', options.endAt, dateOf);
  if ((endMs ?? timeMsMax) < (timing.startMs ?? 0))
    throw wrongValue('endAt', options.endAt, 'no earlier than `startAt`');
  const overlap = strictly('overlap', options.overlap, flagOf) ?? false;
  const missed = options.missed ?? 'latest';
  if (missed !== 'latest' && missed !== 'none')
    throw wrongValue('missed', missed, "'latest' or 'none'");
  const limit = strictly('limit', options.limit, limitOf);
  return { timing, endMs, limit, overlap, missed, item: itemOptionsOf(options) };
}

function timingOf(options: PutScheduleOptions, startMs: number | undefined): Timing {
  const cron = strictly('cron', options.cron, textOf);
  const timeZone = strictly('timeZone', options.timeZone, textOf);
  const everyMs = strictly('everyMs', options.everyMs, (_, given) => numberOf(given));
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
  // Cutting a distant date relative to now, as for `runAt`, would change the timing on every call.
  const timeMs = timeOf(name, given, Number.MAX_SAFE_INTEGER);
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
    name: strictly('name', options.name, itemNameOf),
    attempts: strictly('attempts', options.attempts, limitOf),
    retryMs: strictly('retryMs', options.retryMs, retryMsOf),
    backoff: strictly('backoff', options.backoff, backoffOf),
    priority: strictly('priority', options.priority, priorityOf),
    group: strictly('group', options.group, (name, group) => nameOfWire(nameOf(name, group))),
    keepCompleted: strictly('keepCompleted', options.keepCompleted, keepOf),
    keepFailed: strictly('keepFailed', options.keepFailed, keepOf),
  });
  return Object.fromEntries(given.filter(([, value]) => value !== undefined));
}
