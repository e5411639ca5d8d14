/** With `recover: 'auto'`, a job's follow-up waits until the job's own push is in the bucket. */
import { expect, test } from 'vitest';
import { json } from '../../../src/store.ts';
import { ClusterWorld } from '../rigs/cluster-world.ts';

test.each([1, 3])('jobs on %i replicas share about two uploads a second', async (size) => {
  const cluster = new ClusterWorld();
  const replicas = await cluster.scaleUp(size, { cluster: { recover: 'auto' } });
  const pushedMs: number[] = [];
  const delaysMs: number[] = [];
  const queues = replicas.map(({ store }) => {
    const [orders, mails] = [
      store!.queue('orders', json<number>()),
      store!.queue('mails', json<number>()),
    ];
    void orders.work((order, { writes }) => void writes.push(mails, order));
    void mails.work((order) => void delaysMs.push(cluster.world.nowMs - pushedMs[order]!));
    return orders;
  });
  await cluster.pass(2_000);
  const segments = () =>
    [...cluster.bucket.memory.objects.keys()].filter((key) => key.includes('/log/')).length;
  const [before, fromMs] = [segments(), cluster.world.nowMs];
  for (let order = 0; order < 200; order++) {
    pushedMs.push(cluster.world.nowMs);
    await cluster.run(queues[order % size]!.push(order));
    await cluster.pass(40);
  }
  const perSecond = ((segments() - before) * 1_000) / (cluster.world.nowMs - fromMs);
  await cluster.until(() => delaysMs.length === 200);
  expect(perSecond).toBeGreaterThan(1);
  expect(perSecond).toBeLessThan(2.3);
  expect(Math.max(...delaysMs)).toBeLessThan(2_000);
});
