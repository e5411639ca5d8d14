/** Callers that pass different `permits` for one lock. */
import { expect, it } from 'vitest';
import { rig } from '../support/rig.ts';
import { modes } from '../support/virtual-cluster.ts';

it.each(modes)('the smallest permits among the holders counts (%s)', async (mode) => {
  const t = rig(mode);
  const holding: number[] = [];
  const together: number[][] = [];
  const hold = (permits: number, at: number) =>
    t.sleep(at * 10).then(() =>
      (at % 2 ? t.store : t.other).lock(
        'l',
        async () => {
          holding.push(permits);
          together.push(holding.toSorted());
          await t.sleep(1_000);
          holding.splice(holding.indexOf(permits), 1);
        },
        { permits },
      ),
    );
  await t.within(10_000, Promise.all([1, 3, 2, 3, 3, 3, 3, 1, 3].map(hold)));
  expect(together.filter((permits) => permits.length > permits[0]!)).toEqual([]);
  expect(together).toContainEqual([2, 3]);
  expect(together).toContainEqual([3, 3, 3]);
});
