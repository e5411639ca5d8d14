import { expect, onTestFinished, test, vi } from 'vitest';
import { HotReads, hotLimits } from './hot-reads.ts';
import { LayeredStore } from './layered-store.ts';
import { MemoryOrderedStore } from './memory-ordered-store.ts';
import { StagedLayer } from './staged-layer.ts';
import { WriteTable } from './write-table.ts';

const [key, one, two] = [Uint8Array.of(1, 1), Uint8Array.of(1), Uint8Array.of(2)];

/** A store whose key has been read often enough to be cached. */
function polled(): LayeredStore {
  const store = new LayeredStore(new MemoryOrderedStore(queueMicrotask));
  store.put(key, one);
  store.commit();
  poll(store);
  return store;
}

function poll(store: LayeredStore): void {
  for (let read = 0; read < 3; read++) store.get(key);
}

test('repeated reads of a key do not search the write table', () => {
  const store = polled();
  const searches = vi.spyOn(WriteTable.prototype, 'get');
  onTestFinished(() => searches.mockRestore());
  for (let read = 0; read < 100; read++) expect(store.get(key)).toEqual(one);
  expect(searches).not.toHaveBeenCalled();
});

test.each<[string, (store: LayeredStore) => void, Uint8Array | undefined]>([
  ['a put', (store) => store.put(key, two), two],
  ['a copying put', (store) => store.putCopy(key, two), two],
  ['a removal', (store) => store.remove(key), undefined],
  ['a copying removal', (store) => store.removeCopy(key), undefined],
  ['a restore', (store) => store.beginRestore(), undefined],
  [
    'a rollback',
    (store) => {
      store.put(key, two);
      poll(store);
      store.rollback();
    },
    one,
  ],
  [
    'a staged write',
    (store) => {
      const staged = new StagedLayer(store);
      staged.put(key, two);
      store.adopt(staged);
    },
    two,
  ],
])('a cached key has its new value after %s', (_, change, expected) => {
  const store = polled();
  change(store);
  for (let read = 0; read < 3; read++) expect(store.get(key)).toEqual(expected);
});

test('keys with the same hash keep their own values', () => {
  const reads = new HotReads();
  for (let read = 0; read < 2; read++) reads.note(key, 7, 0, one);
  expect([reads.get(key, 7, 0), reads.get(Uint8Array.of(1, 2), 7, 0)]).toEqual([one, undefined]);
});

test('caches copies, and only of small entries that are read twice', () => {
  const reads = new HotReads();
  const slab = new Uint8Array(hotLimits.entryBytes).fill(1);
  const [reused, value] = [slab.subarray(0, 2), slab.subarray(2, 3)];
  reads.note(reused, 7, 0, value);
  expect(reads.get(key, 7, 0)).toBeUndefined();
  reads.note(reused, 7, 0, value);
  slab.fill(9);
  expect(reads.get(key, 7, 0)).toEqual(one);
  for (let read = 0; read < 2; read++) reads.note(key, 8, 0, slab);
  expect(reads.get(key, 8, 0)).toBeUndefined();
});
