/** What races and maps report, start and repeat. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { TrackedRules } from '../../../src/store/workflows/native-promises/tracked-rules.ts';
import { PermanentError, type WorkflowRun } from '../../../src/store.ts';
import { allowPostponeInSteps } from '../support/lenient-runs.ts';
import { fail, forever, numbers, whenAborted } from '../support/rig.ts';
import { running, workflowRig } from '../support/workflow-rig.ts';

it('losers has the path, id, state and result of each step and child, also on a replay', async () => {
  const t = await running(async (run, t) => {
    const { losers } = await run.race('r', {
      a: () =>
        run.map('m', [0, 1], (at) =>
          run.step('label', ({ id, signal }) => (at ? whenAborted(signal) : id)),
        ),
      b: () =>
        run
          .step('bad', fail, { attempts: 1 })
          .catch(() => run.invoke('c', t.queue, 0, { id: 'x' })),
      late: () => run.sleep('late', 100),
    });
    t.seen.push(losers.toSorted((a, b) => (a.path < b.path ? -1 : 1)));
    await run.sleep('replay', 1);
  });
  await t.pass(200);
  const step = (name: string, branch: string, state: string) => ({
    name,
    path: `r/0/${branch}/${name}`,
    id: `w/a/r/0/${branch}/${name}/0`,
    state,
  });
  const label = step('label', 'a/m/0/0', 'succeeded');
  const losers = [
    { ...label, result: label.id },
    step('label', 'a/m/0/1', 'unknown'),
    step('bad', 'b', 'failed'),
    { ...step('c', 'b', 'stopped'), id: 'x', queue: 'q' },
  ];
  expect(t.seen).toEqual([losers, losers]);
});

it.each<[string, (run: WorkflowRun) => unknown]>([
  ['a wait', (run) => run.waitFor('cancel')],
  ['two waits', (run) => run.waitFor('cancel').then(() => run.waitFor('sure'))],
  ['a patch and a wait', (run) => run.patched('p').then(() => run.waitFor('cancel'))],
  [
    'an inner race',
    (run) => run.race('i', { a: () => run.waitFor('never'), b: () => run.waitFor('cancel') }),
  ],
])('a race that stored events decide through %s starts no step or child', async (_, cancel) => {
  const t = workflowRig({});
  await t.flow.push(0, { id: 'a' });
  for (const name of ['paid', 'cancel', 'sure']) await t.flow.send('a', name);
  void t.flow.work((_, run) => {
    const ship = () => run.step('ship', () => t.seen.push('shipped'));
    return run.race('r', {
      ship,
      paid: () => run.waitFor('paid').then(ship),
      child: () => run.invoke('c', t.queue, 0),
      cancel: () => cancel(run),
    });
  });
  expect([await t.within(10, t.flow.result('a')), t.seen]).toMatchObject([
    { winner: 'cancel', losers: [] },
    [],
  ]);
});

type Send = (how: 'throws' | 'returns') => Promise<boolean>;
const stop = () => Promise.reject(new PermanentError('bad'));

describe.each([false, true])(
  'retry() from a step (the handler alerts and rethrows: %s)',
  (alerts) => {
    it.each<[string, (run: WorkflowRun, send: Send, isBad: boolean) => Promise<unknown>]>([
      ['in that step', (_, send) => send('throws')],
      ['in its own code', async (_, send) => (await send('returns')) || stop()],
      [
        'in an earlier step',
        (run, send, isBad) => run.step('render', () => isBad && stop()).then(() => send('throws')),
      ],
      ['before any step', (_, send, isBad) => (isBad ? stop() : send('throws'))],
      ['and returned that', (_, send) => send('throws').catch(() => 'failed')],
      ['in an inner map', (run, send) => run.map('i', [0], () => send('throws'))],
      [
        'in another branch of a race',
        (run, send, isBad) =>
          run.race('r', {
            a: () => send('returns').then(() => run.sleep('s', 10)),
            b: () => run.sleep('s', isBad ? 5 : 50).then(() => run.step('late', stop)),
          }),
      ],
    ])('repeats only the branch that failed %s', async (how, branch) => {
      let isBroken = true;
      const t = await running(async (run, t) => {
        try {
          const results = await run.map('m', numbers(3), (at) => {
            const isBad = isBroken && at === 1;
            return branch(
              run,
              (how) =>
                run.step('send', () =>
                  t.seen.push(at) && isBad && how === 'throws' ? stop() : !isBad,
                ),
              isBad,
            );
          });
          if (results.includes('failed')) await stop();
        } catch (error) {
          if (alerts) await run.step('alert', () => {});
          throw error;
        }
      });
      await t.pass(100);
      isBroken = false;
      t.seen.length = 0;
      // There the step has succeeded, so the alert might have undone it.
      const needsKeys = alerts && /own code|a race/.test(how);
      await t.flow.retry('a', { from: 'send', ...(needsKeys && { keys: 'same' }) });
      await t.within(100, t.flow.result('a'));
      expect(t.seen).toEqual([1]);
    });
  },
);

it.each([
  ['send', ['a1']],
  ['send', ['c1']],
  ['send', ['a1', 'b2']],
  ['text', ['a1']],
])(
  'retry() from a step spares the maps beside it (their step: %s, failed: %j)',
  async (name, bad) => {
    const t = await running(async (run, t) => {
      const notify = (map: string) =>
        run.map(map, numbers(3), async (at) => {
          const send = () => t.seen.push(map + at) && t.now() === 0 && bad.includes(map + at);
          if (await run.step(map === 'a' ? 'send' : name, send)) await stop();
        });
      const outcomes = await Promise.allSettled([...'abc'].map(notify));
      await run.map('after', [0], () => run.step('report', () => t.seen.push('report')));
      if (outcomes.some(({ status }) => status === 'rejected')) await stop();
    }, {});
    await t.pass(10);
    t.seen.length = 0;
    await t.flow.retry('a', { from: 'send', keys: 'same' });
    await t.within(10, t.flow.result('a'));
    expect(t.seen).toEqual([...bad, 'report']);
  },
);

it('retry() leaves a failure that the handler had caught before the map that failed', async () => {
  const t = await running(async (run, t) => {
    await run.step('optional', () => t.seen.push(0) && stop()).catch(() => {});
    await run.map('m', [0], () => run.step('s', () => t.now() === 0 && stop()));
  });
  await t.pass(10);
  await t.flow.retry('a');
  await t.within(10, t.flow.result('a'));
  expect(t.seen).toEqual([0]);
});

it('every attempt of a step, and every branch of a map, runs in the async context of its call', async () => {
  const tenant = new AsyncLocalStorage<string>();
  onTestFinished(() => tenant.disable());
  const t = await running((run, t) =>
    Promise.all(
      [...'ab'].map((name) =>
        tenant.run(name, async () => {
          const seen = await run.map(name, numbers(70), (at) =>
            run.step('s', ({ attempt }) =>
              at === 0 && attempt === 1 ? fail() : t.sleep(2_000).then(() => tenant.getStore()),
            ),
          );
          return [...new Set(seen)];
        }),
      ),
    ),
  );
  expect(await t.within(5_000, t.flow.result('a'))).toEqual([['a'], ['b']]);
});

it.each(['step', 'run'])(
  "a step whose task calls the %s's postpone() outside its context runs again",
  async (owner) => {
    allowPostponeInSteps();
    const tasks: (() => void)[] = [];
    const t = await running(
      (run, t) =>
        run.step('s', (step) =>
          t.now() > 0
            ? t.now()
            : new Promise<number>((resolve) =>
                tasks.push(() => {
                  (owner === 'step' ? step : run).postpone(500);
                  resolve(-1);
                }),
              ),
        ),
      { attempts: 1 },
    );
    tasks[0]!();
    expect(await t.within(1_000, t.flow.result('a'))).toBe(500);
  },
);

it('races and maps need nothing from the promise tracker', async () => {
  const { begin } = TrackedRules.prototype;
  const spy = vi.spyOn(TrackedRules.prototype, 'begin').mockImplementation(function (
    this: TrackedRules,
    call,
    _,
    role,
  ) {
    begin.call(this, call, forever(), role);
  });
  onTestFinished(() => spy.mockRestore());
  const t = await running((run) =>
    run.race('r', {
      a: () =>
        run.map('m', [1, 500], (ms) => run.sleep('s', ms).then(() => run.step('s', () => ms))),
      b: () => run.sleep('s', 100),
    }),
  );
  expect(await t.within(1_000, t.flow.result('a'))).toMatchObject({
    winner: 'b',
    succeeded: ['s'],
  });
});

it("a race keeps an error's own `losers`", async () => {
  const error = Object.assign(new Error('outbid'), { losers: ['bob'] });
  await running((run) => run.race('r', { a: () => Promise.reject(error) }));
  expect(error).toMatchObject({ losers: ['bob'], succeeded: [] });
});
