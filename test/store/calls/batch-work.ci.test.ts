/** A burst of heavy calls is spread over log entries that each take as long as 1,000 puts. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { listItems } from '../../../src/primitives/queue/inspect.ts';
import type { Store, Transaction } from '../../../src/store.ts';
import { items, losingReply, numbers, rig } from '../support/rig.ts';

type Call = (store: Store, at: number) => Promise<unknown>;

const hundred =
  (write: (txn: Transaction<string>, name: string, store: Store) => unknown): Call =>
  (store, at) =>
    store.transaction((txn) => {
      for (const each of numbers(100)) write(txn, `${at}-${each}`, store);
    });

const readingHundred: Call = (store, at) =>
  store.transaction(async (txn) => {
    await Promise.all(numbers(100).map((each) => txn.get(`read-${each}`)));
    txn.put(`${at}`, '');
  });

/** How many calls of this name each batch had. */
function batchSizes({ requests }: ReturnType<typeof rig>, name: string): number[] {
  return requests.map((names) => names.filter((each) => each === name).length).filter(Boolean);
}

it.each<[string, number, string, Call]>([
  ['puts', 1_000, 'put', (store, at) => store.put(`${at}`, '')],
  ['pushes to one queue', 1_000, 'push', (store, at) => store.queue('q').push(at)],
  ['pushes to two queues', 996, 'push', (store, at) => store.queue(`q${at % 2}`).push(at)],
  ['pushes to a queue each', 201, 'push', (store, at) => store.queue(`q${at}`).push(at)],
  ['pushMany of 100', 10, 'write', (store) => store.queue('q').pushMany(items(100))],
  ['pushMany of 1,500', 1, 'write', (store) => store.queue('q').pushMany(items(1_500))],
  ['100 puts', 10, 'write', hundred((txn, name) => txn.put(name, ''))],
  ['100 deletes', 10, 'write', hundred((txn, name) => txn.delete(name))],
  ['100 reads', 10, 'write', readingHundred],
  ['100 messages', 10, 'write', hundred((txn, _, store) => txn.publish(store.topic('t'), 1))],
  ['100 events', 10, 'write', hundred((txn, id, store) => txn.send(store.queue('q'), id, 'e'))],
  ['100 queues', 3, 'write', hundred((txn, name, store) => txn.push(store.queue(name), 1))],
])('a burst of %s has %i calls per batch', async (_, perBatch, name, call) => {
  const t = rig();
  await t.within(100, Promise.all(numbers(2 * perBatch + 1).map((at) => call(t.store, at))));
  expect(batchSizes(t, name)).toEqual([perBatch, perBatch, 1]);
});

it.each([
  [0, 201],
  [20, 42],
])(
  'after four parts of claims that get %i items each, the next has %i claims',
  async (count, next) => {
    const t = rig();
    for (const at of numbers(100)) void t.other.queue(`q${at}`).pushMany(items(count));
    await t.pass(10);
    t.inject('claim', (send) => t.sleep(50).then(send), 4);
    for (const at of numbers(300))
      void t.store.queue(`q${at}`).work(() => {}, { concurrency: 250 });
    await t.pass(10);
    expect(batchSizes(t, 'claim')).toEqual([4, 4, 4, 4]);
    await t.pass(100);
    expect(batchSizes(t, 'claim')[4]).toBe(next);
  },
);

it.each([
  [100, [10, 10, 1]],
  [1, [21]],
])('a burst of deleteAll with %i keys each has batches of %j', async (count, sizes) => {
  const t = rig();
  for (const at of numbers(21 * count)) void t.other.put(`${at % 21}/${at}`, '');
  await t.pass(10);
  const calls = numbers(21).map((at) => t.store.deleteAll({ prefix: `${at}/` }));
  await t.within(100, Promise.all(calls));
  expect(batchSizes(t, 'delete-range')).toEqual(sizes);
  expect((await t.within(100, t.store.entries().next())).done).toBe(true);
});

it('purges share a batch with few others, except while their queues prove empty', async () => {
  const t = rig();
  const purge = (count: number) =>
    t.within(
      100,
      Promise.all(numbers(count).map((at) => t.store.queue(`q${at}`).purge('waiting'))),
    );
  await purge(500);
  expect(batchSizes(t, 'purge')).toContain(201);
  for (const at of numbers(12)) void t.other.queue(`q${at}`).pushMany(items(300));
  await t.pass(10);
  t.requests.length = 0;
  expect(await purge(12)).toEqual(numbers(12).map(() => 300));
  expect(Math.max(...batchSizes(t, 'purge'))).toBe(4);
});

it('small range deletions are split before the member would cut their batch short', async () => {
  const t = rig();
  for (const at of numbers(60)) void t.other.put(`${at}/`, '');
  await t.pass(10);
  const calls = numbers(60).map((at) => t.store.deleteAll({ prefix: `${at}/` }));
  await t.within(100, Promise.all(calls));
  expect(batchSizes(t, 'delete-range')).toEqual([28, 28, 4]);
});

it('listings are split into parts that share a round trip, except while they prove empty', async () => {
  const t = rig();
  await t.within(100, t.queue.pushMany(items(100)));
  const firsts = (state: 'waiting' | 'failed', count: number) =>
    Promise.all(numbers(count).map(async () => (await t.queue.list(state).next()).value?.value));
  await t.within(100, firsts('failed', 500));
  expect(Math.max(...batchSizes(t, 'items'))).toBeGreaterThan(400);
  t.requests.length = 0;
  t.inject('items', (send) => t.sleep(1_000).then(send), 10);
  const values = firsts('waiting', 100);
  await t.pass(500);
  expect(batchSizes(t, 'items')).toEqual([10]);
  await t.pass(1_000);
  expect(batchSizes(t, 'items')).toEqual(Array(1 + 8).fill(10));
  expect(await t.within(2_000, values)).toEqual(Array(100).fill(0));
});

it('a burst of listings whose responses are cut short reads each page once', async () => {
  const t = rig();
  const queue = t.store.queue('large');
  await t.within(100, queue.pushMany(numbers(100).map(() => ({ value: 'x'.repeat(1_500) }))));
  const run = vi.spyOn(listItems, 'run');
  onTestFinished(() => run.mockRestore());
  t.inject('items', (send) => t.sleep(10).then(send), 100);
  await t.within(1_000, Promise.all(numbers(50).map(() => queue.list('waiting').next())));
  expect(run).toHaveBeenCalledTimes(50);
});

it('reads of many queues still share a batch', async () => {
  const t = rig();
  await t.within(100, Promise.all(numbers(500).map((at) => t.store.queue(`q${at}`).get('id'))));
  expect(t.requests.at(-1)).toHaveLength(500);
});

it('a split burst applies once and in order when replies are lost', async () => {
  const t = rig();
  const all = items(3_000);
  t.inject('write', losingReply, 3);
  const pushes = numbers(6).map((at) => t.queue.pushMany(all.slice(500 * at, 500 * (at + 1))));
  await t.within(2_000, Promise.all(pushes));
  void t.remote.work((value) => void t.seen.push(value), { concurrency: 100 });
  await t.pass(1_000);
  expect(t.seen).toEqual(numbers(3_000));
});
