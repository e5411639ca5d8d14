/** Records that are marked as cold leave the cache early. */
import { expect, it } from 'vitest';
import { SeededRandom } from '../../base/seeded-random.ts';
import { LayeredStore } from '../../storage/layered-store.ts';
import { MemoryOrderedStore } from '../../storage/memory-ordered-store.ts';
import { coldLimits, Records } from './records.ts';

function open(dirtyBytes = 1e9, generationBytes = 1e9) {
  const storage = new LayeredStore(new MemoryOrderedStore(() => {}));
  const records = new Records(storage, { dirtyBytes, generationBytes });
  let added = 0;
  /** One entry that adds cold records. Returns the first one's value. */
  const addCold = (count: number, bytes = 0): object => {
    const values = Array.from({ length: count }, () => {
      const value = records.set(`${added}`, {}, new Uint8Array(bytes));
      records.markCold(`${added++}`);
      return value;
    });
    records.trim();
    return values[0]!;
  };
  return { storage, records, addCold };
}

it('a cold record is written and evicted once enough others follow it', () => {
  const { records, addCold } = open();
  const hot = records.set('hot', {});
  const first = addCold(coldLimits.kept);
  expect(records.get('0')).toBe(first);
  addCold(1);
  expect(records.get('0')).not.toBe(first);
  expect(records.get('0')).toEqual(first);
  expect(records.get('hot')).toBe(hot);
  expect(records.writes).toBe(1);
});

it.each([
  ['a busy entry', coldLimits.busyChanges + 1, 0, 0],
  ['an entry with large records', 100, coldLimits.bytesPerEntry, 0],
  ['an entry with many records', 100, coldLimits.bytesPerEntry / 4, 4],
])('%s writes a bounded number of them', (_, count, bytes, writes) => {
  const { records, addCold } = open();
  addCold(count, bytes);
  expect(records.writes).toBe(writes);
});

it.each(['markCold', 'set'] as const)('a later %s keeps a cold record cached', (method) => {
  const { records, addCold } = open();
  const first = addCold(coldLimits.kept);
  records[method]('0', first);
  addCold(2);
  expect(records.get('0')).toBe(first);
});

it('evictOnWrite keeps a record until it is written, and affects no other', () => {
  const { records } = open();
  const [hot, distant] = [records.set('hot', {}), records.set('distant', { n: 1 })];
  records.evictOnWrite('distant');
  records.trim();
  expect(records.get('distant')).toBe(distant);
  records.edit<{ n: number }>('distant').n = 2;
  records.save();
  expect(records.get('hot')).toBe(hot);
  expect(records.get('distant')).not.toBe(distant);
  expect(records.get('distant')).toEqual({ n: 2 });
});

it('a store that never flushes keeps nothing of a deleted record', () => {
  const { storage, records } = open();
  for (const value of [1, undefined]) {
    records.set('k', value);
    records.save();
  }
  expect(storage.layerBytes).toBe(0);
});

it('a record that is deleted during the first flush stays deleted', () => {
  const { storage, records } = open();
  records.set('k', 1);
  records.save();
  storage.flush({ position: { index: 1, term: 1 }, state: Uint8Array.of() }, () => {});
  records.delete('k');
  records.save();
  expect(new Records(storage).get('k')).toBeUndefined();
});

it('an unused record is evicted even if all later records are cold', () => {
  const { records, addCold } = open(1e9, 100_000);
  const unused = records.set('unused', {});
  for (let entry = 0; entry < 1_000; entry++) addCold(1, 1_000);
  expect(records.get('unused')).not.toBe(unused);
});

it.each([3, 200])('no change to %i keys is lost if evictions interrupt a write-back', (keys) => {
  const { storage, records } = open(8_000, 40_000);
  const random = new SeededRandom(keys);
  const model = new Map<string, number | undefined>();
  for (let entry = 1; entry <= 3_000; entry++) {
    const key = `${random.below(keys)}`;
    expect(records.get(key)).toBe(model.get(key));
    model.set(key, records.set(key, random.below(4) === 0 ? undefined : entry));
    records.markCold(`${random.below(keys)}`);
    records.evictOnWrite(`${random.below(keys)}`);
    records.trim();
    if (random.below(8) === 0) records.saveSome();
    if (entry % 300 > 0) continue;
    records.save();
    const reopened = new Records(storage);
    expect([...model.keys()].map((each) => reopened.get(each))).toEqual([...model.values()]);
  }
});

it('a scan leaves the cache as it was', () => {
  const { records } = open();
  records.set('stored', { a: 1 });
  records.save();
  records.reset();
  const hot = records.set('hot', {});
  const [stored] = records.scan(() => [records.get('stored'), records.get('hot')]);
  expect(records.get('stored')).not.toBe(stored);
  expect(records.get('stored')).toEqual(stored);
  expect(records.get('hot')).toBe(hot);
});
