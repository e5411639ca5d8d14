import { expect, it, vi } from 'vitest';
import { SeededRandom } from '../../base/seeded-random.ts';
import { LayeredStore } from '../../storage/layered-store.ts';
import { MemoryOrderedStore } from '../../storage/memory-ordered-store.ts';
import { decodeRecord, encodeRecord } from './record-codec.ts';
import { scanRows } from './record-table.ts';
import { generationMs, Records } from './records.ts';

function open(dirtyBytes: number, generationBytes: number) {
  const storage = new LayeredStore(new MemoryOrderedStore(() => {}));
  const stored = (from = '', to = '\xff') =>
    Array.from(scanRows(storage, from, to, false), ([key]) => key).sort();
  return { storage, stored, records: new Records(storage, { dirtyBytes, generationBytes }) };
}

it('the record cache behaves like a map through evictions and restarts, also with very long keys', () => {
  const { storage, records, stored } = open(4_000, 6_000);
  const random = new SeededRandom(1);
  const keys = [
    'a',
    'b',
    ...['', 'a', 'b', 'c'.repeat(1_000)].map((rest) => 'k'.repeat(1_800) + rest),
  ];
  const model = new Map<string, number>();
  for (let round = 0; round < 120; round++) {
    const key = keys[random.below(keys.length)]!;
    const choice = random.below(4);
    if (choice === 0) records.delete(key);
    else if (!model.has(key)) records.create(key, [round], Uint8Array.of(10));
    else if (choice === 1) records.set(key, [round], Uint8Array.of(10));
    else records.edit<number[]>(key)[0] = round;
    if (choice === 0) model.delete(key);
    else model.set(key, round);
    records.trim();
    if (round % 10 > 0) continue;
    records.save();
    records.set('a', ['unsaved']);
    records.reset();
    expect(keys.map((each) => [records.get<number[]>(each)?.[0], records.body(each)?.[0]])).toEqual(
      keys.map((each) => [model.get(each), model.has(each) ? 10 : undefined]),
    );
    expect(stored()).toEqual(keys.filter((each) => model.has(each)));
    expect(stored(keys[3], keys[5])).toEqual(keys.slice(3, 5).filter((each) => model.has(each)));
    expect([...storage.range({ from: Uint8Array.of(0), to: Uint8Array.of(255) })]).toHaveLength(
      model.size,
    );
  }
});

it('flushes changed records to storage once their size reaches the limit, except a record created and deleted since the last flush', () => {
  const { storage, records, stored } = open(2_000, 1e6);
  const [put, remove] = [vi.spyOn(storage, 'putCopy'), vi.spyOn(storage, 'removeCopy')];
  records.create('brief', 1);
  records.delete('brief');
  for (let round = 0; round < 20; round++) records.set('k', round, new Uint8Array(1_000));
  records.trim();
  expect(stored()).toEqual([]);
  records.edit('k', 800);
  records.trim();
  expect([stored(), put.mock.calls.length, remove.mock.calls.length, records.changes]).toEqual([
    ['k'],
    1,
    0,
    23,
  ]);
});

it('keeps the records in use cached, and evicts the others', () => {
  const { records } = open(1e6, 3_000);
  const [hot, cold] = [records.set('hot', {}), records.set('cold', {})];
  for (let round = 0; round < 8; round++) {
    records.set(`${round}`, 0, new Uint8Array(1_000));
    records.trim();
    if (round % 2 === 0) expect(records.get('hot')).toBe(hot);
  }
  expect(records.get('cold')).not.toBe(cold);
  expect(records.get('cold')).toEqual(cold);
});

it('a record round-trips a long text, and one whose JSON part is empty decodes to an empty string', () => {
  const value = '€'.repeat(11_000);
  expect(decodeRecord(encodeRecord(value))).toEqual({ value });
  expect(decodeRecord(Uint8Array.of(10, 1))).toEqual({ value: '', body: Uint8Array.of(1) });
});

it.each([
  ['changes', 400_000, 1e9],
  ['a full cache', 800_000, 400_000],
])(
  'writes records to storage in small batches that keep up with new writes (trigger: %s)',
  (_, dirtyBytes, generationBytes) => {
    const { storage, records } = open(dirtyBytes, generationBytes);
    const put = vi.spyOn(storage, 'putCopy');
    let most = 0;
    for (let round = 0; round < 1_000; round++) {
      for (let at = 0; at < 10; at++) records.set(`${round}/${at}`, round);
      records.increment('hot');
      const before = put.mock.calls.length;
      records.trim();
      most = Math.max(most, put.mock.calls.length - before);
    }
    expect(most).toBeLessThan(100);
    expect(put.mock.calls.length).toBeGreaterThan(7_000);
    expect(put.mock.calls.length).toBeLessThan(10_050);
    while (records.saveSome());
    records.reset();
    for (let round = 0; round < 1_000; round++) expect(records.get(`${round}/9`)).toBe(round);
    expect(records.get('hot')).toBe(1_000);
  },
);

it('cached bodies do not keep the buffers of other reads alive', () => {
  const { storage, records } = open(1e6, 1e6);
  const keys = [...'abcdefgh'];
  for (const key of keys) records.set(key, 0, new Uint8Array(20));
  records.save();
  records.reset();
  const other = Uint8Array.of(1);
  storage.put(other, new Uint8Array(1_000));
  const buffers = keys.map((key) => {
    for (let reads = 0; reads < 70; reads++) storage.get(other);
    return records.body(key)!.buffer;
  });
  expect(new Set(buffers).size).toBeLessThanOrEqual(2);
});

it('evicts a record that two generations have not used, although the cache has room', () => {
  const { records } = open(2 ** 20, 2 ** 20);
  const [unused, used] = [records.set('unused', [1]), records.set('used', [2])];
  for (let nowMs = 0; nowMs <= 3 * generationMs; nowMs += generationMs / 10) {
    expect(records.get('used')).toBe(used);
    records.age(nowMs);
    records.trim();
  }
  expect(records.get('unused')).toEqual([1]);
  expect(records.get('unused')).not.toBe(unused);
});

it('find() sees unsaved and stored records, and absent ones displace none from the cache', () => {
  const { records } = open(4_000, 6_000);
  for (const key of ['stored', 'deleted']) records.set(key, [key]);
  records.save();
  records.reset();
  records.delete('deleted');
  records.set('unsaved', [1]);
  const stored = records.find('stored');
  expect([stored, records.find('deleted'), records.find('unsaved')]).toEqual([
    ['stored'],
    undefined,
    [1],
  ]);
  for (let at = 0; at < 1_000; at++) {
    expect(records.find(`absent ${at}`)).toBeUndefined();
    records.trim();
  }
  expect(records.get('stored')).toBe(stored);
});
