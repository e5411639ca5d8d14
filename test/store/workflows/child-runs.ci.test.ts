/** `run.invoke()`: what a parent and its children see when the other ends or is replaced. */
import { describe, expect, it } from 'vitest';
import { json, type QueueOptions } from '../../../src/store.ts';
import { fail, failing, losingReply, numbers, rejects, rig, whenAborted } from '../support/rig.ts';
import { running, workflowRig } from '../support/workflow-rig.ts';

describe('run.invoke() in a parent workflow', () => {
  it('pushes each child once despite a lost response, and returns its result on a replay even if the child is not retained', async () => {
    const t = await running(
      async (run, { flow, inject, seen }) => {
        if (seen.push(0) === 1) inject('invoke', losingReply);
        const results = await Promise.all([1, 2].map((n) => run.invoke('same queue', flow, n)));
        await run.sleep('replay', 1_000);
        return results;
      },
      { keepCompleted: { count: 0 } },
    );
    await t.pass(900);
    expect((await t.item()).steps).toMatchObject([{ result: 'other' }, { result: 'other' }, {}]);
    expect((await t.store.queues())[0]!.totals.completed).toBe(2);
  });

  it('sends no new request for children that are still pending when the parent is replayed', async () => {
    const t = await running((run, { child }) =>
      Promise.all(numbers(5).map((n) => run.invoke('part', child, n, { delayMs: 10 + 10 * n }))),
    );
    void t.child.work((value) => value);
    await t.pass(0);
    const sent = t.sent('invoke');
    expect(await t.within(50, t.flow.result('a'))).toEqual(numbers(5));
    expect([t.sent('invoke'), t.sent('suspend')]).toEqual([sent, 5]);
  });

  it("throws the child's error when the child fails, and retrying the parent resumes the child at its failed step", async () => {
    const t = await running((run, { child, seen }) =>
      run.invoke('ship', child, 1).catch((error) => seen.push(error) && Promise.reject(error)),
    );
    const calls: string[] = [];
    void t.child.work(async (_, run) => {
      await run.step('label', () => calls.push('label'));
      return run.step('send', () => {
        if (calls.push('send') === 2) throw Object.assign(new TypeError('no van'), { code: 7 });
        return 'sent';
      });
    });
    await rejects(t.flow.result('a'), 'item-failed', 'no van');
    expect(t.seen).toMatchObject([{ name: 'TypeError', message: 'no van', code: 7 }]);
    await t.flow.retry('a');
    expect([await t.flow.result('a'), calls]).toEqual(['sent', ['label', 'send', 'send']]);
    expect(await t.child.counts()).toMatchObject({ completed: 1, failed: 0 });
  });

  it('throws when the child is cancelled, and retrying the parent pushes the child again', async () => {
    const t = await running((run, { child }) => run.invoke('ship', child, 1, { id: 'c' }));
    expect((await t.item()).steps).toMatchObject([{ child: { queue: 'child', id: 'c' } }]);
    await t.child.cancel('c');
    await rejects(t.flow.result('a'), 'item-failed', 'cancelled');
    await t.flow.retry('a');
    void t.child.work(() => 'shipped');
    expect(await t.flow.result('a')).toBe('shipped');
  });

  it('returns the new item\'s result when a push with `ifExists: "replace"` replaces the child, and throws when the child is purged', async () => {
    const t = await running(async (run, { child, seen }) => {
      seen.push(await run.invoke('first', child, 'old', { id: 'c', delayMs: 1_000 }));
      return run.invoke('second', child, 0, { delayMs: 1_000 }).catch(({ code }) => code);
    });
    void t.child.work((value) => value);
    await t.child.push('new', { id: 'c', ifExists: 'replace' });
    await t.pass(0);
    expect(await t.child.discard('c')).toBe(true);
    expect(await t.child.purge('delayed')).toBe(1);
    expect([await t.flow.result('a'), t.seen]).toEqual(['item-cancelled', ['new', 'new']]);
  });

  it('leaves the child queued when the parent fails, and cancels the child when the parent is discarded', async () => {
    const t = await running((run, { child }) =>
      Promise.all([run.invoke('ship', child, 1), run.step('bad', fail, { attempts: 1 })]),
    );
    expect([(await t.item()).state, await t.child.size()]).toEqual(['failed', 1]);
    await t.flow.discard('a');
    await t.pass(100);
    expect(await t.child.counts()).toMatchObject({ waiting: 0, cancelled: 1 });
  });

  it("waits for an existing item that has the child's id, and leaves that item alone when the parent is cancelled", async () => {
    const t = workflowRig({});
    await t.child.push(1, { id: 'c' });
    void t.flow.work((_, run) => run.invoke('join', t.child, 2, { id: 'c' }));
    const [first, second] = await t.flow.pushMany([{ value: 0 }, { value: 0 }]);
    await t.pass(0);
    await t.flow.cancel(first!);
    void t.child.work((value) => value);
    expect(await t.flow.result(second!)).toBe(1);
    expect(await t.flow.result(await t.flow.push(0))).toBe(1);
  });

  it('cancels 30 levels of descendants when the top parent is cancelled', async () => {
    const t = workflowRig({});
    void t.flow.work(
      (depth, run) =>
        depth === 30
          ? run.step('leaf', ({ signal }) => whenAborted(signal).catch(() => t.seen.push('abort')))
          : run.invoke('next', t.flow, Number(depth) + 1),
      { concurrency: 2 },
    );
    await t.flow.push(0, { id: 'a' });
    await t.pass(0);
    await t.flow.cancel('a');
    expect((await t.flow.counts()).cancelled).toBeGreaterThan(1);
    await t.pass(100);
    expect([await t.flow.counts(), t.seen]).toMatchObject([{ cancelled: 31 }, ['abort']]);
  });

  it('cancels all children of a cancelled parent, even when they are too large for one Raft log entry to process', async () => {
    const value = 'x'.repeat(500_000);
    const t = await running((run, { child }) =>
      Promise.all(numbers(30).map(() => run.invoke('part', child, value))),
    );
    await t.flow.cancel('a');
    await t.pass(100);
    expect((await t.child.counts()).cancelled).toBe(30);
  });

  it("cancels an unfinished child when the parent's handler returns", async () => {
    const t = await running((run, { child }) =>
      Promise.race([run.invoke('ship', child, 1), run.sleep('patience', 10)]),
    );
    await t.within(10, t.flow.result('a'));
    expect(await t.child.counts()).toMatchObject({ cancelled: 1 });
  });

  it('throws the same error on a replay, without pushing again, when the push of the child was rejected', async () => {
    const t = await running(async (run, { child, inject, seen }) => {
      if (seen.push(0) === 1) inject('invoke', failing('access-denied'));
      const code = await run.invoke('ship', child, 0).catch((error) => error.code);
      await run.sleep('rest', 10);
      return code;
    });
    expect(await t.within(100, t.flow.result('a'))).toBe('access-denied');
    expect(await t.child.counts()).toMatchObject({ waiting: 0 });
  });

  it.each<[string, string, Parameters<typeof running>[0]]>([
    ['itself', 'step-limit', (run, { flow }) => run.invoke('self', flow, 0, { id: 'a' })],
    ['queue', 'invalid-config', (run) => run.invoke('typo', 'child' as never, 0)],
    [
      'too large',
      'answer-not-kept',
      async (run, { child }) => Object(await run.invoke('huge', child, 300_000)).length,
    ],
    [
      'does not fit',
      'step-limit',
      async (run, { child }) => {
        await Promise.all(numbers(135).map(() => run.invoke('big', child, 250_000)));
      },
    ],
  ])(
    'fails the parent for an invalid child or result, saying "%s"',
    async (text, code, handler) => {
      const t = await running(handler, { attempts: 1 });
      void t.child.work((length) => 'x'.repeat(Number(length)));
      await rejects(t.flow.result('a'), 'item-failed', text);
      expect(t.logged().at(-1)).toMatchObject({ err: { code } });
    },
  );
});

const replace = { id: 'c', ifExists: 'replace' } as const;

/** A parent that waits for the child `c`, which no worker runs yet. */
async function waitingParent(options: QueueOptions = {}) {
  const t = rig();
  const [parents, children] = ['parents', 'children'].map((name) =>
    t.store.workflow(name, json(), options),
  );
  void parents!.work((value, run) => run.invoke('child', children!, value, { id: 'c' }), {
    onFailed: ({ id, code }) => t.seen.push([id, code]),
  });
  await parents!.push('first', { id: 'p' });
  const result = parents!.result('p');
  result.catch(() => {});
  await t.pass(1_000);
  return { ...t, parents: parents!, children: children!, result };
}

it('a parent gets the new item\'s result when a push with `ifExists: "replace"` replaces its child before the child starts', async () => {
  const t = await waitingParent({ keepCompleted: { count: 0 } });
  await t.children.push('second', replace);
  void t.children.work((value) => value);
  expect(await t.within(1_000, t.result)).toBe('second');
});

it('a parent gets the original child\'s result when a push with `ifExists: "replace"` arrives while the child is running', async () => {
  const t = await waitingParent();
  void t.children.work((value) => t.sleep(100).then(() => value));
  await t.pass(50);
  await t.children.push('second', replace);
  expect(await t.within(1_000, t.result)).toBe('first');
  expect(await t.children.result('c')).toBe('second');
});

it("a parent gets its child's result even when the completed child is discarded before the parent resumes", async () => {
  const t = await waitingParent();
  await t.parents.pause();
  void t.children.work((value) => value);
  await t.pass(100);
  expect(await t.children.discard('c')).toBe(true);
  await t.parents.resume();
  expect(await t.within(1_000, t.result)).toBe('first');
});

it('a parent fails with item-cancelled when purge() deletes its child', async () => {
  const t = await waitingParent();
  expect(await t.children.purge('waiting')).toBe(1);
  await rejects(t.within(1_000, t.result), 'item-failed');
  expect(t.seen).toEqual([['p', 'item-cancelled']]);
});

it('a child is cancelled when purge() deletes its parent', async () => {
  const t = await waitingParent();
  expect(await t.parents.purge('sleeping')).toBe(1);
  await t.pass(1);
  expect(await t.children.get('c')).toMatchObject({ state: 'cancelled' });
});

it("cancelling a parent removes both the child that it invoked and a new item that was pushed with the parent's id to replace it", async () => {
  const t = rig();
  const runs = t.store.workflow('runs', json(), { keepCompleted: { count: 0 } });
  void runs.work((_, run) => run.invoke('child', runs, 0, { delayMs: 60_000 }));
  await runs.push(1, replace);
  await t.pass(1_000);
  await runs.push(2, replace);
  const result = runs.result('c');
  await t.pass(0);
  await runs.cancel('c');
  await rejects(t.within(1_000, result), 'item-cancelled');
  expect(t.records()).toEqual(['#queue/runs', '#queues']);
});
