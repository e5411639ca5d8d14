import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { bytesOf, compactKey, compareCompact, textBytesMax } from './compact-key.ts';

test('a compact key keeps its bytes and order, and is a string if it is short', async () => {
  const tail = fc.uint8Array({ maxLength: 4 });
  await fc.assert(
    fc.property(fc.constantFrom(0, textBytesMax - 2), fc.tuple(tail, tail), (shared, tails) => {
      const [a, b] = tails.map((each) => Buffer.concat([Buffer.alloc(shared, 0xff), each]));
      const reused = Buffer.from(a!);
      const key = compactKey(reused);
      reused.fill(1);
      expect(typeof key === 'string').toBe(a!.length <= textBytesMax);
      expect([...bytesOf(key)]).toEqual([...a!]);
      expect(Math.sign(compareCompact(key, b!))).toBe(Buffer.compare(a!, b!));
    }),
  );
});
