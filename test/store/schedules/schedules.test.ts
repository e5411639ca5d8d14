import { afterEach, expect, it, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import type { Logger } from '../../../src/ports/logger.ts';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { Executor } from '../../../src/store/runtime/executor.ts';
import { nextTimeOf, Timetable } from '../../../src/store/schedules/timetable.ts';
import { memoryStore, type ScheduledRun } from '../../../src/store.ts';

const hourly = '0 * * * *';
const hourMs = 3_600_000;
const startAt = new Date('2027-06-01T11:59:59Z');
const never = () => new Promise<void>(() => {});

afterEach(() => vi.restoreAllMocks());

function setUp() {
  const warnings: string[] = [];
  const warn = (_: object, text: string) => void warnings.push(text);
  const logger: Logger = { debug() {}, info() {}, warn, error: warn, child: () => logger };
  return { store: memoryStore({ startAt, logger, sessionTtlMs: 10_000 }), warnings };
}

function shiftClock(shiftMs: number): void {
  vi.spyOn(ManualClock.prototype, 'wallMs').mockImplementation(function (this: ManualClock) {
    return startAt.getTime() + this.monotonicMs() + shiftMs;
  });
}

it('records a scheduled time as failed after all its attempts have crashed', async () => {
  const { store } = setUp();
  const work = vi.fn(never);
  for (let round = 0; round < 4; round++) {
    const instance = store.another();
    instance.schedule('job', hourly, work, { attempts: 2 });
    await store.advance(2_000);
    await Promise.all([instance.crash(), store.advance(15_000)]);
  }
  expect(work).toHaveBeenCalledTimes(2);
  expect((await store.jobs())[0]?.last).toMatchObject({
    attempts: 2,
    error: expect.stringContaining('crashed'),
  });
});

it.each([true, false])(
  'does not count a run interrupted by shutdown as an attempt (handler stops: %s)',
  async (stops) => {
    const { store } = setUp();
    const attempts: number[] = [];
    const work = ({ attempt, signal }: ScheduledRun) => {
      attempts.push(attempt);
      return stops ? new Promise((_, reject) => signal.addEventListener('abort', reject)) : never();
    };
    for (let round = 0; round < 3; round++) {
      const instance = store.another();
      instance.schedule('job', hourly, work, { attempts: 1 });
      await store.advance(2_000);
      await instance.close();
    }
    expect(attempts).toEqual([1, 1, 1]);
  },
);

it('starts no handler if the store closes while the attempt is being stored', async () => {
  const { store } = setUp();
  const instance = store.another();
  const work = vi.fn();
  instance.schedule('job', hourly, work);
  await store.advance(500);
  const { run } = Executor.prototype;
  vi.spyOn(Executor.prototype, 'run').mockImplementationOnce(function (this: Executor, ...args) {
    queueMicrotask(() => void instance.close());
    return run.apply(this, args);
  });
  await store.advance(2_000);
  expect(work).not.toHaveBeenCalled();
  store.schedule('job', hourly, work, { attempts: 1 });
  await store.advance(2_000);
  expect(work).toHaveBeenCalledOnce();
});

it('counts a scheduled run whose writes are rejected as a failed attempt', async () => {
  const { store } = setUp();
  const work = vi.fn(() => {
    vi.spyOn(Executor.prototype, 'run').mockRejectedValueOnce(
      new QuorateError('request-too-large', 'too large'),
    );
  });
  store.schedule('job', hourly, work);
  await store.advance(30_000);
  expect(work).toHaveBeenCalledTimes(3);
  expect((await store.jobs())[0]?.last?.error).toBe('too large');
});

it.each([true, false])(
  "retries a timed-out request to record a run's start or completion, and runs the job once (request was applied: %s)",
  async (applied) => {
    const { store } = setUp();
    const { run } = Executor.prototype;
    const failNextCall = () =>
      vi.spyOn(Executor.prototype, 'run').mockImplementationOnce(async function (
        this: Executor,
        ...args
      ) {
        if (applied) await run.apply(this, args);
        throw new QuorateError('timeout', 'no reply');
      });
    const attempts: number[] = [];
    store.schedule('job', hourly, ({ attempt, writes }) => {
      attempts.push(attempt);
      writes.put('report', 'sent');
      failNextCall();
    });
    await store.advance(500);
    failNextCall();
    await store.advance(5_000);
    expect(attempts).toEqual([1]);
    expect(await store.get('report')).toBe('sent');
  },
);

it('a schedule continues after an outage', async () => {
  const { store } = setUp();
  const work = vi.fn();
  store.schedule('job', hourly, work);
  await store.advance(500);
  store.disconnect();
  await store.advance(90_000);
  store.reconnect();
  await store.advance(30_000);
  expect(work).toHaveBeenCalledOnce();
});

it('schedule() warns when a job of that name is already scheduled, but not after the earlier one was stopped', async () => {
  const { store, warnings } = setUp();
  void store.schedule('job', hourly, never).stop();
  store.schedule('job', hourly, never);
  expect(warnings).toEqual([]);
  store.schedule('job', hourly, never);
  expect(warnings).toEqual([expect.stringContaining('already scheduled')]);
  await store.close();
});

it.each([
  ['latest', [14]],
  ['each', [12, 13, 14]],
  ['none', []],
] as const)(
  'applies the `missed` policy %s when the clock jumps forward',
  async (missed, expected) => {
    const { store, warnings } = setUp();
    const hours: number[] = [];
    store.schedule('job', hourly, ({ time }) => hours.push(time.getUTCHours()), { missed });
    await store.advance(500);
    shiftClock(2.5 * hourMs);
    await store.advance(2_000);
    expect(hours).toEqual(expected);
    expect(warnings).toEqual([expect.stringContaining('clock jumped')]);
    shiftClock(-hourMs);
    await store.advance(31_000);
    expect(warnings.at(-1)).toContain('future time');
  },
);

it.each([
  ['0,30 2 * * *', 'Europe/Berlin', '2027-03-28T00:00Z', ['28T01:00', '29T00:00']],
  ['0,30 2 * * *', 'Europe/Berlin', '2027-10-30T23:00Z', ['31T00:00', '31T00:30', '01T01:00']],
  ['*/20 2,3 * * *', 'Europe/Berlin', '2027-10-31T01:10Z', ['31T02:00']],
  ['30 1-3 * * *', 'America/New_York', '2027-03-14T06:00Z', ['14T06:30', '14T07:00', '14T07:30']],
  ['15 2 * * *', 'Australia/Lord_Howe', '2027-10-02T12:00Z', ['02T15:30', '03T15:15']],
  [
    '*/30 * * * *',
    'Europe/Berlin',
    '2027-10-31T00:10Z',
    ['31T00:30', '31T01:00', '31T01:30', '31T02:00'],
  ],
  ['@hourly', 'Europe/Berlin', '2027-10-30T23:30Z', ['31T00:00', '31T01:00', '31T02:00']],
  ['0 0 0-23 * * *', 'Europe/Berlin', '2027-10-30T23:30Z', ['31T00:00', '31T01:00', '31T02:00']],
  ['30 */2 * * *', 'Europe/Berlin', '2027-10-30T23:00Z', ['31T00:30', '31T01:30', '31T03:30']],
  ['30 */2 * * *', 'Europe/Berlin', '2027-03-27T23:00Z', ['27T23:30', '28T02:30']],
  ['30 * * * *', 'Europe/Berlin', '2027-03-28T00:00Z', ['28T00:30', '28T01:30']],
  ['30 */2 31 10 *', 'Europe/Berlin', '2027-01-01T00:00Z', ['30T22:30', '31T00:30', '31T01:30']],
  [
    '*/15 * * * *',
    'Australia/Lord_Howe',
    '2027-04-03T14:40Z',
    ['03T14:45', '03T15:00', '03T15:15'],
  ],
  ['15 * * * *', 'Australia/Lord_Howe', '2027-10-02T14:00Z', ['02T14:45', '02T16:15']],
  ['2027-03-28T02:30:00', 'Europe/Berlin', '2027-03-01T00:00Z', ['28T01:00']],
  ['2027-03-28T02:30:00+05:00', 'Europe/Berlin', '2027-03-01T00:00Z', ['27T21:30']],
])('follows daylight saving time for %s in %s from %s', (cron, zone, from, expected) => {
  let after = from;
  for (const time of expected) {
    after = nextTimeOf(cron, zone, after)!;
    expect(after.slice(8, 16)).toBe(time);
  }
});

it.each([
  ['0 0 L * *', '2027-02-28'],
  ['0 0 29 2 *', '2024-02-29'],
  ['0 0 * * 5#2', '2027-03-12'],
])('finds the latest missed run time of the cron pattern %s', (cron, expected) => {
  const times = new Timetable(cron, 'UTC');
  expect(times.latest(times.next(0)!, Date.parse('2027-03-15'))).toBe(Date.parse(expected));
});

it('lists a job for a single date and runs it once', async () => {
  const { store } = setUp();
  const work = vi.fn();
  store.schedule('launch', '2027-06-01T14:00:00', work, { timeZone: 'Europe/Berlin' });
  await store.advance(500);
  expect(await store.jobs()).toMatchObject([{ next: '2027-06-01T12:00:00.000Z' }]);
  await store.advance(90_000);
  expect(work).toHaveBeenCalledOnce();
  expect((await store.jobs())[0]).not.toHaveProperty('next');
});

it.each(['', 'nonsense'])('the invalid stored cron pattern "%s" has no next run time', (cron) => {
  expect(nextTimeOf(cron, 'UTC', startAt.toISOString())).toBeUndefined();
});

it('jobs() rejects an invalid `signal` option with invalid-config', async () => {
  await expect(setUp().store.jobs({ signal: 5 } as never)).rejects.toMatchObject({
    code: 'invalid-config',
  });
});

it('deleteSchedule() fails while the job is scheduled, and deletes it once it has been stopped', async () => {
  const { store } = setUp();
  const schedule = store.schedule('job', hourly, () => {});
  store.schedule('job2', hourly, () => {});
  await store.advance(2_000);
  await expect(store.deleteSchedule('job')).rejects.toMatchObject({ code: 'lock-taken' });
  await schedule.stop();
  await store.deleteSchedule('job');
  expect(await store.jobs()).toMatchObject([{ name: 'job2' }]);
});

it('after a crash, another process retries the interrupted runSchedule() run, serves pending requests and skips no scheduled time', async () => {
  const { store } = setUp();
  const first = store.another();
  first.schedule('job', hourly, never);
  await store.advance(100);
  for (let request = 0; request < 3; request++) {
    await store.runSchedule('job');
    await store.advance(100);
  }
  const work = vi.fn();
  store.schedule('job', hourly, work);
  await Promise.all([first.crash(), store.advance(15_000)]);
  // The interrupted run, the scheduled run, and one run for both pending `runSchedule()` requests.
  expect(work).toHaveBeenCalledTimes(3);
  expect(await store.scheduleHistory('job')).toMatchObject([
    { manual: true, attempts: 1 },
    { time: '2027-06-01T12:00:00.000Z' },
    { manual: true, attempts: 2 },
  ]);
});

it('retains the last 100 runs, even if they have the same timestamp', async () => {
  const { store } = setUp();
  const work = vi.fn();
  store.schedule('job', hourly, work);
  await store.advance(100);
  for (let run = 0; run < 103; run++) {
    await store.runSchedule('job');
    await store.advance(0);
  }
  expect(work).toHaveBeenCalledTimes(103);
  expect(await store.scheduleHistory('job')).toHaveLength(100);
});

it('deleteSchedule() also deletes a pending request for a manual run', async () => {
  const { store } = setUp();
  const first = store.another();
  first.schedule('job', hourly, never);
  await store.advance(2_000);
  await store.runSchedule('job');
  await Promise.all([first.crash(), store.advance(15_000)]);
  await store.deleteSchedule('job');
  const work = vi.fn();
  store.schedule('job', hourly, work);
  await store.advance(2_000);
  expect(work).not.toHaveBeenCalled();
});

it('shares one watch for manual run requests between all jobs', async () => {
  const { store } = setUp();
  const watch = vi.spyOn(MemoryBackend.prototype, 'watch');
  const ran: string[] = [];
  const [first] = ['a', 'b/é', 'c'].map((name) =>
    store.schedule(name, hourly, () => ran.push(name)),
  );
  await store.advance(100);
  await first!.stop();
  await store.runSchedule('b/é');
  await store.advance(100);
  expect(ran).toEqual(['b/é']);
  expect(watch).toHaveBeenCalledTimes(1);
});

it.each([
  ['none', 59_999, 1],
  ['none', 60_000, 0],
  [undefined, 2 * hourMs, 1],
  [undefined, 1.5 * hourMs, 1],
] as const)(
  'with the `missed` policy %s, a scheduled time that is %i ms late leads to %i runs',
  async (missed, lateMs, runs) => {
    const { store } = setUp();
    const work = vi.fn();
    store.schedule('job', hourly, work, missed && { missed });
    await store.advance(500);
    shiftClock(lateMs);
    await store.advance(500);
    expect(work).toHaveBeenCalledTimes(runs);
  },
);

it('a schedule logs no warning for a clock jump of five seconds, and a bounded number when the clock goes back an hour', async () => {
  const { store, warnings } = setUp();
  store.schedule('job', hourly, () => {});
  await store.advance(1_000);
  shiftClock(5_000);
  await store.advance(30_000);
  expect(warnings).toEqual([]);
  shiftClock(-hourMs);
  await store.advance(90_000);
  expect(warnings).toHaveLength(2);
});
