/** An order must never be both refunded and shipped, whatever its handler leaves behind. */

import { describe, expect, it } from 'vitest';
import { PermanentError, type WorkflowRun } from '../../../src/store.ts';
import { allowMisplacedCalls, withoutExactResults } from '../support/lenient-runs.ts';
import { fail, oversized } from '../support/rig.ts';
import { running, type workflowRig } from '../support/workflow-rig.ts';

type Rig = ReturnType<typeof workflowRig>;
const once = { attempts: 1 };
const minuteMs = 60_000;

/** Runs `attempt`. If that throws, refunds the order, sleeps and rethrows. */
async function compensating(attempt: (run: WorkflowRun, t: Rig) => Promise<unknown>) {
  const t = await running(async (run, t) => {
    try {
      await attempt(run, t);
    } catch (error) {
      await run.step('refund', () => t.seen.push('refund'));
      await run.sleep('notify', 10_000);
      throw error;
    }
  });
  await t.pass(minuteMs);
  return t;
}

/** A step's work that fails the first time, after `delayMs`. */
function flaky(name: string, delayMs = 0) {
  let calls = 0;
  return (t: Rig) => async () => {
    if (delayMs > 0) await t.sleep(delayMs);
    return calls++ === 0 ? fail() : t.seen.push(name);
  };
}

async function retried(t: Rig, from?: string) {
  await t.flow.retry('a', from === undefined ? {} : { from });
  await t.pass(minuteMs);
  return t.seen;
}

describe('a step beside one that fails in a Promise.all', () => {
  it.each([
    ['backing off', 0],
    ['running', 200],
  ])('gets no further attempt if it is %s when the handler compensates', async (_, delayMs) => {
    const [ship, bill] = [flaky('ship', delayMs), flaky('bill', 100)];
    const t = await compensating((run, t) =>
      Promise.all([run.step('ship', ship(t)), run.step('bill', bill(t), once)]),
    );
    expect(await t.item()).toMatchObject({ state: 'failed', failedStep: 'bill' });
    expect(await retried(t)).toEqual(['refund']);
    expect(await retried(t, 'refund')).toEqual(['refund', 'refund']);
    expect((await retried(t, 'bill')).slice(2).sort()).toEqual(['bill', 'ship']);
  });

  it('is retried if that failure was handled inside the Promise.all', async () => {
    const ship = flaky('ship');
    const t = await compensating((run, t) =>
      Promise.all([
        run.step('ship', ship(t)),
        run.step('bill', fail, once).catch(() => run.step('log', () => {})),
      ]),
    );
    expect(t.seen).toEqual(['ship']);
  });

  it('is retried if the handler waits for it before it compensates', async () => {
    const ship = flaky('ship');
    const t = await compensating((run, t) => {
      const steps = [run.step('ship', ship(t)), run.step('bill', fail, once)];
      return Promise.all(steps).finally(() => Promise.allSettled(steps));
    });
    expect(t.seen).toEqual(['ship', 'refund']);
  });
});

describe('a workflow that fails', () => {
  const stateOfChild = async (t: Rig) => (await t.child.get('c'))?.state;
  const invoke = (run: WorkflowRun, t: Rig) => run.invoke('ship', t.child, 1, { id: 'c' });

  it.each([
    ['directly', invoke],
    ['in an async function', async (run: WorkflowRun, t: Rig) => void (await invoke(run, t))],
  ])('after compensating cancels a child that it invoked %s', async (_, branch) => {
    const t = await compensating((run, t) =>
      Promise.all([branch(run, t), run.step('bill', fail, once)]),
    );
    await retried(t);
    expect(await stateOfChild(t)).toBe('cancelled');
  });

  it('without compensating keeps its child for a retry', async () => {
    const t = await running((run, t) =>
      Promise.all([invoke(run, t), run.step('bill', fail, once)]),
    );
    await t.pass(minuteMs);
    expect([(await t.item()).state, await stateOfChild(t)]).toEqual(['failed', 'waiting']);
  });

  it('ends the child and the step that missed a deadline', async () => {
    const mail = flaky('mail');
    const t = await running(async (run, t) => {
      await Promise.race([invoke(run, t), run.step('mail', mail(t)), run.sleep('deadline', 100)]);
      throw new PermanentError('too late');
    });
    await t.pass(minuteMs);
    expect([await retried(t), await stateOfChild(t)]).toEqual([[], 'cancelled']);
  });
});

describe('the item fails without running a catch block', () => {
  it.each<[string, (run: WorkflowRun) => Promise<unknown>]>([
    ['characters of JSON', async (run) => (await run.step('ship', oversized)).length],
    ['is not JSON', async (run) => String(await run.step('ship', () => Symbol()))],
    ['attempts', (run) => run.step('ship', () => {}, { attempts: -1 })],
    ['distinct names', (run) => Promise.all([1, 2].map((n) => run.step('ship', () => n)))],
  ])('for an error that mentions "%s", and releases its lock', async (text, attempt) => {
    allowMisplacedCalls();
    const t = await compensating((run, { store }) => store.lock('l', () => attempt(run)));
    expect(await t.item()).toMatchObject({ state: 'failed', error: expect.stringContaining(text) });
    expect(t.seen).toEqual([]);
    expect(await t.other.lock('l', () => 'free', { waitMs: 0 })).toBe('free');
  });

  it('if a grandchild makes an invalid call after its work', async () => {
    const t = await compensating((run, { child }) => run.invoke('ship', child, 1));
    void t.child.work(async (depth, run) => {
      if (depth === 1) return run.invoke('next', t.child, 2);
      await run.step('ship', () => t.seen.push('ship'));
      return run.step('log', () => {}, { attempts: -1 });
    });
    await t.pass(minuteMs);
    expect([(await t.item()).failedStep, t.seen]).toEqual(['ship', ['ship']]);
  });

  it('if a child completes with a result that cannot be stored', async () => {
    const t = await compensating((run, { child }) => run.invoke('ship', child, 1).then(String));
    void t.child.work(() => ({ id: 1n }));
    await t.pass(minuteMs);
    expect([(await t.item()).state, t.seen]).toEqual(['failed', []]);
  });
});

it('the loser of a race cannot fail the item with a result that cannot be stored', async () => {
  withoutExactResults();
  const t = await compensating(async (run, { sleep }) => {
    await Promise.race([
      run.step('slow', () => sleep(200).then(oversized)),
      run.sleep('short', 100),
    ]);
    await run.sleep('long', 1_000);
  });
  expect((await t.item()).state).toBe('completed');
});

it('a deadline does not win a race after the winner returned a result that cannot be stored', async () => {
  withoutExactResults();
  const t = await compensating(async (run, { sleep }) => {
    void run.step('other', () => sleep(500));
    if (
      (await Promise.race([run.step('ship', oversized), run.sleep('deadline', 100)])) === undefined
    )
      await fail();
  });
  expect([(await t.item()).failedStep, t.seen]).toEqual(['ship', []]);
});

it('a step of a rejected Promise.all keeps its attempts if another branch awaits it', async () => {
  const user = flaky('user');
  const t = await compensating((run, t) => {
    const shared = run.step('user', user(t));
    const branch = async () => void (await shared);
    const log = () => run.step('log', () => {});
    return Promise.all([branch(), Promise.all([shared, run.step('extra', fail, once)]).catch(log)]);
  });
  expect(t.seen).toEqual(['user']);
});

it('a loop can repeat the steps of a Promise.all whose failure it has caught', async () => {
  const [ship, bill] = [flaky('ship'), flaky('bill', 100)];
  const t = await compensating((run, t) => {
    const both = () => Promise.all([run.step('ship', ship(t)), run.step('bill', bill(t), once)]);
    return both().catch(both);
  });
  expect(t.seen).toEqual(['ship', 'bill']);
});

it('the loser of a race survives an ordinary error, so that a retry can await it', async () => {
  const t = await running(async (run, { child, seen }) => {
    const shipping = run.invoke('ship', child, 1);
    await Promise.race([shipping, run.sleep('reminder', 100)]);
    return seen.push(0) === 1 ? fail() : shipping;
  }, once);
  await t.pass(minuteMs);
  void t.child.work(() => 'shipped');
  await retried(t);
  expect(await t.flow.result('a')).toBe('shipped');
});

it('a stopped child and its own child resume at their steps when the parent needs them again', async () => {
  const bill = flaky('bill', 100);
  const t = await compensating((run, t) => {
    if (t.now() === 0)
      void t.child.work(async (depth, run) => {
        await run.step('pay', () => t.seen.push(depth));
        await (depth === 1 ? run.invoke('next', t.child, 2) : run.sleep('long', 1.5 * minuteMs));
      });
    return Promise.all([run.invoke('ship', t.child, 1), run.step('bill', bill(t), once)]);
  });
  expect(await t.child.counts()).toMatchObject({ cancelled: 2 });
  expect(await retried(t, 'bill')).toEqual([1, 2, 'refund', 'bill']);
  expect(await t.child.counts()).toMatchObject({ cancelled: 0, completed: 2 });
  expect((await t.item()).state).toBe('completed');
});
