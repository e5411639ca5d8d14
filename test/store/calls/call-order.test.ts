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
  "a %s's other writes do not overtake a first push that waits for its options to be stored",
  async (kind) => {
    const [store, options] = [memoryStore(), { groupConcurrency: 1 }];
    const queue =
      kind === 'queue' ? store.queue('q', json(), options) : store.workflow('q', json(), options);
    const results = await Promise.all([
      ...['a', 'b'].map((id) => queue.push(1, { id })),
      queue.send('a', 'event'),
      queue.cancel('a'),
      queue.discard('a'),
      queue.purge('waiting'),
    ]);
    expect(results).toEqual(['a', 'b', true, true, true, 1]);
  },
);
