import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { latin1 } from '../base/latin1.ts';
import { packedBytesMax } from './byte-blocks.ts';
import type { Layered, LayerView } from './merged-iterator.ts';
import { sortedTable, type TableRange } from './sorted-table.ts';
import { copiedBytesMax, WriteTable } from './write-table.ts';

const shown = (value: Layered | undefined) => value && latin1(value);
const keyOf = (at: number): Uint8Array => Uint8Array.of(1, at >> 8, at);

function entriesOf(table: LayerView, range: TableRange = {}) {
  const entries = [];
  for (const cursor = table.cursor(range); cursor.valid; cursor.advance())
    entries.push([shown(cursor.key), shown(cursor.value)]);
  return entries;
}

test('behaves like a table of byte arrays, and so do its snapshots', async () => {
  const bytes = fc
    .tuple(fc.constantFrom(0, 1, 3, 3, 256, copiedBytesMax + 1, packedBytesMax + 1), fc.nat(255))
    .map(([length, byte]) => new Uint8Array(length).fill(byte));
  const action = fc.constantFrom(...(['set', 'copy', 'link', 'delete'] as const));
  const steps = fc.array(fc.tuple(action, bytes, fc.option(bytes)), {
    maxLength: 500,
    size: 'max',
  });
  const range = fc.record({ from: bytes, to: bytes, reverse: fc.boolean() }, { requiredKeys: [] });
  const property = fc.property(steps, range, (steps, range) => {
    const [table, model] = [new WriteTable(), sortedTable<Layered>()];
    const pairs: [LayerView, LayerView][] = [[table, model]];
    for (const [at, [action, key, value]] of steps.entries()) {
      if (at === 200) pairs.push([table.snapshot(), model.snapshot()]);
      const before = action === 'delete' ? model.delete(key) : model.set(key, value);
      expect(shown(table[action](key, value))).toBe(shown(before));
      for (const [own, other] of pairs) expect(shown(own.get(key))).toBe(shown(other.get(key)));
    }
    for (const [own, other] of pairs)
      expect(entriesOf(own, range)).toEqual(entriesOf(other, range));
  });
  await fc.assert(property, { numRuns: 15 });
});

test('finds and orders keys that share long prefixes, or are prefixes of each other', async () => {
  const key = fc
    .tuple(fc.constantFrom(0, 9, 40), fc.array(fc.constantFrom(0, 7, 255), { maxLength: 6 }))
    .map(([shared, rest]) => Uint8Array.from([...new Array(shared).fill(7), ...rest]));
  const steps = fc.array(fc.tuple(fc.constantFrom(...(['copy', 'link'] as const)), key, key), {
    minLength: 300,
    maxLength: 600,
  });
  const property = fc.property(steps, (steps) => {
    const [table, model] = [new WriteTable(), sortedTable<Layered>()];
    for (const [action, written, sought] of steps) {
      expect(shown(table[action](written, written))).toBe(shown(model.set(written, written)));
      expect(shown(table.get(sought))).toBe(shown(model.get(sought)));
    }
    expect(entriesOf(table)).toEqual(entriesOf(model));
  });
  await fc.assert(property, { numRuns: 10 });
});

test('keeps an empty value that comes at the very end of a block', () => {
  const table = new WriteTable();
  // Each entry takes eight bytes, so they fill a block exactly.
  const keys = Array.from({ length: 15_000 }, (_, at) => Uint8Array.of(1, 1, at >> 8, at));
  for (const key of keys) table.set(key, new Uint8Array(0));
  expect(keys.filter((key) => table.get(key)?.length !== 0)).toEqual([]);
});

test('keeps small entries in a few shared buffers', () => {
  const table = new WriteTable();
  const keys = Array.from({ length: 1_000 }, (_, at) => keyOf(at));
  for (const key of keys) table.set(key, new Uint8Array(100));
  expect(new Set(keys.map((key) => table.delete(key)!.buffer)).size).toBeLessThan(10);
});

test('stops copying before overwritten values take 4 MiB, because it may never be flushed', () => {
  const table = new WriteTable();
  const value = new Uint8Array(copiedBytesMax);
  table.set(keyOf(1), Uint8Array.of(7));
  for (let bytes = 0; bytes < 4 * 2 ** 20; bytes += value.length) table.set(keyOf(0), value);
  expect(table.get(keyOf(0))).toBe(value);
  expect(table.get(keyOf(1))).toEqual(Uint8Array.of(7));
});

test('a value in a table that is never flushed does not pin the values that it replaced', () => {
  const table = new WriteTable();
  const value = new Uint8Array(packedBytesMax);
  for (let left = 3_000; left > 0; left--) table.copy(keyOf(0), value);
  value.fill(1);
  expect(table.get(keyOf(0))!.buffer.byteLength).toBe(packedBytesMax);
  expect(table.get(keyOf(0))![0]).toBe(0);
});
