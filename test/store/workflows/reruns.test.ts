/** What a workflow repeats, and what it does not, after a drain, a replacement or a retry. */
import { expect, it } from 'vitest';
import type { WorkflowRun } from '../../../src/store.ts';
import { fail, numbers, whenAborted } from '../support/rig.ts';
import { running, workflowRig } from '../support/workflow-rig.ts';

it.each(['store', 'worker'])(
  'draining a %s repeats no step of a run that outlasts it',
  async (what) => {
    const t = workflowRig({ attempts: 1 });
    const handler = async (_: unknown, run: WorkflowRun) => {
      for (const at of numbers(6))
        await run.step('part', ({ signal }) => {
          t.seen.push(at);
          return Promise.race([t.sleep(600), whenAborted(signal)]);
        });
      return run.attempt;
    };
    const stop = new AbortController();
    await t.flow.push(0, { id: 'a' });
    const working = t.flow.work(handler, { signal: stop.signal, drainMs: 1_500 });
    await t.pass(10);
    if (what === 'worker') stop.abort();
    await t.within(1_300, what === 'worker' ? working : t.store.close({ drainMs: 1_500 }));
    expect(t.seen).toEqual([0, 1]);
    const next = t.other.workflow('w');
    void next.work(handler);
    expect([await t.within(5_000, next.result('a')), t.seen]).toEqual([1, numbers(6)]);
  },
);

it('each replacement has its own idempotency keys, which stay the same through retry()', async () => {
  const t = await running(
    (run, { seen, sleep }) =>
      run.step('charge', ({ id }) => seen.push(id) && sleep(100).then(fail)),
    { attempts: 1 },
  );
  // The first replacement waits behind a running item, and the second replaces a failed one.
  for (const value of [1, 2]) {
    await t.flow.push(value, { id: 'a', ifExists: 'replace' });
    await t.pass(1_000);
  }
  await t.flow.retry('a');
  await t.pass(1_000);
  expect([t.seen[0], new Set(t.seen).size, t.seen[3]]).toEqual(['w/a/charge/0', 3, t.seen[2]]);
});

it('retrying from an earlier step gives a failed child its new payload', async () => {
  let address = 'old';
  const t = await running(async (run, { child }) =>
    run.invoke('ship', child, await run.step('address', () => address)),
  );
  void t.child.work((value) => (address === 'old' ? fail() : value));
  await t.pass(100);
  address = 'new';
  await t.flow.retry('a', { from: 'address' });
  expect(await t.within(100, t.flow.result('a'))).toBe('new');
});

it('retrying from before a wait accepts its event again, but not the event of an earlier wait', async () => {
  const t = await running(
    async (run, { seen }) => {
      await run.waitFor('go');
      await run.step('middle', () => {});
      const event = await run.waitFor('go');
      return run.step('last', () => (seen.push(event) === 1 ? fail() : event));
    },
    { attempts: 1 },
  );
  const sendBoth = async () => {
    for (const key of ['first', 'second'])
      await t.flow.send('a', 'go', key, { idempotencyKey: key });
    await t.pass(100);
  };
  await sendBoth();
  await t.flow.retry('a', { from: 'middle' });
  await sendBoth();
  expect(t.seen).toEqual(['second', 'second']);
});

it('a shared child is cancelled with its last parent, and a new parent pushes it again', async () => {
  const t = workflowRig({});
  void t.flow.work((value, run) => run.invoke('ship', t.child, value, { id: 'c' }));
  for (const id of 'ab') await t.flow.push('old', { id });
  await t.pass(100);
  for (const id of 'ab') await t.flow.cancel(id);
  expect((await t.child.get('c'))?.state).toBe('cancelled');
  await t.flow.push('new', { id: 'a', ifExists: 'replace' });
  void t.child.work((value) => value);
  expect(await t.within(100, t.flow.result('a'))).toBe('new');
});

it('numeric strings work as the options of a workflow, a step and a push', async () => {
  const t = await running(
    (run, { seen }) => run.step('s', () => seen.push(0) && fail(), { attempts: '3' } as never),
    { retryMs: '10', timeoutMs: '500', visibilityMs: '1000', attempts: '1' } as never,
  );
  await t.flow.push(0, { id: 'b', delayMs: '500' as never });
  await t.pass(100);
  expect([t.seen.length, (await t.flow.get('b'))?.state]).toEqual([3, 'delayed']);
});

it('an item with a runAt in the far future does not run now', async () => {
  const t = workflowRig({});
  await t.flow.push(0, { id: 'a', runAt: new Date('9999-12-31') });
  expect((await t.item()).state).toBe('delayed');
});

it('a drain does not start a deadline without the step that races it', async () => {
  const handler = async (run: WorkflowRun, { sleep }: ReturnType<typeof workflowRig>) => {
    await run.step('first', () => sleep(600));
    return Promise.race([run.step('ship', () => 'shipped'), run.sleep('deadline', 200)]);
  };
  const t = await running(handler);
  await t.within(2_000, t.store.close({ drainMs: 1_000 }));
  await t.pass(1_000);
  const next = t.other.workflow('w');
  void next.work((_, run) => handler(run, t));
  expect(await t.within(100, next.result('a'))).toBe('shipped');
});

it('retrying from a child whose result could not be stored runs it again, with the same keys', async () => {
  const t = await running(
    (run, { child }) => run.invoke('ship', child, 1, { id: 'c' }).then(String),
    { attempts: 1 },
  );
  void t.child.work(async (_, run) =>
    (await run.step('s', ({ id }) => t.seen.push(id))) === 1 ? 1n : 'fixed',
  );
  await t.pass(100);
  await t.flow.retry('a', { from: 'ship' });
  expect(await t.within(100, t.flow.result('a'))).toBe('fixed');
  expect(t.seen).toEqual(['child/c/s/0', 'child/c/s/0']);
});

it.each([
  ['its result', 'shipped', { state: 'completed', result: 'shipped' }],
  ['no result', undefined, { state: 'completed' }],
  ['a result that cannot be stored', 1n, { state: 'completed' }],
])(
  'a child that was retried alone leaves %s for a retry of its parent',
  async (_, result, item) => {
    const t = await running((run, { child }) => run.invoke('ship', child, 1, { id: 'c' }));
    void t.child.work(() => (t.seen.push(0) === 1 ? fail() : result));
    await t.pass(100);
    await t.child.retry('c');
    await t.pass(100);
    expect([await t.child.discard('c'), (await t.item()).state]).toEqual([true, 'failed']);
    await t.flow.retry('a');
    await t.pass(100);
    expect(await t.item()).toMatchObject(item);
    expect(t.seen).toHaveLength(2);
  },
);
