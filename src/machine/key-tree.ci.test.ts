import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { PageTree, type TreeRange, type TreeView } from '../base/page-tree.ts';
import { sortedTable } from '../storage/sorted-table.ts';
import type { Key } from './key.ts';
import { absent, keyTree } from './key-tree.ts';

const place = fc.integer({ min: 1, max: 999 });
const step = fc.oneof(
  { weight: 12, arbitrary: fc.record({ does: fc.constantFrom('set', 'update'), at: place }) },
  { weight: 10, arbitrary: fc.record({ does: fc.constant('delete'), at: place }) },
  { weight: 1, arbitrary: fc.record({ does: fc.constant('snapshot'), at: place }) },
  {
    weight: 2,
    arbitrary: fc.record({
      does: fc.constantFrom('set', 'set', 'delete'),
      at: place,
      count: fc.nat(300),
    }),
  },
);

/** Compares a tree and its snapshots with a Map. `key` must preserve the order of numbers. */
async function checkAgainstModel<K, Missing>(
  create: () => PageTree<K, number, Missing>,
  missing: Missing,
  key: (of: number) => K,
  number: (of: K) => number,
): Promise<void> {
  type View = TreeView<K, number, Missing>;
  type Entries = [number, number][];
  const sorted = (model: Map<number, number>): Entries => [...model].sort(([a], [b]) => a - b);
  const numbered = (entry: [K, number] | undefined) => entry && [number(entry[0]), entry[1]];

  function expectScans(view: View, range: TreeRange<K>, ascending: Entries): void {
    for (const reverse of [false, true]) {
      const expected = reverse ? ascending.toReversed() : ascending;
      const scanned: [K, number][] = [];
      for (const cursor = view.cursor({ ...range, reverse }); cursor.valid; cursor.advance()) {
        scanned.push([cursor.key, cursor.value]);
      }
      for (const found of [scanned, [...view.entries({ ...range, reverse })]]) {
        expect(found.length).toBe(expected.length);
        // Finds the first wrong entry, since `toEqual` is slow for long lists.
        const wrong = found.find(
          (entry, i) => number(entry[0]) !== expected[i]![0] || entry[1] !== expected[i]![1],
        );
        expect(wrong).toBeUndefined();
      }
    }
  }

  await fc.assert(
    fc.property(
      fc.array(step, { maxLength: 400, size: 'max' }),
      place,
      place,
      (steps, from, to) => {
        const tree = create();
        const model = new Map<number, number>();
        const kept: [View, Entries][] = [];
        const found: unknown[] = [];
        const expected: unknown[] = [];
        for (const [value, change] of steps.entries()) {
          if (change.does === 'snapshot') kept.push([tree.snapshot(), sorted(model)]);
          const end = change.at + ('count' in change ? change.count : 1);
          for (let at = change.at; at < end; at++) {
            const same = key(at);
            if (change.does === 'update') {
              found.push(tree.get(same));
              expected.push(model.get(at) ?? missing);
            }
            expected.push(model.get(at) ?? missing);
            if (change.does === 'delete') {
              found.push(tree.delete(same));
              model.delete(at);
            } else {
              found.push(tree.set(same, value));
              model.set(at, value);
            }
          }
          found.push(tree.size);
          expected.push(model.size);
        }
        expect(found.findIndex((result, i) => result !== expected[i])).toBe(-1);
        const entries = sorted(model);
        expect(numbered(tree.first())).toEqual(entries[0]);
        expect(numbered(tree.last())).toEqual(entries.at(-1));
        for (const [view, expected] of [...kept, [tree, entries] as const]) {
          expect(view.size).toBe(expected.length);
          expectScans(view, {}, expected);
          const inside = expected.filter(([at]) => at >= from && at < to);
          expectScans(view, { from: key(from), to: key(to) }, inside);
          expect(view.get(key(from))).toBe(new Map(expected).get(from) ?? missing);
        }
        if (kept.length === 0) return;
        const [oldest, then] = kept[0]!;
        tree.revert(oldest);
        tree.set(key(0), 1);
        tree.set(key(2_000), 2);
        expectScans(tree, {}, [[0, 1], ...then, [2_000, 2]]);
        expectScans(oldest, {}, then);
      },
    ),
    { numRuns: 60 },
  );
}

describe('a page tree behaves as a sorted map whose snapshots do not change', () => {
  test('with collection keys', async () => {
    await checkAgainstModel<Key, typeof absent>(keyTree, absent, Number, Number);
  });

  test('with byte keys', async () => {
    const key = (of: number): Uint8Array => Uint8Array.of(of >> 8, of);
    await checkAgainstModel(sortedTable<number>, undefined, key, (of) => of[0]! * 256 + of[1]!);
  });

  test('with small pages, so that branches split and merge', async () => {
    const create = () =>
      new PageTree<number, number, null>({
        compare: (a, b) => a - b,
        after: (keys, key) => keys.findLastIndex((other) => other <= key) + 1,
        missing: null,
        pageEntriesMax: 8,
      });
    await checkAgainstModel(create, null, Number, Number);
  });
});

describe('a page tree', () => {
  test('accepts an entry after a deletion from an empty tree', () => {
    const table = sortedTable<number>();
    expect(table.delete(Uint8Array.of(1))).toBeUndefined();
    table.set(Uint8Array.of(1), 1);
    expect([...table.scan((...entry) => entry)]).toEqual([[Uint8Array.of(1), 1]]);
  });

  test('copies a shared leaf when a key is read, then written after a snapshot', () => {
    const tree = keyTree<number>();
    tree.set('a', 1);
    expect(tree.get('a')).toBe(1);
    const view = tree.snapshot();
    tree.set('a', 2);
    expect([view.get('a'), tree.get('a')]).toEqual([1, 2]);
    tree.clear();
    expect(tree.get('a')).toBe(absent);
  });

  test('iterates in reverse during changes', () => {
    const tree = keyTree<number>();
    for (let i = 0; i < 500; i++) tree.set(i, i);
    const seen: Key[] = [];
    for (const [key, value] of tree.entries({ from: 100, reverse: true })) {
      seen.push(key);
      tree.delete(value - 1);
    }
    expect(seen).toEqual(Array.from({ length: 200 }, (_, i) => 499 - 2 * i));
  });

  test('grows and shrinks by thousands, from either end', () => {
    const tree = keyTree<number>();
    for (let i = 0; i < 20_000; i++) tree.set(i, i);
    for (let i = 0; i < 20_000; i += 2) expect(tree.delete(i)).toBe(i);
    expect(tree.size).toBe(10_000);
    expect(tree.get(9_999)).toBe(9_999);
    expect(tree.get(9_998)).toBe(absent);
    for (let i = 19_999; i > 0; i -= 2) tree.delete(i);
    expect(tree.size).toBe(0);
    expect([...tree.entries()]).toEqual([]);
    tree.set('again', 1);
    expect(tree.first()).toEqual(['again', 1]);
  });

  test('iterates during changes, seeing later entries and none twice', () => {
    const tree = keyTree<number>();
    for (let i = 0; i < 500; i++) tree.set(i, i);
    const seen: Key[] = [];
    for (const [key] of tree.entries()) {
      seen.push(key);
      if (key === 100) {
        tree.snapshot();
        for (let i = 50; i < 300; i++) tree.delete(i);
        tree.set(400.5, 0);
      }
    }
    expect(seen).toEqual([
      ...Array.from({ length: 101 }, (_, i) => i),
      ...Array.from({ length: 101 }, (_, i) => 300 + i),
      400.5,
      ...Array.from({ length: 99 }, (_, i) => 401 + i),
    ]);
  });

  test('orders keys of all kinds by content', () => {
    const keys: Key[] = [
      false,
      true,
      -1,
      0,
      2.5,
      -3n,
      7n,
      '',
      'a',
      'ab',
      'b',
      new Uint8Array([1]),
      new Uint8Array([1, 0]),
      new Uint8Array([2]),
      [],
      [1],
      [1, 'a'],
      [2],
      ['a'],
    ];
    const tree = keyTree<number>();
    for (const [i, key] of [...keys.entries()].toReversed()) tree.set(key, i);
    expect([...tree.entries()].map(([key]) => key)).toEqual(keys);
    expect(tree.get([1, 'a'])).toBe(16);
    expect(tree.get(new Uint8Array([1, 0]))).toBe(12);
  });
});

test('a lookup of NaN finds no entry, also inside an array key', () => {
  const tree = keyTree<number>();
  for (let at = 0; at < 200; at++) {
    tree.set(at, at);
    tree.set([at], at);
  }
  expect([tree.get(Number.NaN), tree.get([Number.NaN])]).toEqual([absent, absent]);
});
