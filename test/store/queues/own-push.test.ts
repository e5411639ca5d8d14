/** A handler's push of its own id does nothing unless it replaces the item, so it throws. */
import { expect, it } from 'vitest';
import type { ItemRun, Queue } from '../../../src/store.ts';
import { rig } from '../support/rig.ts';

type Handler = (run: ItemRun, own: Queue<unknown>, other: Queue<unknown>) => unknown;
const later = { delayMs: 60_000 };

it.each<[string, number, Handler]>([
  ['its own id', 1, ({ id, writes }, own) => writes.push(own, 0, { id, ...later })],
  [
    'its own id in a step',
    1,
    ({ id, step }, own) => step('s', ({ writes }) => writes.push(own, 0, { id, ...later })),
  ],
  [
    'a replacement',
    0,
    ({ id, writes }, own) => writes.push(own, 0, { id, ifExists: 'replace', ...later }),
  ],
  ['its own id directly', 1, ({ id }, own) => own.size().then(() => own.push(0, { id, ...later }))],
  ['its own id without a delay', 1, ({ id }, own) => own.push(0, { id })],
  ['its own id later', 1, async ({ id }, own) => void (await own.push(await own.size(), { id }))],
  ['its own id in a batch', 1, ({ id }, own) => own.pushMany([{ value: 0, id, ...later }])],
  ['its own id directly in a step', 1, ({ id, step }, own) => step('s', () => own.push(0, { id }))],
  ['a declared duplicate', 0, ({ id }, own) => own.push(0, { id, ifExists: 'ignore', ...later })],
  ['another id directly', 0, (_, own) => own.push(0, { id: 'c', ...later })],
  ['its id directly to another queue', 0, ({ id }, _, other) => other.push(0, { id, ...later })],
  ['another id', 0, ({ writes }, own) => writes.push(own, 0, { id: 'c', ...later })],
  ['its id to another queue', 0, ({ id, writes }, _, other) => writes.push(other, 0, { id })],
])('a handler that pushes %s gets %i errors', async (_, count, handler) => {
  const t = rig();
  const [own, other] = [t.store.queue<unknown>('q'), t.store.queue<unknown>('other')];
  await own.push(0, { id: 'a' });
  const handle = async (run: ItemRun) => handler(run, own, other);
  void own.work((_, run) => handle(run).catch(({ code, message }) => t.seen.push([code, message])));
  await t.pass(100);
  expect(t.seen).toEqual(
    Array(count).fill([
      'item-exists',
      expect.stringMatching(/queue "q".*its own id.*ifExists: 'replace'/),
    ]),
  );
});

it('a run can call sendOrStart() with its own id', async () => {
  const t = rig();
  const workflow = t.store.workflow('w');
  void workflow.work(async (_, run) => {
    await run.step('send', () => workflow.sendOrStart(run.id, 'ping', 7, { start: null }));
    t.seen.push(await run.waitFor('ping'));
  });
  await workflow.push(null, { id: 'a' });
  await t.pass(100);
  expect(t.seen).toEqual([7]);
});

it('a producer that repeats the push of a running item gets no error', async () => {
  const t = rig();
  const queue = t.store.queue<unknown>('q');
  await queue.push(0, { id: 'a' });
  void queue.work(() => t.sleep(100));
  await t.pass(50);
  await queue.push(0, { id: 'a' });
  await t.pass(100);
  await queue.push(0, { id: 'a', ...later });
  expect(t.cluster.lines).toEqual([]);
});
