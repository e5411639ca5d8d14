import { expect, it } from 'vitest';
import { backoffAfter } from './backoff.ts';

it('doubles up to the maximum, however many failures there are', () => {
  const delays = [1, 2, 3, 4, 5_000].map((count) =>
    backoffAfter(count, { firstMs: 10, maxMs: 50 }),
  );
  expect(delays).toEqual([10, 20, 40, 50, 50]);
  expect(backoffAfter(5_000, { firstMs: 0, maxMs: 50 })).toBe(0);
});
