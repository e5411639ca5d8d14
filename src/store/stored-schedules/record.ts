/**
 * A stored schedule's record, and its transitions as pure functions. A schedule is active if it has a next
 * time, and otherwise paused or ended. Its due times only move forward, unless clocks differ by over an hour.
 * The stored layout must stay compatible.
 */
import { wrongValue } from '../../base/known-options.ts';
import { checkPattern, checkTimeZone } from '../schedules/ambiguity.ts';
import { lateMsMax } from '../schedules/due-times.ts';
import { isSameZone, type Timetable, timetableOf } from '../schedules/timetable.ts';
import type { ItemOptions } from '../writes/item-options.ts';

/** What decides the due times: `cron` with its `timeZone`, or `everyMs`. */
export interface Timing {
  readonly cron?: string;
  readonly timeZone?: string;
  readonly everyMs?: number;
  readonly startMs: number | undefined;
}

/** What `put()` replaces. */
export interface Settings {
  readonly timing: Timing;
  readonly endMs: number | undefined;
  readonly limit: number | undefined;
  readonly overlap: boolean;
  readonly missed: 'latest' | 'none';
  readonly item: ItemOptions;
  /** The queue's `version` in the code that wrote the payload. Each item carries it. */
  readonly version?: number | undefined;
}

export interface ScheduleRecord {
  readonly settings: Settings;
  /** When the timing was set. */
  readonly sinceMs: number;
  readonly pushed: number;
  readonly skipped: number;
  readonly paused?: true | undefined;
  readonly nextMs?: number | undefined;
  /** The latest due time that was pushed or skipped. */
  readonly lastMs?: number | undefined;
  readonly lastItemId?: string | undefined;
}

type Times = Pick<Timetable, 'next' | 'latest'>;

const skewMsMax = 3_600_000;

/** @throws QuorateError `invalid-config` */
export function timesOf({ cron, timeZone, everyMs, startMs }: Timing, sinceMs: number): Times {
  if (everyMs !== undefined) {
    const originMs = startMs ?? sinceMs;
    const floor = (ms: number) => originMs + Math.floor((ms - originMs) / everyMs) * everyMs;
    return { next: (afterMs) => floor(afterMs) + everyMs, latest: (_, untilMs) => floor(untilMs) };
  }
  return timetableOf(cron!, timeZone!);
}

/**
 * With unchanged timing, the next time stays even if it is overdue. A pause and the counts always stay.
 * @throws QuorateError `invalid-config`
 */
export function afterPut(
  old: ScheduleRecord | undefined,
  settings: Settings,
  nowMs: number,
): ScheduleRecord {
  checkChanges(old?.settings.timing, settings.timing);
  if (old === undefined) return created(settings, nowMs);
  const { timing } = old.settings;
  if (!isSameTiming(timing, settings.timing))
    return continued({ ...old, settings, sinceMs: nowMs }, nowMs);
  // The stored spelling stays, because release 0.8 compares the text.
  const record = { ...old, settings: { ...settings, timing } };
  if (isAhead(old, nowMs)) return continued(record, nowMs);
  return old.nextMs === undefined ? continued(record, nowMs) : withNext(record, old.nextMs);
}

/** A stored pattern or zone can always be put again, as every instance may do at startup. */
function checkChanges(old: Timing | undefined, { cron, timeZone }: Timing): void {
  if (cron === undefined) return;
  if (timeZone !== old?.timeZone) checkTimeZone(timeZone!);
  if (cron === old?.cron) return;
  const times = timetableOf(cron, timeZone!);
  checkPattern(times);
  if (times.next(0) === undefined) throw wrongValue('cron', cron, 'a pattern that matches a date');
}

function isSameTiming(old: Timing, { cron, timeZone, everyMs, startMs }: Timing): boolean {
  const isSame = old.cron === cron && old.everyMs === everyMs && old.startMs === startMs;
  return isSame && isSameZone(old.timeZone, timeZone);
}

/** A start that is only moments old, such as `new Date()`, is still due. */
function created(settings: Settings, nowMs: number): ScheduleRecord {
  const record = { settings, sinceMs: nowMs, pushed: 0, skipped: 0 };
  const { startMs = Infinity } = settings.timing;
  if (startMs > nowMs || startMs < nowMs - lateMsMax) return continued(record, nowMs);
  return withNext(record, timesOf(settings.timing, nowMs).next(startMs - 1));
}

export function afterPause(old: ScheduleRecord): ScheduleRecord {
  return { ...old, paused: true, nextMs: undefined };
}

export function afterResume(old: ScheduleRecord, nowMs: number): ScheduleRecord {
  return old.paused ? continued({ ...old, paused: undefined }, nowMs) : old;
}

/** Handles the latest due time of a record that is due. If that pushes an item, `pushed` grows. */
export function afterDue(
  old: ScheduleRecord,
  { id, nowMs, isBusy }: { readonly id: string; readonly nowMs: number; readonly isBusy: boolean },
): ScheduleRecord {
  const { timing, endMs = nowMs, missed } = old.settings;
  const times = timesOf(timing, old.sinceMs);
  const untilMs = Math.min(nowMs, endMs);
  // A start from before the `put()` is due from that call on, and the times in between never are.
  const dueMs = Math.max(old.nextMs!, old.lastMs === undefined ? old.sinceMs : 0);
  const isStart = dueMs > old.nextMs! && nowMs - dueMs <= lateMsMax;
  const followingMs = times.next(dueMs);
  const isLatest = isStart || followingMs === undefined || followingMs > untilMs;
  const lastMs = isLatest ? old.nextMs! : times.latest(followingMs, untilMs);
  const nextMs = isLatest ? followingMs : times.next(lastMs);
  const lastItemId = `${id}@${new Date(lastMs).toISOString()}`;
  const isMissed = missed === 'none' && !isStart && nowMs - lastMs > lateMsMax;
  // A caller whose clock is far behind has moved the next time back.
  const isRepeated = lastItemId === old.lastItemId;
  if (isMissed || isRepeated) return withNext({ ...old, lastMs }, nextMs);
  if (isBusy) return withNext({ ...old, lastMs, skipped: old.skipped + 1 }, nextMs);
  return withNext({ ...old, lastMs, lastItemId, pushed: old.pushed + 1 }, nextMs);
}

/** Whether a clock that was far ahead has written the record. Waiting for its times would silence the schedule. */
function isAhead({ sinceMs, lastMs = 0 }: ScheduleRecord, nowMs: number): boolean {
  return Math.max(sinceMs, lastMs) > nowMs + skewMsMax;
}

/** Goes on from now. */
function continued(old: ScheduleRecord, nowMs: number): ScheduleRecord {
  const record = isAhead(old, nowMs)
    ? { ...old, sinceMs: Math.min(old.sinceMs, nowMs), lastMs: undefined }
    : old;
  const { settings, sinceMs, lastMs = 0 } = record;
  const afterMs = Math.max(nowMs, lastMs, (settings.timing.startMs ?? 0) - 1);
  return withNext(record, timesOf(settings.timing, sinceMs).next(afterMs));
}

function withNext(record: ScheduleRecord, nextMs: number | undefined): ScheduleRecord {
  const { endMs = Infinity, limit = Infinity } = record.settings;
  const hasEnded = nextMs === undefined || nextMs > endMs || record.pushed >= limit;
  return { ...record, nextMs: record.paused || hasEnded ? undefined : nextMs };
}
