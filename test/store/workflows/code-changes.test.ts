/** Deploys while runs are in flight: `patched()`, mismatches and `continueAsNew()`. */

import { describe, expect, it } from 'vitest';
import type { WorkflowOptions, WorkflowRun } from '../../../src/store.ts';
import { allowMisplacedCalls } from '../support/lenient-runs.ts';
import { fail, forever, numbers, rejects, whenAborted } from '../support/rig.ts';
import { running, workflowRig } from '../support/workflow-rig.ts';

type Rig = ReturnType<typeof workflowRig>;
type Code = (run: WorkflowRun, isNew: boolean, t: Rig) => unknown;

/** Runs the old code for 100 ms, and then deploys the new code. */
async function deployed(
  code: Code,
  options: WorkflowOptions = {},
  stop: 'close' | 'crash' = 'close',
) {
  const t = await running((run, t) => code(run, false, t), options);
  await t.pass(100);
  if (stop === 'crash') t.cluster.crash(t.store);
  else await t.within(10_000, t.store.close());
  const version = { isNew: true };
  const flow = t.other.workflow('w', undefined, options);
  void flow.work((_, run) => code(run, version.isNew, t));
  return { ...t, flow, version, result: () => t.within(60_000, flow.result('a')) };
}

describe('patched()', () => {
  it('is decided per branch, and stays the same on replays and in a loop', async () => {
    const t = await deployed(
      (run, isNew) =>
        run.map('m', [10, 20_000], async (ms) => {
          await run.sleep('before', ms);
          const answers = [isNew && (await run.patched('p'))];
          if (answers[0]) await run.step('check', () => {});
          await run.sleep('after', 30_000);
          return [...answers, await run.patched('p')];
        }),
      {},
    );
    expect(await t.result()).toEqual([
      [false, false],
      [true, true],
    ]);
  });

  it('is false for a branch that had ended after that point', async () => {
    const t = await deployed((run, isNew) =>
      run.map('m', [10, 20_000], (ms) => run.sleep('s', ms).then(() => isNew && run.patched('p'))),
    );
    expect(await t.result()).toEqual([false, true]);
  });

  it.each(['close', 'crash'] as const)(
    'is false for a run that a %s interrupted inside the old step',
    async (stop) => {
      const code: Code = async (run, isNew) => {
        await run.step('first', () => {});
        if (isNew && (await run.patched('p'))) return 'new step';
        return run.step('old', ({ signal }) =>
          isNew ? 'old step' : stop === 'crash' ? forever() : whenAborted(signal),
        );
      };
      expect(await (await deployed(code, {}, stop)).result()).toBe('old step');
    },
  );

  it.each([
    [undefined, [false, true]],
    ['quote', [true, true]],
  ])('stays false before a step that had failed (retry from: %s)', async (from, expected) => {
    const t = await deployed(
      async (run, isNew) => {
        await run.step('quote', () => {});
        const before = isNew && (await run.patched('before'));
        await run.step('charge', () => isNew || fail());
        return [before, await run.patched('after')];
      },
      { attempts: 1 },
    );
    await t.flow.retry('a', from === undefined ? {} : { from });
    expect(await t.result()).toEqual(expected);
  });

  it('stays false in the branches of a failed map, however late they restart', async () => {
    const t = await deployed(
      (run, isNew) =>
        run.map(
          'm',
          [true, false, true],
          async (fails) => {
            const before = isNew && (await run.patched('before'));
            await run.step('charge', () => isNew || !fails || fail());
            return [before, isNew && (await run.patched('after'))];
          },
          { concurrency: 1 },
        ),
      { attempts: 1 },
    );
    await t.flow.retry('a');
    expect(await t.result()).toEqual([
      [false, true],
      [false, false],
      [false, true],
    ]);
  });

  it('is true after a step that the new code has dropped', async () => {
    const t = await deployed(async (run, isNew) => {
      if (!isNew) await run.step('dropped', () => {});
      await run.sleep('s', 20_000);
      return run.patched('p');
    });
    expect(await t.result()).toBe(true);
  });
});

describe('a call that a deploy has inserted', () => {
  const order: Code = async (run, isNew, t) => {
    await run.step('charge', () => {});
    if (isNew)
      await run.step('check', () => t.seen.push('check')).catch(() => t.seen.push('catch'));
    await run.map('m', [0], () => run.step('ship', () => {}));
    await run.sleep('review', 20_000);
  };

  it('fails the item, is counted, and retry() continues it after a rollback', async () => {
    const t = await deployed(order);
    await rejects(t.result(), 'item-failed', '"check"', 'ship');
    expect(await t.flow.get('a')).toMatchObject({ attempts: 1 });
    expect(await t.other.metrics()).toContain('workflow_mismatches_total{queue="w"} 1');
    t.version.isNew = false;
    await t.flow.retry('a');
    await t.result();
    expect(t.seen).toEqual([]);
  });

  it.each<[string, (run: WorkflowRun, t: Rig) => Promise<unknown>]>([
    [
      'parallel steps',
      (run, t) => Promise.all(['a', 'b'].map((name) => run.step(name, () => t.seen.push(name)))),
    ],
    ['continueAsNew()', (run) => run.continueAsNew(0)],
  ])('runs nothing if it is %s', async (_, inserted) => {
    const t = await deployed(async (run, isNew, t) => {
      if (isNew) await inserted(run, t);
      await run.step('ship', () => {});
      await run.waitFor('review');
    }, {});
    await t.flow.send('a', 'review');
    await rejects(t.result(), 'item-failed', '"ship"');
    expect(t.seen).toEqual([]);
  });

  it.each(['close', 'crash'] as const)(
    'is noticed after a %s inside a later step',
    async (stop) => {
      const code: Code = async (run, isNew) => {
        if (isNew) await run.step('check', () => {});
        await Promise.all(['a', 'b'].map((name) => run.step(name, () => {})));
        await run.step('ship', ({ signal }) => isNew || whenAborted(signal));
      };
      await rejects((await deployed(code, {}, stop)).result(), 'item-failed', '"check"');
    },
  );

  it('is noticed beside a wait that stays pending', async () => {
    const code: Code = async (run, isNew) => {
      void run.waitFor('cancel');
      await order(run, isNew, undefined as never);
    };
    await rejects((await deployed(code)).result(), 'item-failed', '"check"');
  });

  it('is noticed when a rollback leaves a patch whose step had crashed', async () => {
    const code: Code = async (run, isRolledBack, t) => {
      if (!isRolledBack && (await run.patched('p'))) return run.step('charge-v2', forever);
      return run.step('charge', () => t.seen.push('charged again'));
    };
    const t = await deployed(code, {}, 'crash');
    await t.pass(60_000);
    expect(await t.flow.get('a')).toMatchObject({ state: 'delayed', awaitsCode: true });
    expect(t.seen).toEqual([]);
  });

  it('is not suspected when the guard of a patch is removed', async () => {
    const code: Code = async (run, isNew) => {
      if (isNew || (await run.patched('p'))) await run.step('check', () => {});
      await run.sleep('s', 20_000);
      return run.step('last', () => 'done');
    };
    expect(await (await deployed(code)).result()).toBe('done');
  });
});

it('a new call after a step that a deploy has removed is a mismatch', async () => {
  const t = await deployed(async (run, isNew) => {
    if (!isNew) await run.step('dropped', () => {});
    await run.sleep('s', 20_000);
    await run.step('last', () => {});
  });
  await rejects(t.result(), 'item-failed', '"last"', '"dropped"');
});

describe('a lane of a Promise.all that a replay reaches ten seconds late causes no mismatch', () => {
  const late = (isReplay: boolean, t: Rig) => (isReplay ? t.sleep(10_000) : Promise.resolve());
  const finish = async (run: WorkflowRun, t: Rig) => {
    await run.sleep('s', 1_000);
    await run.step('last', () => t.sleep(15_000));
  };

  it.each<[string, 'close' | 'crash', Code]>([
    [
      'beside a sleep',
      'close',
      (run, isReplay, t) =>
        Promise.all([late(isReplay, t).then(() => run.step('late', () => {})), finish(run, t)]),
    ],
    [
      'if it has a map',
      'close',
      (run, isReplay, t) =>
        Promise.all([
          late(isReplay, t).then(() => run.map('m', [0], () => run.step('late', () => {}))),
          finish(run, t),
        ]),
    ],
    [
      'beside a step that had crashed',
      'crash',
      (run, isReplay, t) =>
        Promise.all([
          late(isReplay, t).then(() => run.step('late', () => {})),
          run.step('slow', () => t.sleep(15_000)),
        ]),
    ],
    [
      'if it waits for a lock, and had ended before the other began',
      'close',
      (run, isReplay, t) =>
        Promise.all([
          late(isReplay, t).then(() => t.other.lock('l', () => run.step('late', () => {}))),
          t.sleep(50).then(() => finish(run, t)),
        ]),
    ],
  ])('%s', async (_, stop, code) => {
    allowMisplacedCalls();
    const t = await deployed(code, {}, stop);
    await t.result();
    expect(await t.other.metrics()).not.toMatch(/workflow_mismatches_total\{/);
  });
});

describe('continueAsNew()', () => {
  it('keeps the id, events, their keys and waiting callers, and gives its steps new ids', async () => {
    const t = workflowRig({});
    const ids = new Set<string>();
    await t.flow.push([], { id: 'a' });
    for (const event of numbers(5))
      await t.flow.send('a', 'e', event, { idempotencyKey: `${event}` });
    const result = t.flow.result('a');
    void t.flow.work(async (taken, run) => {
      const event = await run.waitFor('e', { timeoutMs: 1_000 });
      if (event === undefined) return taken;
      await run.step('s', ({ id }) => void ids.add(id));
      run.writes.put('last', `${event}`);
      return run.continueAsNew([...(taken as number[]), event]);
    });
    await t.pass(10);
    await t.flow.send('a', 'e', 'repeated', { idempotencyKey: '0' });
    expect(await t.within(1_000, result)).toEqual(numbers(5));
    expect([ids.size, await t.store.get('last'), (await t.item()).steps.length]).toEqual([
      5,
      '4',
      1,
    ]);
  });

  it('keeps a waiting parent, cancels children, and takes back the event of an unfinished race', async () => {
    const t = await running((run, t) => run.invoke('c', t.child, 'first', { id: 'c' }));
    void t.child.work((value, run) =>
      value !== 'first'
        ? run.waitFor('e')
        : run.race('r', {
            busy: () => run.waitFor('e').then(() => run.sleep('debounce', 1_000)),
            child: () => run.invoke('g', t.queue, 0, { id: 'g' }),
            roll: () => run.sleep('s', 100).then(() => run.continueAsNew('second')),
          }),
    );
    await t.child.send('c', 'e', 7);
    expect(await t.within(200, t.flow.result('a'))).toBe(7);
    expect(await t.queue.get('g')).toMatchObject({ state: 'cancelled' });
  });
});

it('a run that completes with unconsumed events reports them', async () => {
  const t = await running((run, t) => run.step('s', () => t.sleep(10)));
  await t.flow.send('a', 'late', 1);
  await t.within(10, t.flow.result('a'));
  expect(t.logged()).toEqual([{ queue: 'w', id: 'a', events: ['late'], count: 1 }]);
  expect((await t.item()).events).toEqual([{ name: 'late', value: 1 }]);
  expect(await t.store.metrics()).toContain('workflow_unconsumed_events_total{queue="w"} 1');
});
