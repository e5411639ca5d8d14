/**
 * Rejects patterns and time zones that parse, but often as something else than their author meant.
 * `Timetable` accepts them, because stored schedules keep their meaning.
 */
import { wrongValue } from '../../base/known-options.ts';
import type { Timetable } from './timetable.ts';

const isoDate = /^\s*([+-]\d{6}|\d{4})-(\d\d)-(\d\d)[T\s]/i;
const monthName = /\b(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)/i;
/** Node reads `BST` as Dhaka, and `EST` as Panama. The exceptions have only one meaning. */
const abbreviation = /^(?!GMT|UCT|CET|EET|MET|WET|HST|JST)[a-z]{2}t$/i;

/** @throws QuorateError `invalid-config` */
export function checkPattern(times: Timetable): void {
  const { pattern } = times;
  const expected = times.isSingleDate ? dateRule(pattern) : fieldRule(pattern.trim().split(/\s+/));
  if (expected !== undefined) throw wrongValue('cron', pattern, expected);
}

/** @throws QuorateError `invalid-config` */
export function checkTimeZone(timeZone: string): void {
  // An empty name is the zone of whichever instance runs the job.
  if (timeZone !== '' && !abbreviation.test(timeZone)) return;
  throw wrongValue('timeZone', timeZone, 'an IANA name, such as America/New_York or Asia/Kolkata');
}

/** Any text with a colon is read as a date, such as `0 9:30 * * *` as one in 2000. */
function dateRule(text: string): string | undefined {
  const [, year, month, day] = isoDate.exec(text) ?? [];
  const isDate =
    year === undefined
      ? monthName.test(text) && /\b\d{4}\b/.test(text) && !text.includes('*')
      : new Date(`${year}-${month}-${day}T00:00Z`).getUTCDate() === Number(day);
  if (isDate) return undefined;
  return 'a pattern such as "30 9 * * *" for 9:30, or an existing date such as "2027-01-31T09:30"';
}

/** Only Quartz and EventBridge need a `?`. They number weekdays from Sunday as 1, and may end with a year. */
function fieldRule(fields: readonly string[]): string | undefined {
  if (!fields.some((field) => field.includes('?'))) return undefined;
  const dayAt = fields.length > 5 ? 3 : 2;
  if (fields.some((field, at) => field.includes('?') && at !== dayAt && at !== dayAt + 2))
    return 'a pattern with "?" only for the day or weekday; six fields start with seconds, and have no year';
  const hasNumber = fields.length > 5 && /(^|[,-])[1-7]/.test(fields[5]!);
  return hasNumber ? 'a pattern that names its weekdays, such as MON, if it has a "?"' : undefined;
}
