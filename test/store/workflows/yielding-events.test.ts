/** The events of the send-or-start transaction yield to cancel(), keepFailed and newer events. */
import { describe, expect, it } from 'vitest';
import { allFeatures } from '../../../src/base/features.ts';
import { json, PermanentError } from '../../../src/store.ts';
import { featuresWithout } from '../support/lenient-runs.ts';
import { numbers, rejects } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';
import { once, setUp } from './send-or-start-rig.ts';

describe("the transaction's events yield", () => {
  const dropped = async (t: ReturnType<typeof setUp>) => (await t.store.queues())[0]!.droppedEvents;
  const sendMany = (t: ReturnType<typeof setUp>, values: unknown[]) =>
    t.store.transaction((tx) => {
      tx.push(t.flow, null, { id: 'a', ifExists: 'replace-finished' });
      for (const value of values) tx.send(t.flow, 'a', 'e', value);
    });
  const failedIds = async (t: ReturnType<typeof setUp>) =>
    (await all(t.flow.list('failed'))).map(({ id, formerId }) => formerId ?? id);

  it('to cancel(), which logs and counts them, and leaves those of sendOrStart() and of 0.7', async () => {
    const t = setUp(once);
    t.cluster.memory.features = featuresWithout('yielding-events');
    await t.transaction(1);
    await t.transaction(2);
    t.cluster.memory.features = allFeatures;
    await t.transaction(3);
    await t.call(4);
    await t.transaction(5);
    await t.pass(100);
    await t.flow.cancel('a');
    expect([await t.unread(), await dropped(t)]).toEqual([[2, 4], 2]);
    expect(t.logged()).toMatchObject([{ queue: 'w', id: 'a', count: 2, reason: 'cancelled' }]);
    expect(await t.store.metrics()).toContain('quorate_workflow_dropped_events_total{queue="w"} 2');
  });

  it('to cancel(), also if one has woken the run', async () => {
    const t = setUp(async (run, book) => book([await run.waitFor('e'), await run.waitFor('e')]), {
      keepCompleted: { count: 0 },
    });
    await t.transaction(1);
    await t.pass(60_000);
    await t.flow.pause();
    await t.transaction(2);
    await t.flow.cancel('a');
    expect([await t.flow.get('a'), await dropped(t)]).toEqual([undefined, 1]);
    expect(t.records().filter((key) => /starter|step|spared/.test(key))).toEqual([]);
  });

  it('to cancel() of a successor, also the one that started it', async () => {
    const t = setUp(async (run, book) => {
      await run.sleep('collect', 1_000);
      await book(await run.waitFor('e'));
    });
    await sendMany(t, [1, 2, 3]);
    await t.pass(1_500);
    expect([t.events(), await t.flow.cancel('a')]).toEqual([[1], true]);
    await sendMany(t, [4]);
    await t.pass(5_000);
    expect([t.events(), await dropped(t)]).toEqual([[1, 4], 2]);
  });

  it('to the keepFailed of a successor', async () => {
    const t = setUp(once, { keepFailed: { count: 0 } });
    await sendMany(t, [1, 2]);
    await t.pass(500);
    t.state.isDown = true;
    await t.pass(5_000);
    expect([t.events(), await failedIds(t)]).toEqual([[1], []]);
  });

  it.each([
    ['parent', 'cancelled', [2]],
    ['grandparent', 'cancelled', [2]],
    ['parent', 'outrun', [1, 2]],
  ])('to cancel() of an ancestor: the %s is %s', async (top, fate, expected) => {
    const t = setUp(async (run, book) => {
      await run.sleep('collect', 10_000);
      await book(await run.waitFor('e'));
    });
    const parents = t.store.workflow('parents', json());
    void parents.work(async (level, run) => {
      if (level === 'grandparent') return run.invoke('down', parents, 'parent');
      const child = run.invoke('down', t.flow, null, { id: 'a' });
      if (fate === 'cancelled') return child;
      return Promise.race([child, run.sleep('patience', 1_500)]);
    });
    await parents.push(top, { id: 'top' });
    await t.pass(1_000);
    await t.transaction(1);
    if (fate === 'cancelled') await parents.cancel('top');
    await t.pass(1_000);
    expect((await t.flow.get('a'))!.state).toBe('cancelled');
    await t.transaction(2);
    await t.pass(60_000);
    expect(t.events()).toEqual(expected);
  });

  it('and one that was dropped can be sent again with its key', async () => {
    const t = setUp(once);
    await t.flow.pause();
    await t.transaction(1);
    await t.call(2);
    await t.flow.cancel('a');
    await t.flow.resume();
    for (const event of [1, 2]) await t.transaction(event);
    await t.pass(5_000);
    expect(t.events()).toEqual([2, 1]);
  });

  it('and count towards keepFailed only in the run that holds them', async () => {
    const t = setUp(() => Promise.reject(new PermanentError('down')), {
      keepFailed: { bytes: 250_000 },
    });
    await sendMany(t, ['x'.repeat(100_000)]);
    for (const event of [1, 2, 3]) {
      await t.pass(1_000);
      await sendMany(t, [event]);
    }
    await t.pass(1_000);
    expect(await failedIds(t)).toHaveLength(4);
  });

  it('but not if the run has read one of sendOrStart() before it continued', async () => {
    const t = setUp(
      async (run, book) => {
        const event = await run.waitFor('e');
        return event === 1 ? run.continueAsNew(event) : book(event);
      },
      { keepFailed: { count: 0 } },
    );
    t.state.isDown = true;
    await t.call(1);
    await t.transaction(2);
    await t.pass(5_000);
    expect(await failedIds(t)).toEqual(['a']);
  });

  it('to the keepFailed of the queue, also in a run that has moved', async () => {
    const t = setUp(once, { keepFailed: { ageMs: 60_000 } });
    t.state.isDown = true;
    await t.transaction(1);
    await t.pass(1_000);
    await sendMany(t, [2, 3]);
    await t.pass(1_000);
    expect(await failedIds(t)).toEqual(['a', 'a']);
    await t.pass(61_000);
    expect([await failedIds(t), await dropped(t)]).toEqual([[], 1]);
    expect(t.records().filter((key) => /starter|step|spared/.test(key))).toEqual([]);
  });

  it('to the keepFailed of the push', async () => {
    const t = setUp(once);
    t.state.isDown = true;
    await t.store.transaction((tx) => {
      tx.push(t.flow, null, { id: 'a', ifExists: 'replace-finished', keepFailed: false });
      for (const event of [1, 2]) tx.send(t.flow, 'a', 'e', event);
    });
    await t.pass(1_000);
    expect([await failedIds(t), await dropped(t)]).toEqual([[], 1]);
  });

  it.each(['before', 'after'])('but not if sendOrStart() has sent one %s them', async (when) => {
    const t = setUp(once, { keepFailed: { ageMs: 60_000 } });
    t.state.isDown = true;
    await t.flow.pause();
    if (when === 'before') await t.call(0);
    await t.transaction(1);
    await t.flow.resume();
    await t.pass(1_000);
    await (when === 'before' ? t.transaction(3) : t.call(2));
    await t.pass(120_000);
    expect(await failedIds(t)).toEqual(['a']);
  });

  it('but a retried run still passes them on', async () => {
    const t = setUp(once, { keepFailed: { count: 5 } });
    t.state.isDown = true;
    await sendMany(t, [1, 2]);
    await t.pass(1_000);
    t.state.isDown = false;
    await t.flow.retry('a');
    await t.pass(5_000);
    expect(t.events()).toEqual([1, 2]);
  });

  it('to newer events once a run has left them unread, oldest first', async () => {
    const t = setUp(async () => {});
    await t.call(-1);
    await sendMany(t, numbers(999));
    await t.pass(100);
    await t.flow.pause();
    await sendMany(t, [1_000, 1_001]);
    await t.flow.send('a', 'e', 1_002);
    await t.call(1_003);
    expect(await t.unread()).toEqual([-1, ...numbers(999).slice(4), 1_000, 1_001, 1_002, 1_003]);
    expect(await dropped(t)).toBe(4);
    expect(t.logged().filter((fields) => Object(fields).reason === 'inbox-full')).toHaveLength(1);
  });

  it('to newer events that need their bytes', async () => {
    const t = setUp(async () => {});
    for (const letter of 'abcdefghij') {
      await sendMany(t, [letter.repeat(250_000)]);
      await t.pass(100);
    }
    expect((await t.unread())!.map((text) => String(text)[0]).join('')).toBe('cdefghij');
  });

  it("but a live run's own events still fill its inbox", async () => {
    const t = setUp((run) => run.sleep('long', 60_000));
    await sendMany(t, numbers(1_000));
    await rejects(t.transaction(1_000), 'step-limit', '1000 events');
  });
});
