/** Long keys: their order, their counts, and what they cost. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { bytes, text } from '../../test/mvcc/requests.ts';
import type { StoreRange } from '../ports/store.ts';
import { LayeredStore } from '../storage/layered-store.ts';
import { MemoryOrderedStore } from '../storage/memory-ordered-store.ts';
import { KeyCounts } from './key-counts.ts';
import { KeyIndex, scanIndex, sliceBytes } from './key-index.ts';

class CountingStore extends LayeredStore {
  rows = 0;
  openScans = 0;

  override *range(range: StoreRange) {
    this.openScans++;
    try {
      for (const row of super.range(range)) {
        this.rows++;
        yield row;
      }
    } finally {
      this.openScans--;
    }
  }
}

const entry = {
  deleted: false,
  latest: { main: 1, sub: 0 },
  createRevision: 1,
  version: 1,
  depth: 1,
  lease: 0n,
  jump: undefined,
  nextJump: undefined,
};

function setUp() {
  const storage = new CountingStore(new MemoryOrderedStore(() => {}));
  const index = new KeyIndex(storage, 0);
  const counts = new KeyCounts(storage);
  const add = (key: string): void => {
    index.set(bytes(key), entry);
    counts.added(bytes(key));
  };
  return { storage, counts, add };
}

const slice = (letter: string): string => letter.repeat(sliceBytes);
const padded = (n: number): string => String(n).padStart(5, '0');
const anyKey = fc
  .tuple(
    fc.array(fc.constantFrom('a', 'b').map(slice), { maxLength: 3 }),
    fc.string({ unit: fc.constantFrom('\0', '\x01', 'a', 'b', 'c'), maxLength: 3 }),
  )
  .map(([slices, rest]) => slices.join('') + rest);

test('range scans and counts agree with a sorted list for long keys that the index splits into slices', async () => {
  const keySets = fc.uniqueArray(anyKey, { maxLength: 300, size: 'max' });
  const bounds = fc.array(fc.tuple(anyKey, fc.option(anyKey), fc.boolean()), { minLength: 8 });
  await fc.assert(
    fc.property(keySets, bounds, (all, ranges) => {
      const { storage, counts, add } = setUp();
      const keys = all.filter((key) => key !== '');
      keys.forEach(add);
      for (const [first, end, reverse] of ranges) {
        const expected = keys.filter((key) => key >= first && (end === null || key < end)).sort();
        if (reverse) expected.reverse();
        const [from, to] = [bytes(first), end === null ? undefined : bytes(end)];
        const found = Array.from(scanIndex(storage, { from, to, reverse }), ({ key }) => text(key));
        expect(found).toEqual(expected);
        expect(counts.count(from, to)).toBe(expected.length);
      }
    }),
    { numRuns: 15 },
  );
});

test('scanning a 6 MB key allocates a small multiple of its size, and an early exit closes all scans', () => {
  const { storage, add } = setUp();
  const key = 'x'.repeat(6_000_000);
  add(key);
  const before = process.memoryUsage().arrayBuffers;
  for (const pair of scanIndex(storage, { from: bytes('a'), to: undefined })) {
    expect(text(pair.key) === key).toBe(true);
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(8 * key.length);
    break;
  }
  expect(storage.openScans).toBe(0);
});

test('a small put does not scan all the long keys before it', () => {
  const { storage, add } = setUp();
  const slices = 300;
  for (let n = 0; n < 20; n++) add(`a${padded(n)}${'x'.repeat(slices * sliceBytes)}`);
  for (let n = 0; n < 400; n++) {
    storage.rows = 0;
    add(`b${padded(n)}`);
    expect(storage.rows).toBeLessThan(3 * slices);
  }
});

test('500 keys with a very long shared prefix do not make adding and counting other keys read many more rows', () => {
  const { storage, counts, add } = setUp();
  for (let n = 0; n < 500; n++) add(slice('a') + padded(n));
  for (let n = 0; n < 5_000; n++) add(`b${padded(n)}`);
  expect(storage.rows).toBeLessThan(3 * 5_500);
  storage.rows = 0;
  expect(counts.count(bytes('b01000'), bytes('b04999'))).toBe(3_999);
  expect(storage.rows).toBeLessThan(260);
});
