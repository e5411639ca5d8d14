/** When the record cache writes changes back and evicts, and how it stores very long keys. */
import { expect, it } from 'vitest';
import { readRow, scanRows, writeRow } from '../../../src/primitives/records/record-table.ts';
import { type RecordLimits, Records } from '../../../src/primitives/records/records.ts';
import { Timers } from '../../../src/primitives/records/timers.ts';
import { LayeredStore } from '../../../src/storage/layered-store.ts';
import { MemoryOrderedStore } from '../../../src/storage/memory-ordered-store.ts';
import { numbers } from '../support/rig.ts';

/** The cache counts 160 bytes for a record, so each of these keys makes it 200. */
const key = (at: number) => String(at).padStart(40, '0');

function cache(limits?: RecordLimits) {
  const storage = new LayeredStore(new MemoryOrderedStore(() => {}));
  const records = new Records(storage, limits);
  const fill = (count: number, from = 0) =>
    numbers(count).map((at) => records.set(key(from + at), {}));
  const stored = (from = '', to = '\xff') =>
    Array.from(scanRows(storage, from, to, false), ([name]) => name);
  return { storage, records, fill, stored };
}

it.each([
  ['8 KiB by default', undefined, 41],
  ['1 KiB between requests', false, 6],
])('saveSome() writes the oldest changes first, %s', (_, isHurried, count) => {
  const { records, fill, stored } = cache();
  fill(50);
  records.trim();
  expect(records.saveSome(isHurried)).toBe(true);
  expect(stored()).toEqual(numbers(count).map(key));
  expect(records.writes).toBe(count);
  records.save();
  expect(records.saveSome()).toBe(false);
  expect(records.writes).toBe(50);
});

it.each<[string, (t: ReturnType<typeof cache>) => unknown, number]>([
  ['new records', (t) => t.fill(5, 50), 15],
  ['a record that grew', (t) => t.records.edit(key(49), 800), 12],
  ['a new body', (t) => t.records.set(key(49), {}, new Uint8Array(600)), 9],
  [
    'new records, even if another shrank',
    (t) => [t.fill(5, 50), t.records.edit(key(49), -100)],
    15,
  ],
])('a write-back in progress writes three times the bytes added by %s', (_, change, count) => {
  const t = cache();
  t.fill(50);
  t.records.trim();
  t.records.saveSome(false);
  const before = t.records.writes;
  change(t);
  t.records.trim();
  t.records.saveSome(false);
  expect(t.records.writes - before).toBe(count);
});

it('trim() starts writing above the limit of unsaved bytes, and goes on after commands but not after reads', () => {
  const { records, fill } = cache({ dirtyBytes: 2_000, generationBytes: 1e6 });
  const trim = (isRead?: boolean) => {
    records.trim(isRead);
    return records.writes;
  };
  fill(10);
  expect(trim()).toBe(0);
  fill(1, 10);
  expect([trim(), trim(true), trim(), trim()]).toEqual([3, 3, 4, 5]);
  records.save();
  fill(1);
  expect(trim()).toBe(11);
});

it.each([
  [5, 0],
  [6, 1],
  [10, 3],
  [20, 8],
])(
  'after %i reads beyond a full cache of 20 records, a read writes back %i changes',
  (reads, writes) => {
    const { records, fill } = cache({ dirtyBytes: 16_000, generationBytes: 4_000 });
    fill(20);
    records.trim();
    for (const at of numbers(reads)) records.get(key(100 + at));
    records.trim(true);
    expect(records.writes).toBe(writes);
  },
);

it('every edit of a record counts as a change, although the record is written once', () => {
  const { records, fill } = cache();
  fill(1);
  records.edit(key(0));
  records.edit(key(0), 5);
  records.save();
  expect(records).toMatchObject({ changes: 3, writes: 1, isDirty: false });
});

it('a scan includes its start and excludes its end when keys share their first 1,800 bytes', () => {
  const { storage, stored } = cache();
  const stem = 'k'.repeat(1_800);
  const rests = ['', 'a', 'b', 'c'];
  for (const [at, rest] of rests.entries()) writeRow(storage, stem + rest, Uint8Array.of(at));
  storage.commit();
  const between = (from: string, to: string) =>
    stored(stem + from, stem + to)
      .map((name) => name.slice(stem.length))
      .sort();
  expect(rests.map((rest) => readRow(storage, stem + rest)?.[0])).toEqual([0, 1, 2, 3]);
  expect(between('a', 'c')).toEqual(['a', 'b']);
  expect(between('', 'a')).toEqual(['']);
  expect(stored('', stem)).toEqual([]);
  for (const rest of rests) writeRow(storage, stem + rest, undefined);
  storage.commit();
  expect([
    ...storage.range({ from: Uint8Array.of(0), to: Uint8Array.of(255), reverse: false }),
  ]).toEqual([]);
});

it('arming a timer again moves it to an earlier time, and changes nothing for the same or a later time', () => {
  const { records } = cache();
  const timers = new Timers(records);
  const owner = {};
  for (const atMs of [20, 10]) timers.arm(owner, atMs, 'k', 'a');
  const { changes } = records;
  for (const atMs of [10, 30]) timers.arm(owner, atMs, 'k', 'a');
  expect(records.changes).toBe(changes);
  expect(timers.takeDue(9)).toBeUndefined();
  expect(timers.takeDue(10)).toEqual({ kind: 'k', subject: 'a' });
  expect(timers.nextMs).toBeUndefined();
});
