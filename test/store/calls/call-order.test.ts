/** Writes that one store makes without awaiting them apply in order. */
import { expect, it } from 'vitest';
import { json, memoryStore } from '../../../src/store.ts';

it('push() does not overtake pushMany()', async () => {
  const queue = memoryStore().queue('q');
  await Promise.all([queue.pushMany([{ value: 1 }]), queue.push(2)]);
  const values: unknown[] = [];
  for await (const { value } of queue.list('waiting')) values.push(value);
  expect(values).toEqual([1, 2]);
});

it.each(['queue', 'workflow'] as const)(
  "a %s's send() and cancel() do not overtake a first push that waits for its options to be stored",
  async (kind) => {
    const [store, options] = [memoryStore(), { groupConcurrency: 1 }];
    const queue =
      kind === 'queue' ? store.queue('q', json(), options) : store.workflow('q', json(), options);
    const results = await Promise.all([
      queue.push(1, { id: 'a' }),
      queue.pushMany([{ value: 1, id: 'b/é' }]),
      queue.send('a', 'event'),
      queue.cancel('b/é'),
    ]);
    expect(results).toEqual(['a', ['b/é'], true, true]);
  },
);

it('a transaction does not overtake writes to another item than the one whose push waits', async () => {
  const store = memoryStore();
  await store.queue('q').push('old', { id: 'a' });
  const queue = store.queue('q', json(), { concurrency: 2 });
  await Promise.all([
    queue.push('other'),
    queue.cancel('a'),
    queue.discard('a'),
    store.transaction((txn) => txn.push(queue, 'new', { id: 'a' })),
  ]);
  expect(await queue.get('a')).toMatchObject({ state: 'waiting', value: 'new' });
});
