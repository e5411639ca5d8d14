import { expect, it } from 'vitest';
import { json, PermanentError, type Store, type WorkflowRun } from '../../../src/store.ts';
import { numbers, rig } from '../support/rig.ts';
import { running } from '../support/workflow-rig.ts';

function work(store: Store, keys: unknown[]) {
  const [flow, payments] = [store.workflow('w'), store.workflow('payments')];
  const pay = (value: unknown, run: WorkflowRun) =>
    run.step('pay', ({ id }) => keys.push(`${value} ${id}`));
  void payments.work((value, run) =>
    value === 'parent' ? run.invoke('c', payments, 'grandchild') : pay(value, run),
  );
  void flow.work(
    async (value, run) => {
      if (value === 'continued')
        return pay(value, run).then(() => Promise.reject(new PermanentError('bad')));
      await run.invoke('c', payments, 'child');
      await run.step('s', ({ writes }) => {
        for (const at of numbers(18)) writes.push(payments, at);
        writes.push(payments, 'replaced', { id: 'x', ifExists: 'replace' });
        writes.push(payments, 'parent', { id: 'y', ifExists: 'replace-finished' });
      });
      run.writes.push(payments, 'handler');
      return run.continueAsNew('continued');
    },
    { onFailed: (_, { writes }) => writes.push(payments, 'hook') },
  );
}
const keysPerRun = 24;

it.each([{}, { id: 'a' }])(
  'a recovery repeats every key, and a new item none (%j)',
  async (options) => {
    const t = rig();
    const id = await t.store.workflow('w').push(0, options);
    const restore = t.cluster.backUp();
    work(t.store, t.seen);
    await t.pass(100);
    t.cluster.crash(t.store);
    await restore();
    work(t.other, t.seen);
    await t.pass(100);
    expect([t.seen.length, new Set(t.seen).size]).toEqual([2 * keysPerRun, keysPerRun]);
    await t.other.workflow('w').discard(id);
    await t.other.workflow('w').push(0, { id });
    await t.pass(100);
    expect(new Set(t.seen).size).toBe(2 * keysPerRun);
  },
);

it("a schedule's pushes have the same ids for the same time", async () => {
  const t = rig();
  const start = (store: Store) =>
    void store.schedule(
      's',
      '* * * * *',
      ({ writes }) => void t.seen.push(writes.push(store.queue('q'), 0)),
    );
  start(t.store);
  await t.pass(59_000);
  const restore = t.cluster.backUp();
  await t.pass(1_500);
  t.cluster.crash(t.store);
  await restore();
  start(t.other);
  await t.pass(61_000);
  expect(t.seen.map((id) => id === t.seen[0])).toEqual([true, true, false]);
});

it('a retry from an earlier step pushes and invokes anew', async () => {
  const t = await running(async (run, t) => {
    await run.step('s', ({ writes }) => writes.push(t.queue, 0));
    await run.invoke('c', t.queue, 0);
    throw new PermanentError('bad');
  });
  void t.queue.work((_, { id }) => t.seen.push(id));
  await t.pass(10);
  await t.flow.retry('a', { from: 's' });
  await t.pass(10);
  expect(new Set(t.seen).size).toBe(4);
});

it.each([
  ['payload', ['b', 'b']],
  ['position', ['a', 'b']],
] as const)("with pushIds '%s', a shorter list gets the ids of %j", async (pushIds, owners) => {
  for (const kind of ['queue', 'schedule']) {
    const t = rig();
    const ids = new Map<string, string>();
    const start = (store: Store, list: string[]) => {
      const push = ({ writes }: Pick<WorkflowRun, 'writes'>): void => {
        for (const who of list) {
          const id = writes.push(store.queue('q'), who);
          if (ids.has(id)) t.seen.push(ids.get(id));
          else ids.set(id, who);
        }
      };
      if (kind === 'schedule') store.schedule('s', '* * * * *', push, { pushIds });
      else void store.queue('p', json(), { pushIds }).work((_, run) => push(run));
    };
    await t.store.queue('p').push(0, { delayMs: 60_000 });
    start(t.store, ['a', 'b', 'b']);
    await t.pass(59_000);
    const restore = t.cluster.backUp();
    await t.pass(1_500);
    t.cluster.crash(t.store);
    await restore();
    start(t.other, ['b', 'b']);
    await t.pass(10_000);
    expect([t.seen, ids.size]).toEqual([owners, 3]);
    expect(t.cluster.lines.filter(({ text }) => text.includes('pushIds'))).toEqual([]);
  }
});
