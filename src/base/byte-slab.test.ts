import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ByteSlab } from './byte-slab.ts';

test('allocations are zeroed, have the requested length and do not overlap', async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 0, max: 20_000 }), { maxLength: 60 }), (lengths) => {
      const slab = new ByteSlab();
      const taken = lengths.map((length, at) => {
        const bytes = slab.take(length);
        expect(bytes.length).toBe(length);
        expect(bytes.every((byte) => byte === 0)).toBe(true);
        return bytes.fill(at + 1);
      });
      taken.forEach((bytes, at) => {
        expect(bytes.every((byte) => byte === at + 1)).toBe(true);
      });
    }),
  );
});

test('small allocations share a buffer, and a large one gets its own', () => {
  const slab = new ByteSlab();
  const first = slab.take(100);
  expect(slab.take(100).buffer).toBe(first.buffer);
  expect(slab.take(10_000).buffer).not.toBe(first.buffer);
  expect(slab.take(100).buffer).toBe(first.buffer);
});

test.each([
  [1, 8_192],
  [300, 8_192],
  [1_024, 16_384],
  [8_192, 65_536],
])('a string of %i bytes keeps a slab of %i bytes alive', (length, slabBytes) => {
  expect(new ByteSlab().take(length).buffer.byteLength).toBe(slabBytes);
});

test('text() encodes UTF-8, and leaves the room that it did not need zeroed', () => {
  const slab = new ByteSlab();
  const texts = [0, 1, 900, 2_730, 2_731].flatMap((count) =>
    ['a', 'é', '€', '😀'].map((character) => character.repeat(count)),
  );
  const parts = texts.map((text) => [slab.text(text), slab.take(5_000)] as const);
  expect(parts.map(([bytes]) => new TextDecoder().decode(bytes))).toEqual(texts);
  expect(parts.some(([, rest]) => rest.some(Boolean))).toBe(false);
});
