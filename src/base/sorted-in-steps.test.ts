import { expect, test } from 'vitest';
import { SeededRandom } from './seeded-random.ts';
import { sortedInSteps } from './sorted-in-steps.ts';

test.each([0, 1, 4_000, 4_001, 30_000])('sorts %d items like Array.sort', (count) => {
  const random = new SeededRandom(count);
  const items = Array.from({ length: count }, (_, at) => ({ at, by: random.below(100) }));
  const compare = (a: { by: number }, b: { by: number }): number => a.by - b.by;
  const steps = sortedInSteps(items, compare);
  let step = steps.next();
  for (; step.done !== true; step = steps.next());
  expect(step.value).toEqual([...items].sort(compare));
});
