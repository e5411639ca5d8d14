import { expect, it } from 'vitest';
import { StoreWork, type Work } from './work.ts';

it('abandoning many handlers looks at each only a few times, and keeps those that still run', () => {
  let looks = 0;
  const all = new StoreWork();
  const stuck = Array.from({ length: 1_000 }, (_, at) => ({
    get hasSettled() {
      looks++;
      return at % 2 === 0;
    },
  })) as Work[];
  for (const work of stuck) all.abandon(work);
  expect(looks).toBeLessThan(5_000);
  expect(all.filter(() => true)).toHaveLength(500);
});
