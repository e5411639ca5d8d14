/** What schedules do about stored records that are damaged or from the future, and about a jumping clock. */
import { expect, it } from 'vitest';
import { putRequest } from '../../../src/mvcc/make-request.ts';
import { failing, rejects, rig } from '../support/rig.ts';

const time = '2027-01-01T00:00:00.000Z';
const job = { cron: '* * * * *', timeZone: 'UTC', after: time };
const run = { time, startedAt: time, endedAt: time, by: 'i', attempts: 1 };
const invalid = (value: object, ...changes: object[]) =>
  changes.map((change) => JSON.stringify({ ...value, ...change }));

/**
 * A store that uses native commands. `put` writes its internal keys, as an operator could with
 * etcdctl.
 */
async function operated() {
  const t = rig();
  await t.store.finalize();
  const put = (key: string, value: string) => void t.cluster.memory.apply(putRequest(key, value));
  return { ...t, put };
}

it.each([
  ['{', 'it cannot be parsed'],
  ...invalid(
    job,
    { cron: 1 },
    { timeZone: null },
    { after: 1 },
    { after: 'never' },
    { running: { time: 'never', attempt: 1 } },
    { running: { time, attempt: 1.5 } },
  ).map((json) => [json, 'it has missing or invalid fields']),
])('jobs() skips the corrupt record %s, and logs: %s', async (json, reason) => {
  const t = await operated();
  t.put('quorate/schedule/bad', json!);
  t.put('quorate/schedule/ended', JSON.stringify({ ...job, cron: time }));
  expect(await t.store.jobs()).toStrictEqual([{ name: 'ended', cron: time, timeZone: 'UTC' }]);
  expect(t.cluster.lines).toMatchObject([
    { text: `ignoring the record of a job: ${reason}`, fields: { job: 'bad' } },
  ]);
});

it.each([
  ['{', 'it cannot be parsed'],
  ...invalid(run, { time: 1 }, { startedAt: '' }, { endedAt: null }).map((json) => [
    json,
    'it has invalid times',
  ]),
])('scheduleHistory() skips the corrupt record %s, and logs: %s', async (json, reason) => {
  const t = await operated();
  t.put('quorate/schedule-run/j/1', json!);
  t.put('quorate/schedule-run/j/2', JSON.stringify(run));
  expect(await t.store.scheduleHistory('j')).toEqual([run]);
  expect(t.cluster.lines).toMatchObject([
    { text: `ignoring the record of a run: ${reason}`, fields: { job: 'j' } },
  ]);
});

it.each([5_000, 5_001, 90_000])(
  'a schedule warns once if its last recorded run is more than 5 s in the future (%i ms ahead)',
  async (aheadMs) => {
    const t = await operated();
    const after = new Date(Date.parse(time) + aheadMs).toISOString();
    t.put('quorate/schedule/j', JSON.stringify({ ...job, after }));
    t.store.schedule('j', job.cron, () => {}, { timeZone: 'UTC' });
    await t.pass(59_000);
    const line = {
      text: expect.stringContaining('at a future time'),
      fields: { job: 'j', after, aheadMs },
    };
    expect(t.cluster.lines).toEqual(aheadMs > 5_000 ? [line] : []);
  },
);

it.each([5_000, 5_001, -5_001])(
  'a schedule warns once if the wall clock jumps by more than 5 s (jump of %i ms)',
  async (jumpMs) => {
    const t = await operated();
    t.store.schedule('j', '0 * * * *', () => {}, { timeZone: 'UTC' });
    await t.pass(10_000);
    t.cluster.clock.wallMs = () => Date.parse(time) + t.now() + jumpMs;
    await t.pass(60_000);
    const line = {
      text: expect.stringContaining('the system clock jumped'),
      fields: { job: 'j', jumpMs },
    };
    expect(t.cluster.lines).toEqual(jumpMs === 5_000 ? [] : [line]);
  },
);

it.each([
  ['write', 'save the state of a job'],
  ['delete-range', 'delete old runs of a job'],
])(
  'a schedule keeps running after a failed %s request, and logs that it could not %s',
  async (rule, action) => {
    const t = await operated();
    for (let at = 100; at <= 200; at++) t.put(`quorate/schedule-run/j/${at}`, '');
    t.inject(rule, failing('no-space'));
    t.store.schedule('j', job.cron, () => void t.seen.push(t.now()));
    await t.pass(120_000);
    expect(t.seen.map(Number).map(Math.round)).toEqual([60_000, 120_000]);
    expect(t.cluster.lines).toMatchObject([
      { text: `could not ${action}; retrying`, fields: { job: 'j' } },
    ]);
    const error = await rejects(t.store.deleteSchedule('j'), 'lock-taken', 'the job "j"');
    expect(error.details).toEqual({ key: 'quorate/schedule-lead/j' });
  },
);
