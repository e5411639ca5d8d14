/** The work per semaphore holder and per queue does not grow with their number. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { Records } from '../../../src/primitives/records/records.ts';
import { ContenderQueue } from '../../../src/store/locks/contender-queue.ts';
import { forever, numbers, rig } from '../support/rig.ts';

it('grants a semaphore permit without reading the keys of all other holders', async () => {
  const t = rig();
  const options = { permits: 601, waitMs: 0 };
  for (const _ of numbers(600)) void t.store.lock('s', forever, options);
  await t.pass(200);
  const keys = vi.spyOn(t.cluster.memory.machine.model, 'keys');
  void t.other.lock('s', forever, options);
  await t.pass(1);
  expect(keys.mock.results.flatMap(({ value }) => value).length).toBeLessThan(50);
  expect(t.sent('range')).toBe(0);
  await expect(t.within(10, t.store.lock('s', forever, options))).rejects.toMatchObject({
    code: 'lock-taken',
  });
});

it('passes a semaphore permit to the next waiter without iterating over the other holders', async () => {
  const t = rig();
  const visits = vi.spyOn(ContenderQueue.prototype, 'admit');
  onTestFinished(() => visits.mockRestore());
  const held = { now: 0, most: 0 };
  const hold = async (at: number): Promise<void> => {
    t.seen.push(at);
    held.most = Math.max(held.most, ++held.now);
    await t.sleep(10 + (at % 7));
    held.now--;
  };
  const all = numbers(300).map((at) => t.store.lock('s', () => hold(at), { permits: 100 }));
  await t.within(1_000, Promise.all(all));
  expect([t.seen, held.most]).toEqual([numbers(300), 100]);
  expect(visits.mock.results.flatMap(({ value }) => value).length).toBeLessThanOrEqual(300);
});

it('reads about as many records per queue with 200 queues as with 20', async () => {
  const reads = vi.spyOn(Records.prototype, 'get');
  onTestFinished(() => reads.mockRestore());
  const perQueue = async (count: number): Promise<number> => {
    const t = rig();
    const queues = numbers(count).map((at) => t.store.queue(`q${at}`));
    reads.mockClear();
    for (const queue of queues) void queue.work(() => void t.seen.push(0));
    await t.pass(10);
    for (const queue of queues) void queue.push(1);
    await t.pass(10);
    expect(t.seen).toHaveLength(count);
    return reads.mock.calls.length / count;
  };
  expect(await perQueue(200)).toBeLessThan(1.2 * (await perQueue(20)));
});
