import { expect, test } from 'vitest';
import { spaceOf } from './disk-space.ts';

test('counts blocks in frsize, or in bsize where the runtime does not report it', () => {
  const counts = { bsize: 1_000, blocks: 9, bfree: 5, bavail: 4 };
  expect(spaceOf({ ...counts, frsize: 10 })).toEqual({
    totalBytes: 90,
    freeBytes: 40,
    rootFreeBytes: 50,
  });
  expect(spaceOf(counts).freeBytes).toBe(4_000);
});
