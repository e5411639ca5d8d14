/** Single flipped bits in the files of a stopped member, in bytes that are in use. */
import { expect, test } from 'vitest';
import { sized } from '../soak/sized.ts';
import { flipBits } from './flipped-bits.ts';
import { flipBitsServed } from './flipped-bits-served.ts';

test('after a bit flips on disk, a single member keeps its data or fails with an error code', async () => {
  const outcomes = await flipBits(1, sized({ short: 100, full: 294 }));
  expect([...outcomes.keys()]).toEqual(
    expect.arrayContaining(['whole', 'log-damaged', 'store-damaged']),
  );
});

test('after a bit flips on disk, a cluster member serves the same data as the others, or exits with the reason', async () => {
  const flips = sized({ short: 2, full: 6 });
  expect(await flipBitsServed(1, flips)).toHaveLength(flips);
});
