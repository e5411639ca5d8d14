/** A schedule's status, history and metrics, also with corrupt records or missing permissions. */
import { expect, it } from 'vitest';
import { putRequest } from '../../../src/mvcc/make-request.ts';
import { failing, numbers, override, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

it('reports a schedule in jobs(), the log and the metrics', async () => {
  const t = rig();
  const startMs = +t.store.now();
  const at = (seconds: number) => new Date(startMs + seconds * 1_000).toISOString();
  const samples = async () =>
    (await t.other.metrics()).match(/^quorate_schedule.*/gm)?.map((line) => line.slice(17));
  const cron = '*/2 * * * *';
  const schedule = t.store.schedule('a/b', cron, () => Promise.reject(new Error(`at ${t.now()}`)), {
    attempts: 4,
  });
  expect(schedule.next).toEqual(new Date(at(120)));
  await t.pass(121_000);
  const next = (seconds: number) =>
    `next_run_timestamp_seconds{schedule="a/b"} ${startMs / 1_000 + seconds}`;
  expect(await samples()).toEqual(['running{schedule="a/b",runner="i1"} 1', next(120)]);
  expect(await t.other.metrics()).toMatch(
    /quorate_schedule_running\{schedule="a\/b",runner="i1"\} 1.*queue_items gauge.*finished_total counter/s,
  );
  await t.pass(70_000);
  const last = {
    time: at(120),
    startedAt: at(120),
    endedAt: at(191),
    by: 'i1',
    attempts: 4,
    error: 'at 191000',
    stack: expect.stringContaining('reporting.test.ts'),
  };
  expect(await t.other.jobs()).toEqual([
    { name: 'a/b', cron, timeZone: 'UTC', last, next: at(240) },
  ]);
  expect(await samples()).toEqual([
    `last_run_timestamp_seconds{schedule="a/b",runner="i1"} ${startMs / 1_000 + 191}`,
    'last_run_failed{schedule="a/b"} 1',
    next(240),
  ]);
  expect(t.logged()).toMatchObject([
    ...numbers(4).map((done) => ({ job: 'a/b', due: at(120), attempt: done + 1 })),
    { attempts: 4 },
  ]);
  t.cluster.setConnected(t.other, false);
  expect(await t.within(3_000, samples())).toBeUndefined();
});

it('keeps the last 100 runs of a schedule, and does not catch up on past times when its cron pattern changes', async () => {
  const t = rig();
  const stop = new AbortController();
  const runs = async () =>
    (await all(t.store.entries({ prefix: 'quorate/schedule-run/s/' }))).map(({ key }) =>
      key.slice(23),
    );
  await t.store.get('connect');
  for (const at of numbers(110))
    t.cluster.memory.apply(putRequest(`quorate/schedule-run/s/1${100 + at}`, ''));
  t.inject('delete-range', failing('peer-failed'));
  t.inject('write', failing('peer-failed'));
  t.store.schedule('s', '* * * * * *', () => {}, { signal: stop.signal });
  await t.pass(4_000);
  stop.abort();
  await t.pass(10_000);
  expect([(await runs()).length, (await runs())[0], t.logged()]).toMatchObject([
    100,
    '1114',
    [{ job: 's' }, { job: 's' }],
  ]);
  for (const timeZone of ['UTC', 'Asia/Kolkata']) {
    const schedule = t.store.schedule('s', '*/2 * * * * *', () => t.seen.push(t.now()), {
      missed: 'each',
      timeZone,
    });
    await t.pass(2_000);
    await rejects(t.store.deleteSchedule('s'), 'lock-taken', '"s"');
    await t.within(10_000, schedule.stop());
  }
  expect(t.seen).toEqual([16_000, 28_000]);
  await t.store.deleteSchedule('s');
  expect([await runs(), await t.store.jobs()]).toEqual([[], []]);
});

it('ignores corrupt records of schedules with a warning', async () => {
  const t = rig();
  const valid = { cron: '', timeZone: 'UTC', after: '2027-01-01' };
  const changes = [
    {},
    { cron: 1 },
    { timeZone: 1 },
    { after: 1 },
    { after: 'x' },
    { running: { attempt: 1 } },
    { running: { time: valid.after } },
  ];
  for (const [at, value] of [
    ...changes.map((change) => JSON.stringify({ ...valid, ...change })),
    '{',
  ].entries())
    t.cluster.memory.apply(putRequest(`quorate/schedule/${at}`, value));
  expect(await t.store.jobs()).toStrictEqual([{ name: '0', cron: '', timeZone: 'UTC' }]);
  expect(t.logged()).toMatchObject(numbers(7).map((at) => ({ job: `${at + 1}` })));
});

it('keeps a schedule running if its user lacks permission to read manual run requests', async () => {
  const t = rig();
  const { backend } = t.store.core.client;
  const { call } = backend;
  override(backend, {
    range: (request, limits) =>
      Buffer.from(request.key).includes('schedule-request')
        ? failing('access-denied')()
        : call('range', request, limits),
  });
  t.store.schedule('s', '* * * * * *', () => t.seen.push(t.now()));
  await t.pass(2_000);
  expect([t.seen, t.logged()]).toMatchObject([
    [1_000, 2_000],
    [{ err: { code: 'access-denied' } }],
  ]);
  await expect(t.other.runSchedule('unknown')).rejects.toThrow('unknown');
});
