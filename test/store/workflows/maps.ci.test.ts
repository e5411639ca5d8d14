/** `run.map()`: order, concurrency, retries, and its cost. */

import { expect, it } from 'vitest';
import type { WorkflowRun } from '../../../src/store.ts';
import { allowMisplacedCalls } from '../support/lenient-runs.ts';
import { fail, numbers, rejects } from '../support/rig.ts';
import { running } from '../support/workflow-rig.ts';

it('a map returns its results in order, and its branches have their own names and step ids', async () => {
  const t = await running((run, t) =>
    run.map('m', [30, 10], (ms) => run.step('s', ({ id }) => t.sleep(ms).then(() => id))),
  );
  expect(await t.within(30, t.flow.result('a'))).toEqual(['w/a/m/0/0/s/0', 'w/a/m/0/1/s/0']);
  expect((await t.item()).steps.map(({ branch }) => branch)).toEqual(['m/0/1', 'm/0/0']);
});

it('a branch keeps its place while it sleeps or backs off', async () => {
  const t = await running((run, t) =>
    run.map(
      'm',
      numbers(4),
      async (at) => {
        const startedMs = await run.step('start', t.now);
        if (at === 0) await run.step('s', ({ attempt }) => attempt > 1 || fail(), { retryMs: 500 });
        else await run.sleep('s', 400);
        return startedMs;
      },
      { concurrency: 2 },
    ),
  );
  expect(await t.within(1_000, t.flow.result('a'))).toEqual([0, 0, 400, 500]);
});

it.each([1, 10])(
  'with a concurrency of %i, a map throws its first failure after all branches, and retry() reruns only the failed ones',
  async (concurrency) => {
    let isBroken = true;
    const t = await running(
      (run, t) =>
        run.map(
          'm',
          ['slow', 'fails', 'recovers', 'works'],
          async (name) => {
            await run.sleep('pace', name === 'slow' ? 100 : 1);
            const label = run.step('label', () => {
              t.seen.push(name);
              if (isBroken && name !== 'works') throw new Error(name);
            });
            await (name === 'recovers' ? label.catch(() => {}) : label);
          },
          { concurrency },
        ),
      { attempts: 1 },
    );
    await rejects(t.within(200, t.flow.result('a')), 'item-failed', 'slow');
    expect(t.seen.splice(0)).toHaveLength(4);
    isBroken = false;
    await t.flow.retry('a');
    await t.within(10, t.flow.result('a'));
    expect(t.seen).toEqual(['slow', 'fails']);
  },
);

it('retry() does not rerun a branch whose failure the handler has compensated', async () => {
  const t = await running(
    async (run, t) => {
      await run
        .map('m', [0], () => run.step('s', () => t.seen.push('s') && fail()))
        .catch(async (error) => {
          await run.step('refund', () => t.seen.push('refund'));
          throw error;
        });
    },
    { attempts: 1 },
  );
  await t.flow.retry('a');
  await rejects(t.flow.result('a'), 'item-failed', 'bad');
  expect(t.seen).toEqual(['s', 'refund']);
});

it('each worker replays a wide parent once, however its children finish', async () => {
  const handler = (run: WorkflowRun, t: { seen: unknown[]; child: never; now(): number }) => {
    t.seen.push('run');
    return run.map('m', numbers(100), async (at) => {
      await run.invoke('c', t.child, at as never, { delayMs: 1_000 * (at + 1) });
      return run.step('after', t.now);
    });
  };
  const t = await running((run, t) => handler(run, t as never));
  void t.other.workflow('w').work((_, run) => handler(run, t as never));
  void t.child.work(() => {});
  expect(await t.within(101_000, t.flow.result('a'))).toEqual(
    numbers(100).map((at) => 1_000 * (at + 1)),
  );
  expect(t.seen.length).toBeLessThanOrEqual(2);
});

it('a parent that stayed in memory is replayed when its item has been replaced', async () => {
  const wide = (run: WorkflowRun, seen: unknown[]) =>
    run.map('m', numbers(30), async (at) => {
      await run.step('s', () => at === 0 && seen.push('first'));
      return run.waitFor(`e${at}`, { timeoutMs: 1_000 });
    });
  const t = await running((run, t) => wide(run, t.seen), { attempts: 1 });
  await t.flow.pause();
  await t.flow.cancel('a');
  await t.flow.push(0, { id: 'a', ifExists: 'replace' });
  await t.flow.resume();
  await t.flow.send('a', 'e7', 7);
  expect(await t.within(1_000, t.flow.result('a'))).toEqual(
    numbers(30).map((at) => (at === 7 ? 7 : null)),
  );
  expect(t.seen).toEqual(['first', 'first']);
});

it('a wide map sends its commands in short batches', async () => {
  const t = await running((run) => run.map('m', numbers(600), () => run.sleep('s', 10)));
  await t.within(10, t.flow.result('a'));
  expect(Math.max(...t.requests.map(({ length }) => length))).toBeLessThanOrEqual(129);
});

it('a branch that gets its lock after the run was suspended releases it', async () => {
  allowMisplacedCalls();
  const t = await running((run, t) =>
    run.map('m', numbers(3), async (at) => {
      await t.store.lock('l', () => run.step('s', () => t.sleep(10).then(() => t.seen.push(at))));
      await run.sleep('rest', 1_000);
    }),
  );
  await t.within(5_000, t.flow.result('a'));
  expect(t.seen.toSorted()).toEqual([0, 1, 2]);
});

it('a map that returns in one lane does not make the wait of another lane look replaced', async () => {
  const t = await running((run) => {
    const first = async () => await run.waitFor('e', { timeoutMs: 100 });
    const second = async () => {
      await run.map('m', [], () => {});
      await Promise.all([
        run.waitFor('e', { timeoutMs: 200 }),
        run.map('m', [0], () => run.sleep('s', 10)),
      ]);
    };
    return Promise.all([first(), second()]);
  });
  expect(await t.within(1_000, t.flow.result('a'))).toEqual([null, null]);
});

it("a loop's next round in one lane does not make the wait of another lane look replaced", async () => {
  const t = await running((run) => {
    const wait = async (timeoutMs: number) => await run.waitFor('e', { timeoutMs });
    const nap = async () => await run.sleep('s', 1);
    const loop = async () => {
      for (const _ of [0, 1]) await Promise.all([nap(), wait(10)]);
    };
    return Promise.all([loop(), wait(500)]);
  });
  expect(await t.within(1_000, t.flow.result('a'))).toEqual([null, null]);
});

it('warns when it takes a wait for the loser of a race that it has not seen', async () => {
  const t = await running(async (run) => {
    const wait = async () => await run.waitFor('hidden');
    const nap = async () => await run.sleep('s', 10);
    for (const _ of [0, 1]) await Promise.race([wait(), nap()]);
  });
  await t.within(1_000, t.flow.result('a'));
  expect(t.cluster.lines.map(({ text }) => text)).toContainEqual(
    expect.stringContaining('waits for "hidden" again'),
  );
});
