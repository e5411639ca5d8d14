/** A value that JSON would empty is never acknowledged. */
import { runInNewContext } from 'node:vm';
import * as v from 'valibot';
import { expect, expectTypeOf, it, onTestFinished, vi } from 'vitest';
import { KeyvStorage } from '../../../src/keyv.ts';
import { json, memoryStore, type Queue, type Store } from '../../../src/store.ts';
import { rejects } from '../support/rig.ts';

function open() {
  const store = memoryStore();
  onTestFinished(() => store.close());
  return store;
}

class Order {
  lines = [{ price: Number.NaN }];
}

it.each<[string, unknown]>([
  ['a Map', new Map([[1, 2]])],
  ['a Map', runInNewContext('new Map()')],
  ['a Set', new Set([1])],
  ['NaN', Number.NaN],
  ['NaN', Object(Number.NaN)],
  ['-Infinity', Number.NEGATIVE_INFINITY],
  ['binary data', Buffer.from('a')],
  ['binary data', new Float32Array(0)],
  ['an Error', Object.assign(new Error('declined'), { code: 'E' })],
  ['a Promise', Promise.resolve()],
  ['an invalid Date', new Date('')],
  ['an object of type ArrayBuffer', new ArrayBuffer(1)],
  ['an object of type RegExp', /a/],
  ['an object of type Headers', new Headers({ a: 'b' })],
])('rejects %s with its path (%#)', async (what, value) => {
  const store = open();
  const put = store.keyspace('', json<unknown>()).put('k', { items: [1, { value }] });
  const error = await rejects(put, 'unsupported-value', `value.items[1].value is ${what},`);
  expect(error.details).toEqual({ path: 'value.items[1].value' });
  expect(await store.get('k')).toBeUndefined();
});

it.each<[string, (store: Store, value: unknown) => unknown]>([
  ['a push', (store, value) => store.queue<unknown>('q').push(value)],
  ['an event', (store, value) => store.queue('q').send('id', 'event', value)],
  ['a topic', (store, value) => store.topic<unknown>('t').publish(value)],
  ['a channel', (store, value) => store.channel<unknown>('c').publish(value)],
  ['a shared cache', (store, value) => store.sharedCache<unknown>('c').set('k', value)],
  ['a schema', (store, value) => store.keyspace('', v.any()).put('k', value)],
])('%s rejects it too', async (_, write) => {
  await rejects(() => write(open(), new Order()), 'unsupported-value', 'value.lines[0].price');
});

it('a buffered write throws at once, even with an asynchronous schema', async () => {
  const keys = open().keyspace('', v.objectAsync({ tags: v.any() }));
  await keys.transaction((txn) => {
    expect(() => txn.put('k', { tags: new Set() })).toThrow('value.tags is a Set');
  });
});

it('keeps dates, undefined properties, instances and other uses of toJSON()', async () => {
  const keys = open().keyspace('', json<unknown>());
  const value = {
    at: new Date(0),
    absent: undefined,
    url: new URL('https://example.org/'),
    tags: Object.assign(new Set([1]), { toJSON: () => [1] }),
    summary: { hidden: new Map(), toJSON: () => 'short' },
    empty: new (class Ping {})(),
    heir: Object.create({ inherited: new Map() }),
  };
  await keys.put('k', value);
  expect(await keys.get('k')).toEqual(JSON.parse(JSON.stringify(value)));
});

it("an adapter keeps its library's encoding", async () => {
  const store = open();
  for (const options of [{}, { cache: store.sharedCache('c') }]) {
    const storage = new KeyvStorage(store, options);
    await storage.set('k', { ratio: Number.NaN });
    expect(await storage.get('k')).toEqual({ ratio: null });
  }
});

it('such a result completes its work once, and reading it throws', async () => {
  const store = open();
  const work = vi.fn(() => new Order());
  const queue = store.queue('q');
  void queue.work(work);
  await rejects(queue.result(await queue.push(1)), 'answer-not-kept');
  for (const _ of [1, 2]) await rejects(store.once('o', work).then(Object.keys), 'answer-not-kept');
  await store.advance(3_600_000);
  expect(work).toHaveBeenCalledTimes(2);
  expect(await queue.counts()).toMatchObject({ completed: 1, failed: 0 });
});

it('the default format types a Date as a string', () => {
  expectTypeOf(open().queue<{ at: Date }>('q')).toEqualTypeOf<
    Queue<{ at: string }, { at: Date }>
  >();
});
