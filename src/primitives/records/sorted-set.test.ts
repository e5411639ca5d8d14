import { expect, it, vi } from 'vitest';
import { SeededRandom } from '../../base/seeded-random.ts';
import { LayeredStore } from '../../storage/layered-store.ts';
import { MemoryOrderedStore } from '../../storage/memory-ordered-store.ts';
import { sortable } from '../byte-string.ts';
import { scanRows } from './record-table.ts';
import { Records } from './records.ts';
import { SortedSet } from './sorted-set.ts';

const newStore = (): LayeredStore => new LayeredStore(new MemoryOrderedStore(() => {}));

it('matches a sorted array through page splits and evictions, and deletes all pages when emptied', () => {
  const storage = newStore();
  const records = new Records(storage, { dirtyBytes: 20_000, generationBytes: 60_000 });
  const set = new SortedSet(records, '#set');
  const random = new SeededRandom(1);
  const model = new Set<string>();
  for (let step = 0; step < 15_000; step++) {
    const entry = sortable(step < 5_000 ? step * 2 : random.below(12_000));
    const action = step >= 5_000 && random.below(3) === 0 ? 'delete' : 'add';
    set[action](entry);
    model[action](entry);
    records.trim();
  }
  const sorted = [...model].sort();
  expect(set.slice('', Number.POSITIVE_INFINITY)).toEqual(sorted);
  expect(set.slice(sorted[999]!, 200)).toEqual(sorted.slice(1_000, 1_200));
  expect(set.sliceBack(sorted[1_000]!, 200)).toEqual(sorted.slice(800, 1_000).reverse());
  for (const entry of model) {
    set.delete(entry);
    records.trim();
  }
  records.save();
  expect(Array.from(scanRows(storage, '', '\xff', false), ([key]) => key)).toEqual(['#pages']);
});

it.each([
  [10_000, 0],
  [40_000, 1],
])('after appending %i entries, a recent one takes %i reads of the store', (count, reads) => {
  const storage = newStore();
  const records = new Records(storage);
  const set = new SortedSet(records, '#set');
  for (let at = 0; at < count; at++) set.add(sortable(at), 8);
  records.save();
  const get = vi.spyOn(storage, 'get');
  expect(set.sliceBack(sortable(count - 54), 1)).toEqual([sortable(count - 55)]);
  expect(get).toHaveBeenCalledTimes(reads);
});

it("an embedded root keeps its record's other fields, while it splits and empties", () => {
  const records = new Records(newStore());
  records.set('#owner', { keys: [], name: 'mine' });
  const set = new SortedSet(records, '#owner', true);
  const entries = Array.from({ length: 5_000 }, (_, at) => sortable(at));
  for (const entry of entries) set.add(entry);
  expect(set.slice('', Infinity)).toEqual(entries);
  for (const entry of entries) set.delete(entry);
  expect([set.isEmpty, records.get('#owner')]).toEqual([true, { keys: [], name: 'mine' }]);
});
