import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Layered } from './merged-iterator.ts';
import { PackedTable } from './packed-table.ts';
import { sortedTable, type TableCursor, type TableRange } from './sorted-table.ts';

const keyOf = (at: number): Uint8Array => Uint8Array.of(1 + (at % 3), at >> 8, at);

function entries(cursor: TableCursor<Layered>): string {
  const found: string[] = [];
  for (; cursor.valid; cursor.advance()) found.push(`${cursor.key}: ${cursor.value}`);
  return found.join('\n');
}

const step = fc.oneof(
  fc.record({ set: fc.nat({ max: 1_500 }), length: fc.nat({ max: 3 }) }),
  fc.record({ remove: fc.nat({ max: 1_500 }) }),
  // Enough ascending keys to fill and split pages.
  fc.record({ run: fc.nat({ max: 1_500 }), count: fc.nat({ max: 700 }) }),
);

test('matches a sorted table in contents and iteration order', () => {
  const key = fc.option(fc.nat({ max: 1_500 }), { nil: undefined });
  const property = fc.property(fc.array(step, { maxLength: 12 }), key, key, (steps, from, to) => {
    const packed = new PackedTable();
    const model = sortedTable<Layered>();
    const set = (at: number, value: Layered): void => {
      packed.set(keyOf(at), value);
      model.set(keyOf(at), value);
    };
    for (const does of steps) {
      if ('set' in does) set(does.set, new Uint8Array(does.length).fill(does.set));
      else if ('remove' in does) set(does.remove, null);
      else for (let at = 0; at < does.count; at++) set(does.run + at, Uint8Array.of(at));
    }
    const all = Array.from({ length: 2_200 }, (_, at) => keyOf(at));
    expect(all.map((each) => `${packed.get(each)}`)).toEqual(
      all.map((each) => `${model.get(each)}`),
    );
    const bound = (at: number | undefined) => (at === undefined ? undefined : keyOf(at));
    const bounds: TableRange = { from: bound(from), to: bound(to) };
    for (const range of [{}, bounds]) {
      for (const reverse of [false, true]) {
        const whole = { ...range, reverse };
        expect(entries(packed.cursor(whole))).toBe(entries(model.cursor(whole)));
      }
    }
  });
  fc.assert(property, { numRuns: 20 });
});

test('takes values that are longer than its buffers', () => {
  const table = new PackedTable();
  const long = new Uint8Array(3 * 2 ** 20).fill(7);
  table.set(Uint8Array.of(1), Uint8Array.of(1));
  table.set(Uint8Array.of(2), long);
  table.set(Uint8Array.of(3), Uint8Array.of(3));
  expect([1, 2, 3].map((at) => table.get(Uint8Array.of(at))?.length)).toEqual([1, long.length, 1]);
  expect(Buffer.compare(table.get(Uint8Array.of(2))!, long)).toBe(0);
  expect(table.get(Uint8Array.of(3))).toEqual(Uint8Array.of(3));
});
