/** Until release 0.7 is active, an event of the send-or-start transaction is handled or has a copy. */
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import { bytes, type WorkflowRun } from '../../../src/store.ts';
import { once, sendAgain, setUp, writers } from '../support/copies-rig.ts';
import { failing, losingReply, numbers, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

it('keeps what a completed run has not read, for 30 days and out of sight', async () => {
  const t = setUp(once);
  await t.send(1, 'k/1');
  await t.send(1, 'k/1');
  await t.send(2, 'k/2');
  await t.pass(2_000);
  expect(await t.copies()).toEqual([
    { id: 'ü/a', name: 'e', idempotencyKey: 'k/2', event: 2, position: 0, start: '{"from":"ada"}' },
  ]);
  expect(await all(t.store.entries())).toEqual([]);
  expect(t.cluster.lines[0]!.text).toContain('under quorate/unhandled/w/ for 30 days');
  await t.store.close();
  const later = t.cluster.open();
  await t.pass(30 * 86_400_000);
  expect(await all(later.entries({ prefix: 'quorate/unhandled/' }))).toEqual([]);
});

it('tells equal events apart, also from those of send()', async () => {
  const t = setUp(once);
  for (const _ of numbers(3)) await t.send('same');
  await t.pass(2_000);
  await t.flow.push(null, { id: 'ü/a', ifExists: 'replace' });
  await t.flow.send('ü/a', 'e', 'same');
  await t.pass(2_000);
  expect([t.booked.length, await t.copied()]).toEqual([2, ['same', 'same']]);
});

it.each([
  ['during', undefined],
  ['after', undefined],
  ['during', 'k'],
  ['after', 'k'],
])("the manual's recipe repairs an outage %s the window (key: %s)", async (when, key) => {
  const t = setUp(async (run, book) => {
    await book(await run.waitFor('e'));
    return run.continueAsNew(null);
  });
  for (const event of numbers(8)) {
    t.state.isDown = event >= 2 && event < 6;
    await t.send(event, key && key + event);
    await t.pass(100);
  }
  expect([t.booked, await t.copied()]).toEqual([
    [0, 1, 6, 7],
    [2, 3, 4, 5],
  ]);
  await t.flow.pause();
  await t.send(8);
  if (when === 'after') t.endWindow();
  await sendAgain(t.store, 'w');
  await t.flow.resume();
  await t.pass(100);
  expect([t.booked.slice(4), await t.copied()]).toEqual([[8, 2, 3, 4, 5], []]);
});

it("the manual's recipe finds the copies of a workflow whose name is escaped", async () => {
  const t = setUp();
  const flow = t.store.workflow('50%/w');
  await t.store.transaction((tx) => {
    tx.push(flow, null, { id: 'a', ifExists: 'replace-finished' });
    tx.send(flow, 'a', 'e', 1);
  });
  await flow.purge('waiting');
  await sendAgain(t.store, '50%/w');
  expect((await flow.get('a'))?.events).toMatchObject([{ value: 1 }]);
});

it("across the window's end, an event has a copy or passes to the next run, and never both", async () => {
  const t = setUp(once);
  t.state.isDown = true;
  for (const event of [1, 2]) await t.send(event, `k${event}`);
  await t.pass(100);
  t.state.isDown = false;
  // The sender has not noticed it yet.
  t.endWindow();
  for (const event of [3, 4]) await t.send(event);
  expect(await t.copied()).toEqual([1, 2]);
  const [moved] = await all(t.flow.list('failed'));
  await t.flow.retry(moved!.id);
  await t.pass(5_000);
  expect(await t.copied()).toEqual([2]);
  await sendAgain(t.store, 'w');
  await t.pass(5_000);
  expect([t.booked.sort(), await t.copied()]).toEqual([[1, 2, 3, 4], []]);
});

it.each<[string, (run: WorkflowRun) => Promise<unknown>]>([
  ['nothing awaits', async (run) => void run.waitFor('e')],
  [
    'loses a race',
    (run) =>
      run.race('r', {
        idle: () => run.waitFor('e').then(() => run.waitFor('never')),
        done: () => run.step('slow', () => {}),
      }),
  ],
])('keeps the copy of an event whose wait %s', async (_, take) => {
  const t = setUp(async (run) => {
    await take(run);
    await run.step('last', () => {});
  });
  await t.send(1);
  await t.pass(100);
  expect([(await t.flow.get('ü/a'))?.state, await t.copied()]).toEqual(['completed', [1]]);
});

it('keeps the copy of an event whose wait changed code skips', async () => {
  let isChanged = false;
  const t = setUp(async (run) => {
    if (!isChanged) await run.waitFor('e');
    await run.sleep('linger', 1_000);
  });
  await t.send(1);
  await t.pass(100);
  isChanged = true;
  await t.pass(2_000);
  expect([(await t.flow.get('ü/a'))?.state, await t.copied()]).toEqual(['completed', [1]]);
});

it('a replay that returns early deletes the copies of the events that a step had followed', async () => {
  let isOver = false;
  const t = setUp(async (run, book) => {
    while (!isOver) await book(await run.waitFor('e'));
  });
  await t.send(1);
  await t.pass(60_000);
  isOver = true;
  await t.send(2);
  await t.pass(100);
  expect([t.booked, await t.copied()]).toEqual([[1], [2]]);
});

it("copies the events of a handler's writes, beside its other writes", async () => {
  const t = setUp();
  const [jobs, target] = [t.store.queue('jobs'), t.store.workflow('w', bytes)];
  void jobs.work((_, { writes }) => {
    writes.put('key', 'value', { ttlMs: 1_000 });
    writes.push(target, Uint8Array.of(255), { id: 'a', ifExists: 'replace-finished' });
    writes.send(target, 'a', 'e', 1);
  });
  await jobs.result(await jobs.push(null));
  expect(await t.copies()).toMatchObject([{ event: 1, startBase64: '/w==' }]);
  expect([await t.store.get('key'), (await target.get('a'))?.value]).toEqual([
    'value',
    Uint8Array.of(255),
  ]);
  await t.pass(2_000);
  expect(await t.store.get('key')).toBeUndefined();
});

it.each(writers)('copies the events that %s writes', async (_, write) => {
  const t = setUp();
  await write(t.store, (writes) => {
    writes.push(t.flow, null, { id: 'a', ifExists: 'replace-finished' });
    writes.send(t.flow, 'a', 'e', 1);
  });
  await t.pass(2_000);
  expect([(await t.flow.get('a'))?.events?.length, await t.copied()]).toEqual([1, [1]]);
});

it('in a full store, a completion makes its copies and a run deletes them', async () => {
  const t = setUp(once);
  await t.store.once('o', ({ writes }) => {
    t.cluster.setFull(true);
    writes.push(t.flow, null, { id: 'a', ifExists: 'replace-finished' });
    for (const event of [1, 2]) writes.send(t.flow, 'a', 'e', event);
  });
  await rejects(t.send(3), 'no-space');
  await t.pass(2_000);
  expect([t.booked, await t.copied()]).toEqual([[1], [2]]);
});

it.each([1, 4_000_000])(
  "once release 0.7 is active, a store's first call of %i bytes is sent as it is, and in its turn",
  async (size) => {
    const t = rig();
    const flow = t.store.workflow('w');
    let later: Promise<unknown> | undefined;
    t.inject('status', (send) => {
      later = flow.send('a', 'e', 2);
      return send();
    });
    await t.store.transaction((tx) => {
      tx.push(flow, 'x'.repeat(size), { id: 'a', ifExists: 'replace-finished' });
      tx.send(flow, 'a', 'e', 1);
    });
    await later;
    expect([t.sent('write'), t.sent('range'), t.logged()]).toEqual([1, 0, []]);
    expect((await flow.get('a'))?.events).toMatchObject([{ value: 1 }, { value: 2 }]);
    expect(await all(t.store.entries({ prefix: 'quorate/unhandled/' }))).toEqual([]);
  },
);

it('a backend without native commands rejects the events, and is not asked about copies', async () => {
  const t = rig('optimistic');
  const flow = t.store.workflow('w');
  const sending = t.store.transaction((tx) => {
    tx.push(flow, null, { id: 'a', ifExists: 'replace-finished' });
    tx.send(flow, 'a', 'e', 1);
  });
  await rejects(sending, 'native-store-required', 'plain etcd');
  expect([t.sent('range'), t.logged()]).toEqual([0, []]);
});

it('copies the event of a sender that has not noticed the switch to native commands', async () => {
  const t = setUp();
  await t.other.put('key', 'value');
  t.cluster.mode = 'optimistic';
  await t.store.get('key');
  await t.pass(1_000);
  t.cluster.mode = 'native';
  await t.within(1_000, t.send(1));
  expect(await t.copied()).toEqual([1]);
});

it('a first call that times out before the cluster responds is never sent', async () => {
  const t = setUp();
  t.inject('status', (send) => t.sleep(100).then(send));
  const sending = t.store.transaction(
    (tx) => {
      tx.push(t.flow, null, { id: 'a', ifExists: 'replace-finished' });
      tx.send(t.flow, 'a', 'e', 1);
    },
    { timeoutMs: 1 },
  );
  expect((await rejects(t.within(200, sending), 'timeout')).maybeApplied).toBe(false);
  expect([await t.flow.get('a'), await t.copied()]).toEqual([undefined, []]);
});

it('deleteAll() deletes copies only if it names nothing else', async () => {
  const t = setUp();
  await t.send(1);
  for (const range of [{ prefix: '' }, { prefix: 'quorate/' }, { from: 'quorate/unhandled/' }])
    await t.store.deleteAll(range);
  expect(await t.copied()).toEqual([1]);
  await t.store.deleteAll({ prefix: 'quorate/unhandled/w/' });
  expect(await t.copied()).toEqual([]);
});

it('a run ends once its journal can be read again', async () => {
  const t = setUp(once);
  await t.send(1);
  await t.pass(100);
  t.inject('journal', failing('timeout'), 2);
  await t.pass(30_000);
  expect([(await t.flow.get('ü/a'))?.state, await t.copied()]).toEqual(['completed', []]);
});

it.each(numbers(8))(
  'each acknowledged event is handled once or has a copy (seed %i)',
  async (seed) => {
    const random = new SeededRandom(seed);
    const below = (max: number) => random.below(max);
    const mode = seed % 4;
    const t = setUp(async (run, book) => {
      const take = () => run.waitFor('e', { timeoutMs: 300 }).then((e) => e && book(e));
      if (mode === 0) await run.race('r', { take, pause: () => run.sleep('pause', 200) });
      else if (mode === 1) await run.map('m', [0, 1], take);
      else await take();
      return mode === 2 ? run.continueAsNew(null) : run.sleep('linger', 200);
    });
    const events = numbers(40).map((at) => at + 1);
    for (const event of events) {
      t.state.isDown = below(5) === 0;
      if (below(8) === 0)
        t.inject(['write', 'run-complete', 'run-continue'][below(3)]!, losingReply);
      void t.send(event, below(2) ? `k${event}` : undefined);
      await t.pass(1 + below(200));
    }
    await t.pass(5_000);
    const kept = new Set([...t.booked, ...(await t.copied())]);
    expect(events.filter((event) => !kept.has(event))).toEqual([]);
    expect(new Set(t.booked).size).toBe(t.booked.length);
  },
);
