/** `run.invoke()`: what a parent sees of its children, and what happens to them when it ends. */
import { describe, expect, it } from 'vitest';
import { fail, failing, losingReply, numbers, rejects, whenAborted } from '../support/rig.ts';
import { running, workflowRig } from '../support/workflow-rig.ts';

describe('invoke', () => {
  it('pushes once, holds no slot, and outlives the retention of the child', async () => {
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

  it('sends nothing for the children that a replay finds pending', async () => {
    const t = await running((run, { child }) =>
      Promise.all(numbers(5).map((n) => run.invoke('part', child, n, { delayMs: 10 + 10 * n }))),
    );
    void t.child.work((value) => value);
    await t.pass(0);
    const sent = t.sent('invoke');
    expect(await t.within(50, t.flow.result('a'))).toEqual(numbers(5));
    expect([t.sent('invoke'), t.sent('suspend')]).toEqual([sent, 5]);
  });

  it('throws the failure of a child, and retry() resumes that child', async () => {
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

  it('throws if the child is cancelled, and retry() pushes it again', async () => {
    const t = await running((run, { child }) => run.invoke('ship', child, 1, { id: 'c' }));
    expect((await t.item()).steps).toMatchObject([{ child: { queue: 'child', id: 'c' } }]);
    await t.child.cancel('c');
    await rejects(t.flow.result('a'), 'item-failed', 'cancelled');
    await t.flow.retry('a');
    void t.child.work(() => 'shipped');
    expect(await t.flow.result('a')).toBe('shipped');
  });

  it('follows a child that is replaced, and throws if it is purged', async () => {
    const t = await running(async (run, { child, seen }) => {
      seen.push(await run.invoke('first', child, 'old', { id: 'c', delayMs: 1_000 }));
      await rejects(run.invoke('bad', child, 0, { ifExists: 'throw' } as never), 'invalid-config');
      return run.invoke('second', child, 0, { delayMs: 1_000 }).catch(({ code }) => code);
    });
    void t.child.work((value) => value);
    await t.child.push('new', { id: 'c', ifExists: 'replace' });
    await t.pass(0);
    expect(await t.child.discard('c')).toBe(true);
    expect(await t.child.purge('delayed')).toBe(1);
    expect([await t.flow.result('a'), t.seen]).toEqual(['item-cancelled', ['new', 'new']]);
  });

  it('keeps the children of a failed parent until that is discarded', async () => {
    const t = await running((run, { child }) =>
      Promise.all([run.invoke('ship', child, 1), run.step('bad', fail, { attempts: 1 })]),
    );
    expect([(await t.item()).state, await t.child.size()]).toEqual(['failed', 1]);
    await t.flow.discard('a');
    await t.pass(100);
    expect(await t.child.counts()).toMatchObject({ waiting: 0, cancelled: 1 });
  });

  it('waits for an existing item with the same id, and leaves it when cancelled', async () => {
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

  it('cancels all descendants with their parent, however deep', async () => {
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

  it('cancels more children than one entry has the budget for', async () => {
    const value = 'x'.repeat(500_000);
    const t = await running((run, { child }) =>
      Promise.all(numbers(30).map(() => run.invoke('part', child, value))),
    );
    await t.flow.cancel('a');
    await t.pass(100);
    expect((await t.child.counts()).cancelled).toBe(30);
  });

  it('cancels a child that is still running when the handler returns', async () => {
    const t = await running((run, { child }) =>
      Promise.race([run.invoke('ship', child, 1), run.sleep('patience', 10)]),
    );
    await t.within(10, t.flow.result('a'));
    expect(await t.child.counts()).toMatchObject({ cancelled: 1 });
  });

  it('records a push that was rejected, so that a replay does not push after all', async () => {
    const t = await running(async (run, { child, inject, seen }) => {
      if (seen.push(0) === 1) inject('invoke', failing('access-denied'));
      const code = await run.invoke('ship', child, 0).catch((error) => error.code);
      await run.sleep('rest', 10);
      return code;
    });
    expect(await t.within(100, t.flow.result('a'))).toBe('access-denied');
    expect(await t.child.counts()).toMatchObject({ waiting: 0 });
  });

  it('fails the step if the outcome does not fit, or the child is the caller', async () => {
    const t = await running(async (run, { child, flow }) => {
      await rejects(run.invoke('self', flow, 0, { id: 'a' }), 'step-limit', 'itself');
      await rejects(run.invoke('typo', 'child' as never, 0), 'invalid-config', 'queue');
      await rejects(run.invoke('huge', child, 300_000), 'answer-not-kept');
      for (const _ of numbers(9)) await run.invoke('big', child, 250_000);
    });
    void t.child.work((length) => 'x'.repeat(Number(length)));
    await rejects(t.flow.result('a'), 'item-failed', 'does not fit');
  });
});
