/** Steps that could be repeated under another key, or skipped, although no record shows it. */
import { describe, expect, it } from 'vitest';
import { forgetWarnings } from '../../../src/base/warnings.ts';
import { json, PermanentError, type WorkflowRun } from '../../../src/store.ts';
import { allowPostponeInSteps } from '../support/lenient-runs.ts';
import { fail, forever, numbers, rejects, whenAborted } from '../support/rig.ts';
import { running, workflowRig } from '../support/workflow-rig.ts';

describe('across deploys', () => {
  async function pushed() {
    const t = workflowRig({});
    await t.flow.push(0, { id: 'a' });
    const deploy = (code: (run: WorkflowRun) => unknown) => {
      const store = t.cluster.open();
      void store.workflow('w', json(), { attempts: 3 }).work((_, run) => code(run));
      return store;
    };
    return { ...t, deploy };
  }

  it.each<[string, (run: WorkflowRun, charge: () => Promise<unknown>) => unknown]>([
    ['after another step', (run, charge) => run.step('quote', () => {}).then(charge)],
    ['in a map', (run, charge) => run.map('m', [0], charge)],
  ])('old code does not replace a guarded step that crashed %s', async (_, around) => {
    const t = await pushed();
    const newer = t.deploy(async (run) => {
      await run.patched('p');
      await around(run, () => run.step('new', () => t.seen.push('new') && forever()));
    });
    await t.pass(10);
    t.cluster.crash(newer);
    t.deploy((run) => around(run, () => run.step('old', () => t.seen.push('old'))));
    await t.pass(150_000);
    expect(t.seen).toEqual(['new']);
  });

  it('guarded code does not repeat what old code did long after the patch', async () => {
    const t = await pushed();
    for (const isGuarded of [true, false, true]) {
      const store = t.deploy(async (run) => {
        const name = isGuarded && (await run.patched('p')) ? 'new' : 'old';
        await run.sleep('before', 150);
        await run.step(name, () => t.seen.push(name));
        await run.sleep('after', 100);
      });
      await t.pass(100);
      await t.within(1, store.close());
    }
    const { code } = await t.item();
    expect([t.seen, code]).toEqual([['old'], 'workflow-mismatch']);
  });

  it('a loser that postpones itself because its request was aborted is unknown', async () => {
    const t = await pushed();
    t.deploy((run) =>
      run.race('r', {
        paid: () =>
          run.step('pay', ({ signal, postpone }) => whenAborted(signal).catch(() => postpone(500))),
        late: () => run.sleep('late', 50),
      }),
    );
    expect(await t.within(100, t.flow.result('a'))).toMatchObject({ unknown: ['pay'] });
  });

  it('guarded code takes a retry from before its patch at once', async () => {
    const t = await pushed();
    t.deploy(async (run) => {
      await run.step('first', () => {});
      await run.patched('p');
      await run.step('new', () => t.now() === 0 && fail(), { attempts: 1 });
    });
    await t.pass(10);
    await t.flow.retry('a', { from: 'first' });
    expect(await t.within(10, t.flow.result('a'))).toBeUndefined();
  });

  it.each(['old', 'new'])(
    'a run that was retried on unguarded %s code is not charged again by the guarded code',
    async (name) => {
      const t = await pushed();
      const charge = (run: WorkflowRun, name: string) =>
        run.step(name, () => t.seen.push(name)).then(() => run.waitFor('go'));
      const broken = t.deploy((run) => run.patched('p').then(() => run.step('new', fail)));
      await t.pass(70_000);
      await t.within(10, broken.close());
      const unguarded = t.deploy((run) => charge(run, name));
      await t.flow.retry('a');
      await t.pass(10);
      await t.within(10, unguarded.close());
      t.deploy(async (run) => charge(run, (await run.patched('p')) ? 'new' : 'old'));
      await t.flow.send('a', 'go');
      const result = t.within(100, t.flow.result('a'));
      await (name === 'old' ? rejects(result, 'item-failed', '"old"') : result);
      expect(t.seen).toEqual([name]);
    },
  );

  it.each<[string, (run: WorkflowRun) => unknown]>([
    ['a sleep', (run) => run.sleep('late', 100)],
    ['a sleep and a step', (run) => run.sleep('late', 100).then(() => run.step('tell', () => {}))],
    ['a wait', (run) => run.waitFor('cancel', { timeoutMs: 100 })],
  ])("a retry from a race's first step restarts its deadline of %s", async (_, late) => {
    const t = await pushed();
    t.deploy(async (run) => {
      const { winner } = await run.race('r', {
        late: () => late(run),
        paid: () =>
          run.step('pay', ({ signal }) => (t.now() < 100 ? whenAborted(signal) : t.sleep(50))),
      });
      if (winner === 'late') throw new PermanentError('late');
      return winner;
    });
    await t.pass(200);
    await t.flow.retry('a', { from: 'pay' });
    expect(await t.within(200, t.flow.result('a'))).toBe('paid');
  });
});

it("run.postpone() in a running sibling's context does not let its step count as done", async () => {
  allowPostponeInSteps();
  const tasks: (() => Promise<unknown>)[] = [];
  const next = (): unknown => tasks[0]?.().then(() => tasks.shift() && next());
  const limited = (task: () => Promise<unknown>) =>
    new Promise((resolve) => tasks.push(() => task().then(resolve)) === 1 && next());
  const t = await running((run, t) => {
    const send = () => (t.now() < 500 ? run.postpone(500) : t.seen.push('sent'));
    return Promise.all([
      run.step('slow', () => limited(() => t.sleep(10)).then(() => t.sleep(100))),
      run.step('send', () => limited(() => t.sleep(10).then(send))),
    ]);
  });
  await t.within(2_000, t.flow.result('a'));
  expect(t.seen).toEqual(['sent']);
});

it('a step that goes on after run.postpone() is warned about, and repeats no slower sibling', async () => {
  allowPostponeInSteps();
  forgetWarnings();
  const t = await running((run, t) =>
    run.map('m', [10, 100], (ms) =>
      run.step('send', async () => {
        await t.sleep(ms);
        if (t.now() > 10) return t.seen.push(ms);
        run.postpone(500);
        return t.sleep(10);
      }),
    ),
  );
  await t.within(2_000, t.flow.result('a'));
  expect([t.seen, t.logged().length]).toEqual([[100, 10], 1]);
});

it('a step that ends with run.postpone() repeats no sibling', async () => {
  allowPostponeInSteps();
  const t = await running((run, t) => {
    const response = t.sleep(10);
    return run.map('m', numbers(3), (at) =>
      run.step('send', async () => {
        if (t.now() < 500) await response;
        return at === 1 && t.now() < 500 ? run.postpone(500) : t.seen.push(at);
      }),
    );
  });
  await t.within(2_000, t.flow.result('a'));
  expect(t.seen).toEqual([0, 2, 1]);
});

it('a loser whose result a stray run.postpone() has dropped is unknown', async () => {
  allowPostponeInSteps();
  const t = await running((run, t) => {
    if (t.now() === 0) void t.sleep(10).then(() => run.postpone(500));
    return run
      .race('r', {
        paid: () => run.step('pay', () => t.sleep(20)),
        late: () => run.sleep('late', 50),
      })
      .then(({ unknown }) => t.seen.push(unknown));
  });
  await t.pass(1_000);
  expect(t.seen[0]).toEqual(['pay']);
});
