/** The times of single dates and of patterns that end, and the next time of a stored job. */
import { expect, it } from 'vitest';
import { nextTimeOf, Timetable, timetableOf } from '../../../src/store/schedules/timetable.ts';
import { rejects, rig } from '../support/rig.ts';

const zone = 'Asia/Kolkata';
const before = '2027-01-01T00:00:00Z';

it.each([
  ['2027-06-01T12:00:00', '2027-06-01T06:30:00.000Z'],
  ['2027-06-01T12:00:00Z', '2027-06-01T12:00:00.000Z'],
  ['2027-06-01T12:00:00+02:00', '2027-06-01T10:00:00.000Z'],
  ['2027-06-01T12:00:00-0200', '2027-06-01T14:00:00.000Z'],
  ['0 12 * * *', '2027-01-01T06:30:00.000Z'],
  ['2026-06-01T12:00:00Z', undefined],
  ['0 12 30 2 *', undefined],
  ['0 * 30 2 *', undefined],
  ['not a pattern', undefined],
])('the date or cron pattern %s is next due at %s', (pattern, time) => {
  expect(nextTimeOf(pattern, zone, before)).toBe(time);
});

it.each([
  ['2030-02-30T09:00:00', '2030-03-02T03:30:00Z'],
  ['2030-04-31 09:00', '2030-05-01T03:30:00Z'],
  ['2030-02-29T23:30:00+02:00', '2030-03-01T21:30:00Z'],
  ['2032-02-29T09:00:00Z', '2032-02-29T09:00:00Z'],
])('a day beyond the end of its month rolls over, and only such a day: %s', (date, due) => {
  const times = new Timetable(date, zone);
  expect([times.pattern, times.next(0)]).toEqual([date, Date.parse(due)]);
});

it('reads a pattern with a million leading spaces in linear time', () => {
  const startMs = performance.now();
  const times = new Timetable(`${' '.repeat(1_000_000)}0 3 * * *`, 'UTC');
  expect(times.next(0)).toBe(3 * 3_600_000);
  // Quadratic time would be minutes.
  expect(performance.now() - startMs).toBeLessThan(20_000);
});

it('a single date is due exactly once', () => {
  const times = new Timetable(new Date(before), zone);
  const atMs = Date.parse(before);
  expect([times.isSingleDate, times.next(atMs - 1), times.next(atMs)]).toEqual([
    true,
    atMs,
    undefined,
  ]);
  expect(times.latest(atMs, atMs + 1_000)).toBe(atMs);
});

it.each([
  ['30 * * * *', true],
  ['  0  30 0-23 * * *', true],
  ['30 00-23/1 * * *', true],
  ['30 */1 * * *', true],
  ['30 0-22 * * *', false],
  ['30 2,0-23 * * *', false],
  ['* 30 2 * * *', false],
])(
  'whether the cron pattern %s runs again in the hour that repeats when daylight saving time ends: %s',
  (pattern, isRepeated) => {
    const next = nextTimeOf(pattern, 'Europe/Berlin', '2027-10-31T00:45:00Z');
    expect(next === '2027-10-31T01:30:00.000Z').toBe(isRepeated);
  },
);

it('the error for an invalid time zone names the pattern, the zone and the reason', async () => {
  const text = '"* * * * *" in Mars: Invalid time zone';
  const error = await rejects(() => new Timetable('* * * * *', 'Mars'), 'invalid-config', text);
  expect(error.cause).toBeInstanceOf(RangeError);
});

it('a stored pattern is parsed once for each time zone', () => {
  const [first, again, other] = [zone, zone, 'UTC'].map((each) => timetableOf('0 12 * * *', each));
  expect(again).toBe(first);
  expect(other!.next(0)! - first!.next(0)!).toBe(5.5 * 3_600_000);
});

it.each([
  ['0 12 * * ? *', 'UTC'],
  ['0 9:30 * * *', 'UTC'],
  ['0 9 * * *', 'EST'],
  ['0 9 * * *', ''],
])('schedule() rejects the ambiguous %j in %j', async (cron, timeZone) => {
  await rejects(() => rig().store.schedule('j', cron, () => {}, { timeZone }), 'invalid-config');
});
