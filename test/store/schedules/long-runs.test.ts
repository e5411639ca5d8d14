import { expect, it } from 'vitest';
import type { Schedule } from '../../../src/store.ts';
import { forever, rejects, rig } from '../support/rig.ts';

const minuteMs = 60_000;

it('a run that outlasts the next time warns, less and less often, and one that is a little late does not', async () => {
  const t = rig();
  t.store.schedule('slow', '* * * * *', ({ time }) =>
    t.sleep(time.getUTCMinutes() % 2 ? 70_000 : 0),
  );
  t.store.schedule('hung', '* * * * *', forever);
  await t.pass(10 * minuteMs);
  expect(t.logged()).toMatchObject(
    [2, 4, 8].map((count) => ({ job: 'hung', runningMs: count * minuteMs })),
  );
});

it('a timeout fails the attempt and drops its writes, even if it ignores its signal', async () => {
  const t = rig();
  t.store.schedule(
    's',
    '* * * * *',
    async ({ attempt, signal, writes }) => {
      writes.put(`attempt ${attempt}`, 'done');
      signal.addEventListener('abort', () => t.seen.push(signal.reason.code));
      if (attempt === 1) await t.sleep(10_000);
    },
    { timeoutMs: 5_000 },
  );
  await t.pass(1.5 * minuteMs);
  expect([t.seen, await t.store.get('attempt 1'), await t.store.get('attempt 2')]).toEqual([
    ['timeout'],
    undefined,
    'done',
  ]);
});

it.each([{ timeoutMs: 0 }, { pushIds: 'value' }])('schedule() rejects %j', async (options) => {
  const { store } = rig();
  await rejects(
    () => store.schedule('s', '* * * * *', () => {}, options as never),
    'invalid-config',
  );
});

it('stop() returns inside a run, which completes, and waits for that outside it', async () => {
  const t = rig();
  const schedule = t.store.schedule('s', '* * * * *', async ({ writes }) => {
    await t.sleep(10);
    await schedule.stop();
    await t.sleep(1_000);
    writes.put('k', 'done');
    t.seen.push('ended');
  });
  await t.pass(minuteMs + 500);
  void schedule.stop().then(() => t.seen.push('stopped'));
  await t.pass(3 * minuteMs);
  expect([t.seen, await t.store.get('k')]).toEqual([['ended', 'stopped'], 'done']);
});

it('stop() waits for the current run if its caller was only started by an earlier one', async () => {
  const t = rig();
  const schedule = t.store.schedule('s', '* * * * *', async () => {
    if (t.seen.push('run') > 1) await t.sleep(10_000).then(() => t.seen.push('ended'));
    else
      void t
        .sleep(minuteMs + 1_000)
        .then(() => schedule.stop())
        .then(() => t.seen.push('stopped'));
  });
  await t.pass(3 * minuteMs);
  expect(t.seen).toEqual(['run', 'run', 'ended', 'stopped']);
});

it('runs that stop each other all end, and each waits for the next where it can', async () => {
  const t = rig();
  const jobs: Schedule[] = [0, 1, 2].map((at) =>
    t.store.schedule(`s${at}`, '* * * * *', async () => {
      await t.sleep(1_000 * (at + 1));
      await jobs[(at + 1) % 3]!.stop();
      t.seen.push(at);
    }),
  );
  await t.pass(2 * minuteMs);
  expect(t.seen).toEqual([2, 1, 0]);
});
