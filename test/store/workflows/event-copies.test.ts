/** Until release 0.7 is active, an event of the send-or-start transaction is handled or has a copy. */
import { readFileSync } from 'node:fs';
import { compileFunction } from 'node:vm';
import { transformWithOxc } from 'vite';
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import { forgetWarnings } from '../../../src/base/warnings.ts';
import {
  bytes,
  json,
  machine,
  PermanentError,
  type Store,
  type WorkflowRun,
  type Writes,
} from '../../../src/store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { failing, losingReply, numbers, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

type Handler = (run: WorkflowRun, book: (event: unknown) => Promise<unknown>) => Promise<unknown>;

const once: Handler = async (run, book) => {
  await book(await run.waitFor('e'));
  await run.sleep('linger', 1_000);
};

const manual = readFileSync(new URL('../../../docs/operations/upgrading.md', import.meta.url));
const [recipe] = /(?<=export )async function sendAgain.*?\n}\n/s.exec(manual.toString())!;
const { code } = await transformWithOxc(recipe, 'recipe.ts');
const sendAgain: (store: Store, name: string) => Promise<void> = compileFunction(
  `${code}; return sendAgain;`,
  ['json'],
)(json);

function setUp(handler?: Handler, storeOptions = {}) {
  forgetWarnings();
  const t = rig('native', {}, storeOptions);
  const { features } = t.cluster.memory;
  t.cluster.memory.features = featuresBefore('release-0.7');
  const flow = t.store.workflow('w');
  const state = { isDown: false };
  const booked: unknown[] = [];
  const book = (run: WorkflowRun, event: unknown) =>
    run.step('book', () => {
      if (state.isDown) throw new PermanentError('down');
      booked.push(event);
    });
  if (handler !== undefined) void flow.work((_, run) => handler(run, (event) => book(run, event)));
  const send = (event: unknown, idempotencyKey?: string) =>
    t.store.transaction((tx) => {
      tx.push(flow, { from: 'ada' }, { id: 'ü/a', ifExists: 'replace-finished' });
      tx.send(flow, 'ü/a', 'e', event, { idempotencyKey });
    });
  const copies = async () => {
    const entries = await all(t.store.entries({ prefix: 'quorate/unhandled/w/' }));
    return entries.sort((a, b) => a.revision - b.revision).map(({ value }) => JSON.parse(value));
  };
  const copied = async () => (await copies()).map(({ event }) => event);
  const endWindow = () => Object.assign(t.cluster.memory, { features });
  return { ...t, flow, state, booked, send, copies, copied, endWindow };
}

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

type Pair = (writes: Writes<string>) => void;

const writers: [string, (store: Store, pair: Pair) => unknown][] = [
  [
    'a job',
    (store, pair) => {
      const jobs = store.queue('jobs');
      void jobs.work((_, { writes }) => pair(writes));
      return jobs.push(null);
    },
  ],
  ['once', (store, pair) => store.once('o', ({ writes }) => pair(writes))],
  ['a schedule', (store, pair) => store.schedule('s', '1 0 0 * * *', ({ writes }) => pair(writes))],
  [
    'a step',
    (store, pair) => {
      const sender = store.workflow('sender');
      void sender.work((_, run) => run.step('send', ({ writes }) => pair(writes)));
      return sender.push(null);
    },
  ],
  [
    'a machine',
    async (store, pair) => {
      const commands = {
        send: (_: object, _input: undefined, { writes }: { writes: Writes<string> }) =>
          pair(writes),
      };
      await (await store.machine('m', machine({ state: {}, commands }))).commands.send();
    },
  ],
];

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

it('a write that has no room for its copies makes them first, and deletes those of a run that conflicts', async () => {
  const t = setUp(once);
  let runs = 0;
  await t.store.transaction(async (tx) => {
    await tx.get('key');
    if (runs++ === 0) await t.other.put('key', 'changed');
    tx.push(t.flow, 'x'.repeat(2_000_000), { id: 'a', ifExists: 'replace-finished' });
    for (const event of numbers(3)) tx.send(t.flow, 'a', 'e', event);
  });
  await t.pass(2_000);
  const copies = (await t.copies()).map((each) => [
    each.event,
    each.unconfirmed,
    each.start.length,
  ]);
  expect([runs, t.booked, ...copies]).toEqual([2, [0], [1, true, 2_000_002], [2, true, 2_000_002]]);
});

it('a copy that has no room for the payload keeps the event', async () => {
  const t = setUp();
  await t.store.transaction((tx) => {
    tx.push(t.flow, '"'.repeat(2_000_000), { id: 'a', ifExists: 'replace-finished' });
    tx.send(t.flow, 'a', 'e', 1);
  });
  expect(await t.copies()).toEqual([
    { id: 'a', name: 'e', event: 1, position: 0, unconfirmed: true },
  ]);
});

it('an event that fills the inbox exactly is accepted and copied, and a further one is neither', async () => {
  const t = setUp();
  for (const shorter of [25, 25, 25, 25, 25, 25, 25, 0])
    await t.send('x'.repeat(2 ** 18 - 'e""'.length - shorter));
  await rejects(t.send(1), 'step-limit');
  expect((await t.copies()).length).toBe(8);
});

it('a write that fits only without its tags keeps the copies that it had written first', async () => {
  const t = setUp();
  const events = numbers(250);
  t.inject('write', failing('request-too-large'));
  t.inject('write', (send) => send(), events.length);
  t.inject('write', failing('step-limit'));
  await t.store.transaction((tx) => {
    tx.push(t.flow, null, { id: 'a', ifExists: 'replace-finished' });
    for (const event of events) tx.send(t.flow, 'a', 'e', event);
  });
  await t.pass(100);
  expect((await t.copies()).length).toBe(events.length);
});

it('the copies of one write repeat its payload only up to a sixteenth of the quota', async () => {
  const t = setUp(undefined, { quotaBytes: 1_000_000 });
  await t.store.transaction((tx) => {
    for (const id of ['a', 'b']) {
      tx.push(t.flow, 'x'.repeat(20_000), { id, ifExists: 'replace-finished' });
      for (const event of numbers(50)) tx.send(t.flow, id, 'e', event);
    }
  });
  const copies = await t.copies();
  const withStart = copies.filter(({ start }) => start !== undefined).map(({ id }) => id);
  expect([copies.length, withStart.sort()]).toEqual([100, ['a', 'a', 'a', 'a', 'b']]);
});

it('a denied write names the copies of each of its workflows', async () => {
  const t = setUp();
  t.inject('write', failing('access-denied'));
  const sending = t.store.transaction((tx) => {
    for (const flow of [t.flow, t.store.workflow('v')]) {
      tx.push(flow, null, { id: 'a', ifExists: 'replace-finished' });
      tx.send(flow, 'a', 'e', 1);
    }
  });
  await rejects(sending, 'access-denied', 'quorate/unhandled/w/', 'quorate/unhandled/v/');
});

it('needs no permission for copies as soon as release 0.7 is active', async () => {
  const t = setUp();
  await t.store.get('key');
  t.inject('write', () => {
    t.endWindow();
    return failing('access-denied')();
  });
  await t.send(1);
  expect([(await t.flow.get('ü/a'))?.events?.length, await t.copied()]).toEqual([1, []]);
});

it('a write whose copies are denied applies nothing, and names the permission', async () => {
  const t = setUp();
  t.inject('write', failing('access-denied'));
  const error = await rejects(
    t.send(1),
    'access-denied',
    'readwrite on the prefix quorate/unhandled/w/',
  );
  expect([error.maybeApplied, await t.flow.get('ü/a')]).toEqual([false, undefined]);
  await t.send(2);
  expect(await t.copied()).toEqual([2]);
});

it.each(['request-too-large', 'message-too-large'] as const)(
  'an event whose copy fits into no request is rejected with %s',
  async (code) => {
    const t = setUp();
    // With and without a tag: the whole write, the copy alone, and the copy without the payload.
    t.inject('write', failing(code), 6);
    await rejects(t.send(1), code);
    expect([await t.flow.get('ü/a'), await t.copied()]).toEqual([undefined, []]);
  },
);

it('in a full store, a completion that has no room for its copies waits for space', async () => {
  const t = setUp();
  const jobs = t.store.queue('jobs');
  let runs = 0;
  void jobs.work((_, { writes }) => {
    runs++;
    t.cluster.setFull(true);
    writes.push(t.flow, 'x'.repeat(2_000_000), { id: 'a', ifExists: 'replace-finished' });
    for (const event of numbers(3)) writes.send(t.flow, 'a', 'e', event);
  });
  await jobs.push(null);
  await t.pass(10_000);
  expect((await t.flow.get('a'))?.state).toBeUndefined();
  t.cluster.setFull(false);
  await t.pass(60_000);
  expect([runs, (await t.flow.get('a'))?.events?.length]).toEqual([1, 3]);
  expect((await t.copied()).sort()).toEqual([0, 1, 2]);
});

/** Sends events of a hundredth of the quota, which nothing reads, until one is rejected. */
async function fillWithCopies() {
  const t = setUp(undefined, { quotaBytes: 1_000_000 });
  let accepted = 0;
  const fill = async () => {
    for (; accepted < 100; accepted++) await t.send('x'.repeat(10_000));
  };
  await rejects(fill(), 'no-space', 'quorate/unhandled/w/');
  const deleteCopies = () => t.store.deleteAll({ prefix: 'quorate/unhandled/w/' });
  return { ...t, accepted, deleteCopies };
}

it('warns about many copies, and rejects sends at half of the quota until some are deleted', async () => {
  const t = await fillWithCopies();
  expect(t.accepted).toBeGreaterThan(45);
  expect(t.accepted).toBeLessThan(55);
  expect((await t.copies()).length).toBe(t.accepted);
  expect((await t.flow.get('ü/a'))?.events?.length).toBe(t.accepted);
  expect(t.cluster.lines.filter(({ text }) => text.includes('a sixteenth')).length).toBe(1);
  await t.deleteCopies();
  await t.pass(3_000);
  await t.send(1);
  expect(await t.copied()).toEqual([1]);
});

it("the manual's recipe, and the window's end, let sends through that the copies had no space for", async () => {
  const t = await fillWithCopies();
  await t.flow.purge('waiting');
  await t.flow.push(null, { id: 'ü/a' });
  await sendAgain(t.store, 'w');
  expect((await t.flow.get('ü/a'))?.events?.length).toBe(t.accepted);
  t.endWindow();
  await t.send(1);
  expect((await t.flow.get('ü/a'))?.events?.at(-1)).toMatchObject({ value: 1 });
});

const handlers = writers.filter(([name]) => name !== 'a machine');

it.each(handlers)('%s runs once, although its copies wait for space', async (_, write) => {
  const t = await fillWithCopies();
  let runs = 0;
  const written = write(t.store, (writes) => {
    runs++;
    writes.push(t.flow, null, { id: 'a', ifExists: 'replace-finished' });
    writes.send(t.flow, 'a', 'e', 1);
  });
  await t.pass(120_000);
  expect(await t.flow.get('a')).toBeUndefined();
  await t.deleteCopies();
  await t.within(60_000, Promise.resolve(written));
  expect([runs, (await t.flow.get('a'))?.events?.length, await t.copied()]).toEqual([1, 1, [1]]);
});

it("a machine's command fails alone if its copy has no space", async () => {
  const t = await fillWithCopies();
  const commands = {
    add(state: { count: number }, sends: boolean, { writes }: { writes: Writes<string> }) {
      state.count++;
      if (!sends) return;
      writes.push(t.flow, null, { id: 'a', ifExists: 'replace-finished' });
      writes.send(t.flow, 'a', 'e', 1);
    },
  };
  const counter = await t.store.machine('m', machine({ state: { count: 0 }, commands }));
  const calls = [false, true, false].map((sends) => counter.commands.add(sends));
  const outcomes = calls.map((call) => call.catch(({ code }) => code));
  expect(await t.within(1_000, Promise.all(outcomes))).toEqual([undefined, 'no-space', undefined]);
});

it("a large copy does not make the other senders' small ones count as large", async () => {
  const t = setUp(undefined, { quotaBytes: 1_000_000 });
  for (const at of numbers(20)) await t.other.put(`quorate/unhandled/w/${at}`, '{}');
  await t.send('x'.repeat(100_000));
  for (const event of numbers(3)) await t.send(event);
  expect((await t.flow.get('ü/a'))?.events?.length).toBe(4);
});

it('large events that were handled do not make the remaining small copies count as large', async () => {
  const t = setUp(once, { quotaBytes: 1_000_000 });
  for (const _ of numbers(12)) {
    await t.send('x'.repeat(100_000));
    for (const event of numbers(2)) await t.send(event);
    await t.pass(2_000);
  }
  expect([t.booked.length, (await t.copies()).length]).toEqual([12, 24]);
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
