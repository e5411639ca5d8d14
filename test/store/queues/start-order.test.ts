/** The order in which delayed, resumed and new queue items start. */

import { expect, it } from 'vitest';
import { featuresBefore } from '../../compat/features.ts';
import { rig } from '../support/rig.ts';

async function startOrder(t: ReturnType<typeof rig>): Promise<unknown[]> {
  await t.pass(1_000);
  void t.queue.work((value) => t.seen.push(value));
  await t.pass(1);
  return t.seen;
}

it('a worker starts overdue items in order of due time, and in push order when their due times are equal', async () => {
  const t = rig();
  await t.queue.pushMany([
    { value: 'late', delayMs: 200 },
    { value: 'first', delayMs: 100, id: 'z' },
    { value: 'second', delayMs: 100, id: 'a' },
    { value: 'cancelled', delayMs: 100, id: 'c' },
    { value: 'now' },
  ]);
  await t.queue.cancel('c');
  await t.pass(150);
  await t.queue.push('between');
  expect(await startOrder(t)).toEqual(['now', 'first', 'second', 'between', 'late']);
  expect(t.cluster.lines).toEqual([]);
});

it('overdue items of one group start in push order, even when the later push was due first', async () => {
  const t = rig();
  await t.queue.push('late', { delayMs: 200, group: 'g' });
  await t.queue.push('early', { delayMs: 100, group: 'g' });
  expect(await startOrder(t)).toEqual(['late', 'early']);
});

it('items that became due before all members supported ordering by due time start in push order, and later ones by due time', async () => {
  const t = rig();
  const { memory } = t.cluster;
  const { features } = memory;
  // A store that has connected lets the rules apply its pushes as release 0.3 logged them.
  await t.queue.size();
  memory.features = featuresBefore('release-0.4');
  for (const delayMs of [20, 10, 200, 100]) await t.queue.push(delayMs, { delayMs });
  await t.pass(50);
  memory.features = features;
  expect(await startOrder(t)).toEqual([20, 10, 100, 200]);
});

it('a new item gets its turn under a rate limit when another item keeps waking from short sleeps', async () => {
  const t = rig('native', { rateLimit: { points: 1, perMs: 100 } });
  await t.queue.push('poller');
  void t.queue.work(async (value, run) => {
    t.seen.push(value);
    while (value === 'poller') await run.sleep('pause', 10);
  });
  await t.pass(5);
  await t.queue.push('new');
  await t.pass(250);
  expect(t.seen).toEqual(['poller', 'new', 'poller']);
});
