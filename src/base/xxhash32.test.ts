import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { FreeablePool } from './freeable-bytes.ts';
import { viewOf, xxhash32, xxhash32Of, xxhash32OfResizable } from './xxhash32.ts';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

/** Test vectors published with xxHash, python-xxhash and LZ4's frame format. */
test.each([
  ['', 0x02cc5d05],
  ['a', 0x550d7456],
  ['abc', 0x32d153ff],
  ['Nobody inspects the spammish repetition', 0xe2293b2f],
])('matches the test vector for %j', (text, hash) => {
  expect(xxhash32Of(bytes(text))).toBe(hash);
});

test('hashes only the bytes between start and end, at any offset', async () => {
  await fc.assert(
    fc.property(
      fc.uint8Array({ maxLength: 80 }),
      fc.nat(9),
      fc.nat(9),
      (content, before, after) => {
        const around = new Uint8Array(before + content.length + after).fill(7);
        around.set(content, before);
        const found = xxhash32(viewOf(around), before, before + content.length);
        expect(found).toBe(xxhash32Of(content));
      },
    ),
  );
});

test('a flipped bit changes the hash', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 1, maxLength: 200 }), fc.nat(), (content, at) => {
      const damaged = Uint8Array.from(content);
      damaged[(at >>> 3) % content.length]! ^= 1 << (at & 7);
      expect(xxhash32Of(damaged)).not.toBe(xxhash32Of(content));
    }),
  );
});

test.each([0, 1, 15, 16, 17, 16_383, 16_384, 16_385, 16_400, 32_768, 100_003])(
  'a resizable buffer of %i bytes has the hash of its copy',
  (length) => {
    const content = new FreeablePool(2 ** 20).take(length + 3).subarray(3);
    for (let at = 0; at < length; at++) content[at] = Math.imul(at + 1, 0x9e3779b1) >>> 24;
    expect(xxhash32OfResizable(content)).toBe(xxhash32Of(content.slice()));
  },
);
