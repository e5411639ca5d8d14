/** The default visibility timeout, and what the log says before it. */
import { describe, expect, it } from 'vitest';
import { rig, whenAborted } from '../support/rig.ts';

describe('an attempt without progress', () => {
  it('may take an hour by default, and is logged less and less often', async () => {
    const t = rig();
    void t.queue.work((_, { signal }) => whenAborted(signal));
    await t.queue.push(1, { id: 'job' });
    await t.pass(3_599_000);
    expect(await t.remote.get('job')).toMatchObject({ state: 'running', attempts: 1 });
    const logged = t.cluster.lines.filter(({ text }) => text.includes('without progress'));
    expect(logged.map(({ fields }) => fields)).toMatchObject(
      [1, 2, 4, 8, 16, 32].map((minutes) => ({ id: 'job', quietMs: minutes * 60_000 })),
    );
    await t.pass(1_500);
    expect((await t.remote.get('job'))?.error).toContain('visibility timeout');
  });

  it('is not logged if it reports progress, or if the program has set its timeout', async () => {
    const t = rig('native', { visibilityMs: 600_000 });
    void t.queue.work(() => t.sleep(200_000));
    void t.store.queue('reporting').work(async (_, { progress }) => {
      for (let step = 0; step < 5; step++) await t.sleep(40_000).then(() => progress(step));
    });
    await Promise.all([t.queue.push(1), t.store.queue('reporting').push(1)]);
    await t.pass(201_000);
    expect(t.cluster.lines).toEqual([]);
  });
});
