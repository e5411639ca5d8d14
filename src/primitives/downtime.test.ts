/** The ages of records and attempts do not count time in which the whole cluster was stopped. */
import { expect, it } from 'vitest';
import { afterDowntime } from './downtime.ts';

it('afterDowntime() shifts timestamps from before an outage by its length, keeps their order, and leaves later ones unchanged', () => {
  const times = [0, 90, 100, 150, 1_000, 1_200];
  expect(times.map((ms) => afterDowntime(ms, [100, 1_000]))).toEqual([
    900, 990, 1_000, 1_000, 1_000, 1_200,
  ]);
  expect(afterDowntime(90, undefined)).toBe(90);
});
