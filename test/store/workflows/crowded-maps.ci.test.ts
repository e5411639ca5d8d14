import { expect, it, onTestFinished, vi } from 'vitest';
import { KeptRuns } from '../../../src/store/workflows/kept-runs.ts';
import { numbers, whenAborted } from '../support/rig.ts';
import { running } from '../support/workflow-rig.ts';

async function crowded(width: number) {
  const spy = vi.spyOn(KeptRuns.prototype, 'add').mockImplementation((_, runner) => {
    runner.state.forget();
    return true;
  });
  onTestFinished(() => spy.mockRestore());
  let replays = 0;
  const t = await running(async (run, t) => {
    replays++;
    const row = (at: number) =>
      run.invoke('c', t.queue, at).then(() => run.step('s', () => t.seen.push(at)));
    return (
      await run.race('r', {
        done: () => run.map('m', numbers(width), row),
        cancel: () => run.waitFor('cancel'),
      })
    ).winner;
  });
  return { ...t, replays: () => replays };
}

it.each([
  [120, 10],
  [600, 10],
  [300, 1_000],
])(
  'a map of %i children of %i ms is replayed a few times, and ends with the last',
  async (width, ms) => {
    const t = await crowded(width);
    void t.queue.work(() => t.sleep(ms));
    expect(await t.within(width * ms + 1, t.flow.result('a'))).toBe('done');
    expect(t.replays()).toBeLessThan(30);
  },
);

it('a single outcome gets its next step after a delay, and an event outside the map at once', async () => {
  const t = await crowded(120);
  void t.queue.work((at, { signal }) => at && whenAborted(signal));
  await t.pass(1_000);
  expect(t.seen).toEqual([0]);
  await t.flow.send('a', 'cancel');
  expect(await t.within(10, t.flow.result('a'))).toBe('cancel');
});
