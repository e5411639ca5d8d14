/** Writes that are copied into shared blocks stay intact. */
import { expect, test } from 'vitest';
import type { StorePair } from '../ports/store.ts';
import { packedBytesMax } from './byte-blocks.ts';
import { LayeredStore } from './layered-store.ts';
import { MemoryOrderedStore } from './memory-ordered-store.ts';

const count = 200;
const keyOf = (round: number, at = count - 1): Uint8Array => Uint8Array.of(round, at);
const rangeOf = (round: number) => ({ from: keyOf(round, 0), to: keyOf(round + 1, 0) });
const mark = { position: { index: 1, term: 1 }, state: new Uint8Array(0) };
const flush = (store: LayeredStore) => new Promise((done) => store.flush(mark, done));

/** Writes every value from one array, and overwrites that afterwards. */
function fill(store: LayeredStore, round: number, valueBytes = 2_000): LayeredStore {
  const value = new Uint8Array(valueBytes).fill(round);
  for (let at = 0; at < count; at++) store.putCopy(keyOf(round, at), value);
  value.fill(0);
  return store;
}

const intact = (pairs: Iterable<StorePair>, round = 1): number =>
  [...pairs].filter(({ key, value }) =>
    [key[0], value[0], value.at(-1)].every((byte) => byte === round),
  ).length;

test('values that were read stay intact, also after a rollback', async () => {
  const store = fill(new LayeredStore(new MemoryOrderedStore(setImmediate)), 1);
  store.remove(keyOf(1, 150));
  store.rollback();
  const read = [...store.range({}), { key: keyOf(1), value: store.get(keyOf(1, 150))! }];
  await flush(store);
  fill(store, 2);
  expect(intact(read)).toBe(count + 1);
});

test('a rollback copies no value', () => {
  const store = new LayeredStore(new MemoryOrderedStore(setImmediate));
  const value = new Uint8Array(2_000);
  store.put(keyOf(1), value);
  store.commit();
  store.remove(keyOf(1));
  store.rollback();
  expect(store.get(keyOf(1))).toBe(value);
});

test.each(['before', 'during'])('a snapshot taken %s a flush stays intact', async (when) => {
  const store = fill(new LayeredStore(new MemoryOrderedStore(setImmediate)), 1);
  const early = when === 'during' ? flush(store) : undefined;
  const snapshot = store.snapshot();
  await (early ?? flush(store));
  await flush(fill(store, 2));
  expect(intact(snapshot.range({}))).toBe(count);
});

test('a store that keeps the arrays it is given stays intact', async () => {
  const store = new LayeredStore(new MemoryOrderedStore(setImmediate));
  for (const round of [1, 2]) await flush(fill(store, round));
  expect(intact(store.range(rangeOf(1)))).toBe(count);
});

test('borrowed values are also copied once the blocks are full', () => {
  const store = new LayeredStore(new MemoryOrderedStore(setImmediate));
  for (const round of [1, 2, 3]) fill(store, round, packedBytesMax);
  expect(intact(store.range(rangeOf(3)), 3)).toBe(count);
});
