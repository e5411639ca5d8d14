/** The copies of events that stores below level 0.7 have left. */
import { readFileSync } from 'node:fs';
import { compileFunction } from 'node:vm';
import { transformWithOxc } from 'vite';
import { expect, it } from 'vitest';
import { write } from '../../../src/primitives/keys.ts';
import { wireName } from '../../../src/store/backends/key-layout.ts';
import { copyKeyOf, encodeCopy } from '../../../src/store/workflows/event-copies.ts';
import { json, type Store, type WorkflowRun } from '../../../src/store.ts';
import { failing, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

type Handler = (run: WorkflowRun, book: (event: unknown) => Promise<unknown>) => Promise<unknown>;

const once: Handler = async (run, book) => {
  await book(await run.waitFor('e'));
  await run.sleep('linger', 1_000);
};

const manual = readFileSync(new URL('../../../docs/reference/older-releases.md', import.meta.url));
const [recipe] = /(?<=export )async function sendAgain.*?\n}\n/s.exec(manual.toString())!;
const { code } = await transformWithOxc(recipe, 'recipe.ts');
const sendAgain: (store: Store, name: string) => Promise<void> = compileFunction(
  `${code}; return sendAgain;`,
  ['json'],
)(json);

function setUp(handler?: Handler) {
  const t = rig();
  const flow = t.store.workflow('w');
  const booked: unknown[] = [];
  if (handler !== undefined)
    void flow.work((_, run) => handler(run, (event) => run.step('book', () => booked.push(event))));
  /** Writes what such a store did: an ordinary event that ends in whitespace, and its copy. */
  const send = async (value: number) => {
    await flow.push(null, { id: 'ü/a' });
    const event = { queue: 'w', id: wireName('ü/a'), name: 'e', value: `${value} ` };
    const copy = encodeCopy({ event, start: new TextEncoder().encode('null'), position: 0 });
    const changes = { puts: [copyKeyOf(event)], events: [event] };
    await t.store.core.executor.run(write, { changes }, {}, [copy]);
  };
  const copied = async () => {
    const entries = await all(t.store.entries({ prefix: 'quorate/unhandled/w/' }));
    return entries.map(({ value }) => JSON.parse(value).event);
  };
  return { ...t, flow, booked, send, copied };
}

it("a run deletes the copy of what it has read, and the manual's recipe sends the rest again", async () => {
  const t = setUp(once);
  await t.send(1);
  await t.send(2);
  await t.pass(2_000);
  expect([t.booked, await t.copied()]).toEqual([[1], [2]]);
  await sendAgain(t.store, 'w');
  await t.pass(2_000);
  expect([t.booked, await t.copied()]).toEqual([[1, 2], []]);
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
