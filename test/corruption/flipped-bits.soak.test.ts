/** Like flipped-bits.ci.test.ts, with ten thousand flips regardless of the soak's duration. */
import { expect, test } from 'vitest';
import { flipBits } from './flipped-bits.ts';
import { flipBitsServed } from './flipped-bits-served.ts';

const aloneAtATime = 990;
const servedAtATime = 10;

test('ten thousand flipped bits never produce a wrong value', async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const outcomes = await flipBits(seed, aloneAtATime);
    const count = [...outcomes.values()].reduce((sum, times) => sum + times);
    const served = await flipBitsServed(100 * seed, servedAtATime);
    expect(count + served.length, `seed ${seed}`).toBe(aloneAtATime + servedAtATime);
  }
}, 10_800_000);
