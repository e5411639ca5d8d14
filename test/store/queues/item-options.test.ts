import { expect, it } from 'vitest';
import { json } from '../../../src/store.ts';
import { fail, numbers, rig } from '../support/rig.ts';
import { workflowRig } from '../support/workflow-rig.ts';

it.each([
  [{}, { retryMs: 10 }, [0, 10, 30]],
  [{}, { backoff: 'fixed' }, [0, 100, 200]],
  [{ backoff: 'fixed' }, {}, [0, 100, 200]],
  [{ backoff: 'fixed' }, { backoff: 'exponential' }, [0, 100, 300]],
] as const)(
  'with %j for the queue and %j for the item, handlers and steps start at %j',
  async (ofQueue, ofItem, times) => {
    const options = { attempts: 3, retryMs: 100, ...ofQueue };
    const t = rig('native', options);
    const flow = t.store.workflow('w', json(), options);
    const work = () => t.seen.push(t.now()) && fail();
    void t.queue.work(work);
    void flow.work((_, run) => run.step('s', work));
    for (const each of [t.queue, flow]) await each.push(0, ofItem);
    await t.pass(1_000);
    expect(t.seen).toEqual(times.flatMap((ms) => [ms, ms]));
  },
);

it('failed() gives the name of an item', async () => {
  const t = rig('native', { attempts: 1 });
  await t.queue.push(0, { name: 'welcome' });
  void t.queue.work(fail);
  await t.pass(10);
  expect((await t.queue.failed().next()).value).toMatchObject({ name: 'welcome' });
});

it('an item that is not kept still reaches result() and onFailed', async () => {
  const t = rig('native', { attempts: 1 });
  await t.queue.push(1, { id: 'a', keepCompleted: false });
  await t.queue.push(0, { id: 'b', keepFailed: false });
  await t.queue.pushMany([
    { value: 1, keepFailed: false },
    { value: 0, keepCompleted: false },
  ]);
  void t.queue.work((value) => value || fail(), { onFailed: ({ id }) => t.seen.push(id) });
  await t.pass(10);
  expect([await t.queue.get('a'), await t.queue.get('b'), t.seen[0]]).toEqual([
    undefined,
    undefined,
    'b',
  ]);
  expect([await t.queue.result('a'), await t.queue.counts()]).toMatchObject([
    1,
    { completed: 1, failed: 1 },
  ]);
});

it('replace-finished with send() is send-or-start, with new step keys for each run', async () => {
  const t = workflowRig({});
  void t.flow.work(async (value, run) => {
    const events = [await run.waitFor('e'), await run.waitFor('e')];
    await run.step('s', ({ id }) => t.seen.push([value, ...events], id));
  });
  for (const at of numbers(4)) {
    await t.store.transaction((tx) => {
      tx.push(t.flow, at, { id: 'a', ifExists: 'replace-finished' });
      tx.send(t.flow, 'a', 'e', at);
    });
    await t.pass(0);
  }
  expect([t.seen[0], t.seen[2], t.seen[1] === t.seen[3]]).toEqual([[0, 0, 1], [2, 2, 3], false]);
});

it('a name stays through continueAsNew(), and a successor has its own', async () => {
  const t = workflowRig({});
  await t.flow.push(0, { id: 'a', name: 'first' });
  void t.flow.work((value, run) => {
    t.seen.push(run.name);
    if (value === 0) return run.continueAsNew(1);
    return (
      value === 1 && run.writes.push(t.flow, 2, { id: 'a', name: 'next', ifExists: 'replace' })
    );
  });
  await t.pass(10);
  expect([t.seen, (await t.item()).name]).toEqual([['first', 'first', 'next'], 'next']);
});

it('listeners see each attempt, the completion after its commit, and their errors are only logged', async () => {
  const t = rig();
  t.inject('complete', (send) => t.sleep(50).then(send));
  const listener =
    (event: string) =>
    (...args: unknown[]) =>
      t.seen.push([event, t.now(), ...args]) && fail();
  await t.queue.push(7, { id: 'a', name: 'n' });
  void t.queue.work((_, { attempt }) => (attempt === 1 ? fail() : 'ok'), {
    onStarted: listener('started'),
    onCompleted: listener('completed'),
    onAttemptFailed: listener('failed'),
  });
  expect(await t.within(2_000, t.remote.result('a'))).toBe('ok');
  const item = (attempt: number) => ({ id: 'a', name: 'n', value: 7, attempt });
  expect(t.seen).toEqual([
    ['started', 0, item(1)],
    ['failed', 0, { ...item(1), isFinal: false }, new Error('bad')],
    ['started', 1_000, item(2)],
    ['completed', 1_050, item(2), 'ok'],
  ]);
  expect(t.cluster.lines.filter(({ text }) => text.includes('listener'))).toHaveLength(4);
  expect(t.logged()).toContainEqual(expect.objectContaining({ itemName: 'n' }));
});
