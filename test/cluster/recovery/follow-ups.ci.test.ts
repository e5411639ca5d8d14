/** With `recover: 'auto'`, a job's follow-up waits until the job's own push is in the bucket. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Flusher } from '../../../src/cluster/backup/flusher.ts';
import { json } from '../../../src/store.ts';
import { ClusterWorld } from '../rigs/cluster-world.ts';

test.each([1, 3])('jobs on %i replicas upload at once', async (size) => {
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
  for (let order = 0; order < 50; order++) {
    pushedMs.push(cluster.world.nowMs);
    await cluster.run(queues[order % size]!.push(order));
    await cluster.pass(40);
  }
  await cluster.until(() => delaysMs.length === 50);
  expect(Math.max(...delaysMs)).toBeLessThan(400);
});

test.each(['follow-up', 'sendOrStart'])('an awaited %s skips the pacing', async (kind) => {
  const cluster = new ClusterWorld();
  const [caller, worker] = await cluster.scaleUp(3, { cluster: { recover: 'auto' } });
  // As if the allowance were spent.
  const { answer } = Flusher.prototype;
  const paced = vi.spyOn(Flusher.prototype, 'answer');
  onTestFinished(() => paced.mockRestore());
  paced.mockImplementation(async function (this: Flusher, ticket, canWait) {
    if (canWait) await cluster.sleep(500);
    return answer.call(this, ticket, canWait);
  });
  const mails = worker!.store!.queue('mails');
  void worker!.store!.workflow('orders').work(async (_, run) => {
    if (kind === 'follow-up') run.writes.push(mails, null);
    else await run.step('charge', () => {});
  });
  const orders = caller!.store!.workflow('orders');
  const order = async (id: string) => {
    if (kind === 'follow-up') await orders.push(null, { id });
    else await orders.sendOrStart(id, 'paid', null, { start: null });
    await orders.result(id);
  };
  await cluster.pass(2_000);
  const fromMs = cluster.world.nowMs;
  for (let at = 0; at < 20; at++) await cluster.run(order(`order-${at}`));
  expect((cluster.world.nowMs - fromMs) / 20).toBeLessThan(200);
});

test('a replica that has stepped in does not wait to outrun a recovered coordinator', async () => {
  const cluster = new ClusterWorld();
  const [coordinator, other] = await cluster.scaleUp(3, { cluster: { recover: 'auto' } });
  const { bucket, world } = cluster;
  await cluster.pass(3_000);
  const writers = new Set<string>();
  bucket.onRequest = (host, method, key) => {
    if (key.includes('/log/') && method !== 'get' && method !== 'list') writers.add(host);
    return undefined;
  };
  const write = () => coordinator!.store!.put('key', 'value');
  await cluster.run(write());
  await cluster.run(coordinator!.store!.flush(() => {}));
  expect([...writers]).toEqual([coordinator!.name]);

  bucket.cutOff.add(coordinator!.name);
  await cluster.run(write());
  const fromMs = world.nowMs;
  let tookMs: number | undefined;
  void other!.store!.flush(() => {}).then(() => (tookMs = world.nowMs - fromMs));
  await cluster.pass(600);
  bucket.cutOff.clear();
  bucket.heldUntilMs.set(coordinator!.name, fromMs + 900);
  // The other replica is slow, so the newest segment that it has read is always outdated.
  while (world.nowMs - fromMs < 5_000) {
    bucket.heldUntilMs.set(other!.name, world.nowMs + 100);
    void write().then(() => coordinator!.store!.flush(() => {}));
    await cluster.pass(50);
  }
  expect(writers).toContain(other!.name);
  expect(tookMs).toBeLessThan(5_000);
});
