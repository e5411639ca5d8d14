/** An acknowledged event of send-or-start is handled once, or stays retrievable. */

import { describe, expect, it } from 'vitest';
import type { WorkflowRun } from '../../../src/store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { featuresWithout } from '../support/lenient-runs.ts';
import { losingReply, numbers, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';
import { once, setUp } from './send-or-start-rig.ts';

describe.each(['call', 'transaction'] as const)('the %s', (form) => {
  it("starts a successor with the sender's payload and new keys, after answering earlier callers", async () => {
    const t = setUp(once);
    await t[form](1);
    const result = t.flow.result('a');
    await t.pass(100);
    await t[form](2);
    await t[form](3);
    await t.flow.send('a', 'e', 'plain');
    expect(await t.within(5_000, result)).toBe(1);
    expect(t.booked.map(({ event, start }) => [event, start])).toEqual([
      [1, 'start 1'],
      [2, 'start 3'],
      [3, 'start 3'],
    ]);
    expect(new Set(t.tried).size).toBe(3);
    expect(t.logged()).toMatchObject([{ count: 1 }]);
    await t.flow.discard('a');
    expect(t.records().filter((key) => /starter|step|spared/.test(key))).toEqual([]);
  });

  it('ignores a repeated key, also after the run has ended and in later runs', async () => {
    const t = setUp(once);
    for (const event of [1, 1, 2, 1, 2]) {
      await t[form](event);
      await t.pass(2_000);
    }
    expect([t.events(), (await t.flow.get('a'))?.state]).toEqual([[1, 2], 'completed']);
  });

  it('passes on an event that a wait took after the handler had gone on', async () => {
    const t = setUp(async (run, book) => {
      await book(await run.waitFor('e'));
      await Promise.race([run.waitFor('e'), run.sleep('quiet', 10)]);
      await run.sleep('linger', 1_000);
    });
    await t[form](1);
    await t.pass(100);
    await t[form](2);
    await t.pass(5_000);
    expect(t.events()).toEqual([1, 2]);
  });

  it('passes on the event of a wait that nothing has awaited', async () => {
    const t = setUp(async (run, book) => {
      const first = run.waitFor('e');
      void run.waitFor('e');
      await book(await first);
      await run.sleep('linger', 1_000);
    });
    for (const event of numbers(3)) await t[form](event);
    await t.pass(10_000);
    expect(t.events()).toEqual([0, 1, 2]);
  });

  it('counts what a run read before it continued as new', async () => {
    const t = setUp(async (run, book) => {
      const event = await run.waitFor('e', { timeoutMs: 10 });
      if (event === undefined) return run.sleep('linger', 1_000);
      await book(event);
      return run.continueAsNew(null);
    });
    await t[form](1);
    await t.pass(100);
    await t[form](2);
    await t.pass(5_000);
    expect(t.events()).toEqual([1, 2]);
  });
});

describe.each([
  ['call', 'release-0.8'],
  ['transaction', 'release-0.7'],
] as const)('the %s at level %s', (form, level) => {
  const setUpAt: typeof setUp = (handler, options) => {
    const t = setUp(handler, options);
    t.cluster.memory.features =
      level === 'release-0.7' ? featuresWithout('yielding-events') : featuresBefore('release-0.9');
    return t;
  };

  it('keeps the events of a run that read none, whatever the retention, up to a full inbox', async () => {
    const t = setUpAt(async () => {}, { keepCompleted: { count: 0 } });
    await t[form](0);
    await t.flow.push(null, { id: 'other' });
    await t.pass(5_000);
    expect((await all(t.flow.list('completed'))).map(({ id }) => id)).toEqual(['a']);
    expect((await t.store.queues())[0]!.totals.completed).toBe(2);
    await Promise.all(numbers(999).map((at) => t[form](at + 1)));
    await t.pass(10);
    await rejects(t[form](1_000), 'step-limit', '1000 events');
    await rejects(t[form](1_000), 'step-limit', "push it with ifExists: 'replace-finished'");
    await t.flow.push(null, { id: 'a', ifExists: 'replace-finished' });
    await t.pass(10);
    expect(await t.unread()).toEqual(numbers(1_000));
    expect(await t.flow.purge('completed')).toBe(1);
  });

  it('passes the unread events of a cancelled or replaced run to the next', async () => {
    const t = setUpAt(once, { keepCompleted: { count: 0 } });
    await t[form](1);
    await t[form](2);
    await t.pass(100);
    await t.flow.cancel('a');
    await t.pass(5_000);
    expect([t.events(), await t.unread()]).toEqual([[1], [2]]);
    await t.flow.push(null, { id: 'a', ifExists: 'replace' });
    await t.pass(5_000);
    expect(t.events()).toEqual([1, 2]);
  });
});

it('sendOrStart() says what it did, and a lost reply sends nothing twice', async () => {
  const t = setUp(once);
  t.inject('send-or-start', losingReply);
  expect(await t.within(500, t.flow.sendOrStart('a', 'e', 0, { start: null }))).toBe('started');
  expect([await t.call(1), await t.call(1)]).toEqual(['sent', 'repeated']);
  await t.pass(5_000);
  expect(t.events()).toEqual([0, 1]);
  await rejects(
    t.flow.sendOrStart('a', 'e', 0, { start: 0, ifExists: 'replace' } as never),
    'invalid-config',
    'ifExists',
  );
});

it('sendOrStart() without a payload starts nothing', async () => {
  const flow = rig().store.workflow('w');
  for (const options of [undefined, {}, { start: undefined }])
    await rejects(flow.sendOrStart('a', 'e', 0, options as never), 'invalid-config', 'start');
  expect(await flow.size()).toBe(0);
});

it.each<[string, (run: WorkflowRun) => unknown]>([
  ['returns', (run) => run.waitFor('e')],
  ['passes to then()', (run) => new Promise((resolve) => void run.waitFor('e').then(resolve))],
  ['reads in then()', (run) => run.waitFor('e').then(() => {})],
  ['joins', (run) => Promise.all([run.waitFor('e')])],
  ['maps', (run) => run.map('m', [0], () => run.waitFor('e'))],
  ['races', (run) => run.race('r', { event: () => run.waitFor('e') })],
])('a wait that the handler %s has read its event', async (_, handler) => {
  const t = rig();
  const flow = t.store.workflow('w');
  void flow.work((_, run) => handler(run));
  await flow.sendOrStart('a', 'e', 1, { start: null });
  await t.pass(100);
  const { state, events = [] } = (await flow.get('a'))!;
  expect([state, events]).toEqual(['completed', []]);
});

it('the full inbox of a failed run asks for a retry', async () => {
  const t = setUp(once);
  t.state.isDown = true;
  await t.call(0);
  await t.pass(100);
  const send = () => t.flow.sendOrStart('a', 'e', 'x'.repeat(250_000), { start: null });
  await Promise.all(numbers(8).map(send));
  await rejects(send(), 'step-limit', 'its failed run holds 8 unread ones, so retry it');
});

it('sendOrStart() leaves a failed run in place, and its events wait for the retry', async () => {
  const t = setUp(once, { keepFailed: { count: 0 } });
  t.state.isDown = true;
  await t.call(1);
  await t.pass(100);
  t.state.isDown = false;
  expect(await t.call(2)).toBe('sent');
  await t.pass(5_000);
  expect([t.events(), await t.unread()]).toEqual([[], [2]]);
  await t.flow.retry('a');
  await t.pass(5_000);
  expect(t.events()).toEqual([1, 2]);
});

it('a failed run that the transaction replaces keeps its steps, keys and run.id under another id', async () => {
  let early = 0;
  const t = setUp(
    async (run, book) => {
      // Enough to fill pages.
      for (const _ of numbers(40)) await run.step('early', () => early++);
      return once(run, book);
    },
    { keepFailed: { count: 1 } },
  );
  t.state.isDown = true;
  await t.transaction(1);
  await t.transaction(2);
  await t.pass(100);
  t.state.isDown = false;
  await t.transaction(3);
  await t.pass(5_000);
  expect(t.events()).toEqual([2, 3]);
  const [moved, ...others] = await all(t.flow.list('failed'));
  expect([moved, others]).toMatchObject([{ formerId: 'a', error: 'down' }, []]);
  expect(moved!.steps.find(({ kind }) => kind === 'wait')?.result).toBe(1);
  await t.flow.retry(moved!.id);
  await t.pass(5_000);
  expect([t.booked[2], early]).toEqual([
    { event: 1, start: 'start 1', key: t.tried[0], runId: 'a' },
    120,
  ]);
});

it('a retry from before a wait gives its event back', async () => {
  const t = setUp(async (run, book) => run.step('first', () => {}).then(() => once(run, book)));
  t.state.isDown = true;
  await t.call(1);
  await t.pass(100);
  t.state.isDown = false;
  await t.flow.retry('a', { from: 'first' });
  expect(await t.call(1)).toBe('repeated');
  await t.pass(5_000);
  expect(t.events()).toEqual([1]);
});

it('a successor has the same keys when a recovery repeats the completion', async () => {
  const t = setUp(once);
  await t.call(1);
  await t.call(2);
  await t.pass(100);
  const restore = t.cluster.backUp();
  await t.pass(3_000);
  await restore();
  await t.pass(20_000);
  expect([t.events(), new Set(t.tried).size]).toEqual([[1, 2, 2], 2]);
});

it('an event that woke a run which is cancelled before it resumes goes to the next run', async () => {
  const t = setUp(async (run, book) => {
    for (;;) await book(await run.waitFor('e'));
  });
  await t.call(1);
  await t.pass(100);
  await t.flow.pause();
  await t.call(2);
  await t.flow.cancel('a');
  await t.flow.resume();
  await t.call(3);
  await t.pass(100);
  expect(t.events()).toEqual([1, 2, 3]);
});

it("the senders' keys go to the next run, and are not copied with each failed one", async () => {
  const t = setUp(once);
  const prefix = 'k'.repeat(1_000);
  t.state.isDown = true;
  for (const at of numbers(20)) {
    await t.store.transaction((tx) => {
      tx.push(t.flow, null, { id: 'a', ifExists: 'replace-finished' });
      tx.send(t.flow, 'a', 'e', at, { idempotencyKey: prefix + at });
    });
    await t.pass(10);
  }
  const [oldest, ...others] = await all(t.flow.list('failed'));
  const send = (id: string) =>
    t.flow.sendOrStart(id, 'e', 1, { start: null, idempotencyKey: `${prefix}1` });
  expect([oldest!.id, others.length]).toEqual([expect.stringMatching(/^a~failed-\d+$/), 19]);
  expect([await send('a'), await send(others[5]!.id)]).toEqual(['repeated', 'sent']);
});

it.each([1_000, 1_024])(
  'a failed run with an id of %i bytes moves to a valid id',
  async (length) => {
    const t = setUp(once);
    const id = 'i'.repeat(length);
    t.state.isDown = true;
    await t.flow.sendOrStart(id, 'e', 1, { start: null });
    await t.pass(10);
    t.state.isDown = false;
    await t.flow.push(null, { id, ifExists: 'replace' });
    const [moved] = await all(t.flow.list('failed'));
    await t.flow.retry(moved!.id);
    await t.pass(10);
    expect(t.booked).toMatchObject([{ event: 1, runId: id }]);
  },
);
