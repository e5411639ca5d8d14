/** The work that a store does for an item does not grow with its queues and workers. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { whenFinished } from '../../../src/primitives/queue/inspect.ts';
import { cancelItem } from '../../../src/primitives/queue/manage.ts';
import { whenReady } from '../../../src/primitives/queue/ready-polls.ts';
import { completeItem } from '../../../src/primitives/queue/work.ts';
import { pendingClaimsMax } from '../../../src/store/queues/claim-slots.ts';
import { failing, items, numbers, rig } from '../support/rig.ts';
import { dayMs, RuleRig } from '../support/rule-rig.ts';

const queues = 2 * pendingClaimsMax + 100;

/** Starts a worker on each queue, and delays the three parts of the first batch of claims by 100 ms. */
async function startWorkers(t: ReturnType<typeof rig>, signal = new AbortController().signal) {
  t.inject('claim', (send) => t.sleep(100).then(send), 3);
  const workers = numbers(queues).map((at) =>
    t.store.queue(`q${at}`).work(() => void t.seen.push(at), { signal }),
  );
  await t.pass(10);
  return workers;
}

it('a call waits behind a bounded number of claims', async () => {
  const t = rig();
  await startWorkers(t);
  await t.within(200, t.store.put('key', 'value'));
  const calls = t.requests.flat();
  const before = calls.slice(0, calls.indexOf('put'));
  expect(before.filter((name) => name === 'claim')).toHaveLength(pendingClaimsMax);
});

it('every queue starts an item before any starts its second', async () => {
  const t = rig();
  for (const at of numbers(queues)) void t.other.queue(`q${at}`).pushMany(items(2));
  await startWorkers(t);
  await t.pass(200);
  expect(t.seen).toEqual([...numbers(queues), ...numbers(queues)]);
});

it('workers that stop while they wait to claim leave room for others', async () => {
  const t = rig();
  const stop = new AbortController();
  const workers = await startWorkers(t, stop.signal);
  stop.abort();
  await t.within(200, Promise.all(workers));
  void t.queue.work(() => 'done');
  const id = await t.within(10, t.queue.push(1));
  expect(await t.within(10, t.queue.result(id))).toBe('done');
});

it('workers whose session ends while they wait to claim continue with a new one', async () => {
  const t = rig();
  for (const at of numbers(queues)) void t.other.queue(`q${at}`).push(1);
  await startWorkers(t);
  t.cluster.revokeLeases();
  await t.pass(2_000);
  expect(t.seen.toSorted()).toEqual(numbers(queues).toSorted());
});

it('failed claims leave room for others', async () => {
  const t = rig();
  for (const at of numbers(queues)) void t.other.queue(`q${at}`).push(1);
  t.inject('claim', failing('access-denied'), 2);
  await startWorkers(t);
  await t.pass(2_000);
  expect(t.seen).toHaveLength(queues);
});

it('a short queue of plain items does not look up the indexes of other items', () => {
  const t = new RuleRig();
  const get = vi.spyOn(t.machine.store.records, 'get');
  const keys = (): string => get.mock.calls.join();
  t.push('a');
  t.run(completeItem, t.hold({ takesTurns: true }));
  expect(keys()).toContain('#fresh/q');
  expect(keys()).not.toMatch(/#ready|#suspects/);
  get.mockClear();
  expect(t.run(whenReady, 'q')).toBeNull();
  expect(keys()).not.toMatch(/#ready|#suspects|#fresh|#rotation/);
});

it('a completion does not recheck the workers that watch for cancellations', async () => {
  const t = rig();
  for (const _ of numbers(20)) void t.queue.work(() => t.sleep(10));
  await t.within(100, t.queue.pushMany(items(20)));
  await t.pass(2_000);
  const checks = vi.spyOn(whenFinished, 'run');
  onTestFinished(() => checks.mockRestore());
  await t.within(100, t.queue.push(1));
  await t.pass(100);
  expect(await t.within(10, t.queue.size())).toBe(0);
  expect(checks.mock.calls.length).toBeLessThanOrEqual(1);
});

it('only a running item and the removal of its queue wake the watch for cancellations', () => {
  const t = new RuleRig();
  const channel = whenFinished.channel!({ queue: 'q', known: 0, onlyCancelled: true });
  for (const id of 'ab') t.push(id);
  t.hold();
  t.run(cancelItem, { queue: 'q', id: 'b' });
  expect(t.notified).not.toContain(channel);
  t.run(cancelItem, { queue: 'q', id: 'a' });
  expect(t.notified).toContain(channel);
  t.nowMs += 2 * dayMs;
  t.batch([]);
  expect(t.records('#queue/')).toEqual([]);
  expect(t.notified).toContain(channel);
});

it('a worker whose handlers end within a turn does not watch for cancellations', async () => {
  const t = rig();
  void t.queue.work((value) => void t.seen.push(value));
  void t.queue.push(1);
  await t.pass(100);
  expect([t.seen, t.sent(whenFinished.name)]).toEqual([[1], 0]);
});
