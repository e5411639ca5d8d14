/** TTLs, messages and events in a handler's `writes`, and wrong options. */

import { expect, expectTypeOf, it, vi } from 'vitest';
import { KeyvStorage } from '../../../src/keyv.ts';
import { json, memoryStore, type Store } from '../../../src/store.ts';
import { numbers, rejects } from '../support/rig.ts';

it("topic messages and events in a handler's `writes` take effect only when the attempt completes", async () => {
  const store = memoryStore();
  const [jobs, waiters, news] = [
    store.queue('jobs'),
    store.workflow('waiters'),
    store.topic('news'),
  ];
  void waiters.work(async (_, run) => [await run.waitFor('done'), await run.waitFor('done')]);
  const id = await waiters.push(null);
  void jobs.work(async (_, run) => {
    await run.step('first', ({ writes }) => writes.send(waiters, id, 'done', 'step'));
    for (const _ of numbers(2))
      run.writes.send(waiters, id, 'done', run.attempt, { idempotencyKey: 'k' });
    run.writes.send(waiters, 'unknown', 'done');
    run.writes.publish(news, run.attempt);
    run.writes.put('code', 'secret', { ttlMs: 60_000 });
    if (run.attempt === 1) throw new Error('again');
  });
  await jobs.push(null);
  await store.advance(10_000);
  expect(await waiters.result(id)).toEqual(['step', 2]);
  expect((await news.subscribe({ after: 0 }).next()).value).toEqual({ offset: 1, value: 2 });
  expect(await store.get('code')).toBe('secret');
  await store.advance(60_000);
  expect(await store.get('code')).toBeUndefined();
  await store.close();
});

it("a TTL in a once() handler's put expires that key, but not the record that once() has run", async () => {
  const store = memoryStore();
  const work = vi.fn(({ writes }) => writes.put('code', '1', { ttlMs: 1_000 }));
  await store.once('seed', work);
  await store.advance(5_000);
  await store.once('seed', work);
  expect([work.mock.calls.length, await store.get('code')]).toEqual([1, undefined]);
});

it('a transaction writes nothing if it sends an item more events than the item can hold', async () => {
  const store = memoryStore();
  const queue = store.queue('q');
  const sending = store.transaction((txn) => {
    txn.put('key', 'value');
    txn.push(queue, 1, { id: 'a' });
    for (const value of numbers(1_001)) txn.send(queue, 'a', 'event', value);
  });
  await rejects(sending, 'step-limit');
  expect([await store.get('key'), await queue.get('a')]).toEqual([undefined, undefined]);
});

const unknown = { colour: 'red' } as never;

it.each<[string, (store: Store) => unknown]>([
  ['put', (store) => store.put('k', 'v', unknown)],
  ['lock', (store) => store.lock('l', () => {}, unknown)],
  ['counter', (store) => store.counter('c').add(1, unknown)],
  ['topic', (store) => store.topic('t', undefined, unknown)],
  ['queue', (store) => store.queue('q', undefined, unknown)],
  ['a queue limit', (store) => store.queue('q', undefined, { concurrency: 'many' as never })],
  ['a push', (store) => store.queue('q').push(1, { priority: 0.5 })],
  ['a TTL in writes', (store) => store.transaction((txn) => txn.put('k', 'v', { ttlMs: -1 }))],
  ['an adapter', (store) => new KeyvStorage(store, unknown)],
])('an unknown or invalid option of %s throws invalid-config', async (_, call) => {
  await rejects(() => call(memoryStore()), 'invalid-config');
});

it('the TypeScript type of a JSON result is its serialized form (Date becomes string)', async () => {
  const work = () => ({ at: new Date(0) });
  const exact = await memoryStore().once('a', work);
  expectTypeOf(exact).toEqualTypeOf<{ at: string }>();
  const dates = memoryStore().keyspace('', json<{ at: Date }>());
  await dates.put('k', work());
  const read = await dates.get('k');
  expectTypeOf(read).toEqualTypeOf<{ at: string } | undefined>();
  expect([exact, read]).toEqual(Array(2).fill({ at: '1970-01-01T00:00:00.000Z' }));
});
