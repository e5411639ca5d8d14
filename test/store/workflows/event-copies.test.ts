/** Until release 0.7 is active, an event of the send-or-start transaction is handled or has a copy. */
import { readFileSync } from 'node:fs';
import { compileFunction } from 'node:vm';
import { transformWithOxc } from 'vite';
import { expect, it } from 'vitest';
import { forgetWarnings } from '../../../src/base/warnings.ts';
import { connectsAsUser } from '../../../src/store/keys/event-copies.ts';
import { bytes, json, PermanentError, type Store, type WorkflowRun } from '../../../src/store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { numbers, rig } from '../support/rig.ts';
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

function setUp(handler?: Handler) {
  forgetWarnings();
  const t = rig();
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

it('a write that could be rejected for its copies commits without them, and says so', async () => {
  const t = setUp();
  await t.flow.size();
  await t.store.transaction((tx) => {
    tx.push(t.flow, 'x'.repeat(1_000_000), { id: 'a', ifExists: 'replace-finished' });
    for (const event of numbers(10)) tx.send(t.flow, 'a', 'e', event);
  });
  Object.assign(t.store.core, { hasRole: true });
  await t.send(1);
  expect([(await t.flow.get('a'))?.events?.length, await t.copied()]).toEqual([10, []]);
  expect(t.cluster.lines.map(({ text }) => /lost, because (.*?)\./.exec(text)?.[1])).toEqual([
    'a write was too large for copies',
    'its role may not write copies',
  ]);
  const [user, tls] = [{ name: 'app' }, { certificate: 'pem' }];
  const options = [{ endpoints: '', user }, { endpoints: '', tls }, { endpoints: '' }, { tls }];
  expect(options.map(connectsAsUser)).toEqual([true, true, false, false]);
});
