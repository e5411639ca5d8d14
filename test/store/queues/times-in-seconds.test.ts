/** A time in Unix seconds would run its item at once. */
import { expect, it } from 'vitest';
import { rejects, rig } from '../support/rig.ts';

it.each([1e9, 1_800_000_000.5, 1e10, '1800000000', new Date(1_800_000_000)])(
  'every call that takes a time rejects %j',
  async (given) => {
    const { store, queue } = rig();
    const runAt = given as number;
    const id = await queue.push(1);
    for (const call of [
      () => queue.push(1, { runAt }),
      () => queue.pushMany([{ value: 1, runAt }]),
      () => queue.reschedule(id, { runAt }),
      () => store.transaction((txn) => txn.push(queue, 1, { runAt })),
      () => queue.schedules.put('s', 1, { everyMs: 1_000, startAt: runAt }),
      () => queue.schedules.put('s', 1, { everyMs: 1_000, endAt: runAt }),
    ])
      await rejects(call, 'invalid-config', 'not seconds');
    expect(await queue.size()).toBe(1);
  },
);

it('any other time in the past is due at once', async () => {
  const { queue } = rig();
  for (const runAt of [0, 1e9 - 1, 1e10 + 1]) await queue.push(1, { runAt });
  expect(await queue.counts()).toMatchObject({ waiting: 3 });
});

it('sleepUntil() fails a run with a time in seconds, unless the run has passed that sleep', async () => {
  const t = rig();
  const workflow = t.store.workflow('w');
  let date = 0;
  void workflow.work(async (_, run) => {
    await run.sleepUntil('trial', date);
    await run.sleep('later', 600_000);
  });
  const earlier = await workflow.push(1);
  await t.pass(100);
  date = 1_800_000_000;
  const later = await workflow.push(1);
  await t.pass(700_000);
  expect(await workflow.get(earlier)).toMatchObject({ state: 'completed' });
  const error = expect.stringContaining('not seconds');
  expect(await workflow.get(later)).toMatchObject({ state: 'failed', error });
});
