import { expect, it } from 'vitest';
import { itemTable, queueTable } from '../../../src/cli/queue-output.ts';
import { configureQueue, retryItem } from '../../../src/primitives/queue/manage.ts';
import { whenReady } from '../../../src/primitives/queue/ready-polls.ts';
import { completeItem } from '../../../src/primitives/queue/work.ts';
import { bytes, json, type WorkflowRun } from '../../../src/store.ts';
import { forever, items, numbers, rejects, rig } from '../support/rig.ts';
import { dayMs, policy, RuleRig } from '../support/rule-rig.ts';

const queue = 'q';
const claimed = (t: RuleRig, version?: number, max = 100) =>
  t
    .claim({ max, policy: { ...policy, version }, takesTurns: true, longRunning: 0 })
    .grants.map(({ id }) => id)
    .join(' ');

it('an item that was set aside keeps its place, its priority and the turn of its group', () => {
  const orders = [true, false].map((isPassedOver) => {
    const t = new RuleRig();
    for (const at of numbers(12))
      t.push(`${at}`, {
        version: 1 + (at % 2),
        group: [undefined, 'g', 'h'][at % 3],
        priority: Number(at % 5 === 0),
      });
    if (isPassedOver) expect([claimed(t), t.run(whenReady, queue)]).toEqual(['', null]);
    t.push('urgent', { priority: -1 });
    t.push('last');
    return [claimed(t, 2), t.records('#lane')];
  });
  expect(orders[0]).toEqual(orders[1]);
});

it.each([
  [1, 'free', 'new'],
  [2, 'behind free', 'new'],
])('with groupConcurrency %i, an old worker gets: %s', (groupConcurrency, old, next) => {
  const t = new RuleRig();
  t.run(configureQueue, { queue, settings: { groupConcurrency } });
  t.push('new', { version: 2, group: 'g' });
  t.push('behind', { group: 'g' });
  t.push('newer', { version: 2, group: 'g' });
  t.push('free');
  expect([claimed(t), claimed(t, 1), claimed(t, 2)]).toEqual([old, '', next]);
});

it('a claim raises no version, and a crashed newer item holds up no older one', () => {
  const t = new RuleRig();
  t.push('new', { version: 1 });
  t.push('old');
  claimed(t, 1);
  t.crash();
  expect([claimed(t), t.run(whenReady, queue), claimed(t, 1)]).toEqual(['old', null, 'new']);
});

it('items fail after a day without a newer worker, not counting a pause, and can be retried', () => {
  const t = new RuleRig();
  for (const id of 'ab') t.push(id, { version: 1 });
  const stateAfter = (ms: number) => {
    t.pass(ms);
    claimed(t);
    return t.item('b')!.state;
  };
  expect([stateAfter(0), stateAfter(dayMs - 1)]).toEqual(['waiting', 'waiting']);
  t.run(completeItem, t.hold({ policy: { ...policy, version: 1 } }));
  expect(stateAfter(dayMs - 1)).toBe('waiting');
  t.run(configureQueue, { queue, settings: { paused: true } });
  t.pass(3 * dayMs);
  t.run(configureQueue, { queue, settings: { paused: false } });
  expect([stateAfter(dayMs - 1), stateAfter(1)]).toEqual(['waiting', 'failed']);
  t.run(retryItem, { queue, id: 'b' });
  expect([stateAfter(1), claimed(t, 1)]).toEqual(['waiting', 'b']);
});

it('an old worker reports newer items and goes idle, and an idle new worker takes them', async () => {
  const t = rig();
  const newer = t.other.queue('q', json(), { version: 1 });
  void t.queue.work(() => 'old');
  const [id] = await newer.pushMany(items(300));
  expect(await t.within(10, t.queue.result(await t.queue.push(0)))).toBe('old');
  const claims = t.sent('claim');
  await t.pass(30_000);
  expect([t.sent('claim'), t.logged()]).toMatchObject([claims, [{ queue, version: 1 }]]);
  expect(await t.store.metrics()).toContain('quorate_queue_items_awaiting_code{queue="q"} 300');
  expect(queueTable(await t.store.queues())).toContain('active, 300 waiting for newer code');
  const item = await t.store.queue('q', bytes).get(id!);
  expect(itemTable([item!])).toMatch(/VERSION.*\n.* 1, waiting for newer code/);
  void newer.work(() => 'new', { concurrency: 100 });
  await t.pass(0);
  for (const _ of numbers(3))
    expect(await t.within(0, newer.result(await newer.push(0)))).toBe('new');
  expect(await t.store.metrics()).toContain('awaiting_code{queue="q"} 0');
});

it.each<[string, (run: WorkflowRun) => unknown]>([
  ['a recorded call', (run) => run.sleep('s', 100)],
  ['continueAsNew()', (run) => run.continueAsNew(1)],
])('%s raises the version', async (_, call) => {
  const t = rig();
  await t.queue.push(0, { id: 'a' });
  void t.other
    .workflow('q', json(), { version: 3 })
    .work((value, run) => (value ? forever() : call(run)));
  await t.pass(0);
  expect(await t.queue.get('a')).toMatchObject({ version: 3 });
});

it('a child that expires enters no catch of its parent, whose retry runs it', async () => {
  const t = rig('native', { versionTimeoutMs: 5_000 });
  const [flow, newer] = [t.store.workflow('w'), t.other.queue('q', json(), { version: 1 })];
  void t.queue.work(() => 'old', { onFailed: () => t.seen.push('old hook') });
  void flow.work((_, run) => run.invoke('c', newer, 0).catch(() => 'caught'));
  const id = await flow.push(0);
  await rejects(t.within(5_100, flow.result(id)), 'item-failed', 'version 1');
  void newer.work(() => 'new', { onFailed: ({ code }) => t.seen.push(code) });
  await flow.retry(id);
  expect([await t.within(100, flow.result(id)), t.seen]).toEqual(['new', ['workflow-mismatch']]);
});

it('keepFailed: false deletes neither an expired item nor its parent', async () => {
  const t = rig('native', { versionTimeoutMs: 5_000 });
  const [flow, newer] = [t.store.workflow('w'), t.other.queue('q', json(), { version: 1 })];
  void t.queue.work(() => 'old');
  void flow.work((_, run) => run.invoke('c', newer, 0, { id: 'c', keepFailed: false }));
  await flow.push(0, { id: 'a', keepFailed: false });
  await t.pass(6_000);
  expect([await newer.retry('c'), await flow.retry('a')]).toEqual([true, true]);
});

it('in a queue that keeps no failed items, an item waits for its version indefinitely', async () => {
  const t = rig('native', { versionTimeoutMs: 1_000, keepFailed: { count: 0 } });
  void t.queue.work(() => 'old');
  await t.other.queue('q', json(), { version: 1 }).push(0, { id: 'a' });
  await t.pass(5_000);
  expect(await t.queue.get('a')).toMatchObject({ awaitsCode: true });
});
