/** A transaction's concurrent reads share a request, and still see one snapshot. */
import { expect, it } from 'vitest';
import type { Transaction } from '../../../src/store.ts';
import { numbers, rig } from '../support/rig.ts';

const readAll = (txn: Transaction<string>, keys: string[]) =>
  Promise.all(keys.map((key) => txn.get(key)));

it('reads a hundred present and absent keys with two requests', async () => {
  const t = rig();
  const keys = numbers(100).map(String);
  await Promise.all(keys.slice(50).map((key) => t.store.put(key, `of ${key}`)));
  t.requests.length = 0;
  const values = await t.store.transaction((txn) => readAll(txn, keys));
  expect(values).toEqual(keys.map((key, at) => (at < 50 ? undefined : `of ${key}`)));
  expect(t.requests.map(([name]) => name)).toEqual(['range', 'get']);
});

it('sees no put, deletion or creation that followed its first read', async () => {
  const t = rig();
  for (const key of ['first', 'kept', 'changed', 'deleted']) await t.store.put(key, 'old');
  t.inject('get', async (send) => {
    await t.other.put('changed', 'new');
    await t.other.delete('deleted');
    await t.other.put('created', 'new');
    return send();
  });
  const keys = ['first', 'kept', 'changed', 'deleted', 'created', 'absent'];
  const values = await t.store.transaction((txn) => readAll(txn, keys));
  expect(values).toEqual(['old', 'old', 'old', 'old', undefined, undefined]);
});

it('sees the writes between its batch and a first read that was delayed', async () => {
  const t = rig();
  for (const key of ['first', 'changed']) await t.store.put(key, 'old');
  t.inject('range', async (send) => {
    await t.sleep(10);
    for (const key of ['changed', 'created']) await t.other.put(key, 'new');
    return send();
  });
  const reading = t.store.transaction((txn) => readAll(txn, ['first', 'changed', 'created']));
  expect(await t.within(100, reading)).toEqual(['old', 'new', 'new']);
});

it.each(['present', 'absent'])('runs again if the %s key of a batch changes', async (key) => {
  const t = rig();
  await t.store.put('present', 'old');
  const writing = t.store.transaction(async (txn) => {
    const [, value] = await readAll(txn, ['first', key]);
    if (t.seen.push(value) === 1) await t.other.put(key, 'new');
    txn.put('copy', value ?? '');
  });
  await t.within(1_000, writing);
  expect(await t.store.get('copy')).toBe('new');
  expect(t.seen).toHaveLength(2);
});

it('reads a counter beside other keys', async () => {
  const t = rig();
  await t.store.counter('c').add(7);
  const values = await t.store.transaction((txn) => readAll(txn, ['first', 'quorate/counter/c']));
  expect(values).toEqual([undefined, '7']);
});
