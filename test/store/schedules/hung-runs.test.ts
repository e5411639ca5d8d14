/** Without options, a hung run is reported, and does not stop its schedule. */
import { expect, it, onTestFinished } from 'vitest';
import { memoryStore, type ScheduleOptions } from '../../../src/store.ts';
import { forever, rejects, rig } from '../support/rig.ts';

const hourMs = 3_600_000;
const startAt = new Date('2027-01-01T00:00:00Z');

/** Starts a job whose first `hangs` attempts hang. `hours` has the start of each attempt. */
function hanging(cron: string, hangs: number, options: ScheduleOptions = {}) {
  const store = memoryStore({ startAt, sessionTtlMs: 4 * hourMs });
  onTestFinished(() => store.close({ graceMs: 0 }));
  const hours: number[] = [];
  const work = () =>
    hours.push(Math.round((+store.now() - +startAt) / hourMs)) > hangs ? undefined : forever();
  store.schedule('job', cron, work, options);
  return { store, hours, pass: (count: number) => store.advance(count * hourMs) };
}

it.each<[string, string, ScheduleOptions, number[]]>([
  ['after a day', '0 1,2 * * *', {}, [1, 25, 49]],
  ['at its next time, and a retry after a day', '0 1 1,4 * *', {}, [1, 73, 97]],
  ['as timeoutMs says', '0 1,2 * * *', { timeoutMs: 30 * hourMs }, [1, 31, 61]],
  ['never with an infinite timeoutMs', '0 1,2 * * *', { timeoutMs: Infinity }, [1]],
  ['never if it has no next time', '2027-01-01T01:00:00Z', {}, [1]],
])('a run times out %s', async (_, cron, options, expected) => {
  const { hours, pass } = hanging(cron, 2, options);
  await pass(100);
  expect(hours.slice(0, 3)).toEqual(expected);
});

it('a run is a health warning from an hour after its next time until it ends', async () => {
  const { store, pass } = hanging('0 1,4 * * *', 1);
  await pass(4.99);
  expect(await store.health()).not.toHaveProperty('warning');
  await pass(0.02);
  const warning = expect.stringContaining('"job"');
  expect(await store.health()).toMatchObject({ ok: true, ready: true, warning });
  await pass(21);
  expect(await store.health()).not.toHaveProperty('warning');
});

it('a second schedule of a name throws if its timing differs, until the first is stopped', async () => {
  const store = memoryStore();
  const schedule = (cron: string, options = {}) => store.schedule('job', cron, () => {}, options);
  const same = [
    schedule('0 3 * * MON'),
    schedule('0  3 * * mon', { timeZone: 'UTC' }),
    schedule('0 0 3 * * 1', { timeZone: 'Etc/UTC' }),
  ];
  for (const each of same) {
    await rejects(() => schedule('0 4 * * *'), 'invalid-config', '"job"', '0 4 * * *', '0 3 * *');
    await rejects(() => schedule('0 3 * * MON', { timeZone: 'Asia/Tokyo' }), 'invalid-config');
    await each.stop();
  }
  expect(schedule('0 4 * * *').next?.getUTCHours()).toBe(4);
  await store.close();
});

it('a job can be deleted as soon as it has stopped everywhere, also where it did not lead', async () => {
  const { store, other, inject, sleep, pass, within } = rig('native');
  const leading = other.schedule('job', '0 3 * * *', () => {});
  await pass(10);
  const waiting = store.schedule('job', '0 3 * * *', () => {});
  await pass(10);
  inject('unlock', (send) => sleep(200).then(send));
  const deleted = Promise.all([waiting.stop(), leading.stop()]).then(() =>
    other.deleteSchedule('job'),
  );
  await within(300, deleted);
  expect(await other.jobs()).toEqual([]);
});
