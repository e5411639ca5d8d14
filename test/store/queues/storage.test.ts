/**
 * How a native queue stores items and claims: several items per record ("packs"), the index of new
 * items, and timers shared by claims.
 */
import { expect, it } from 'vitest';
import { latin1 } from '../../../src/base/latin1.ts';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import { rangeRequest } from '../../../src/mvcc/make-request.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import type { ItemRun } from '../../../src/store.ts';
import { fail, forever, items, numbers, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

const large = 'x'.repeat(2_000);

/** Drops the record cache, so that what follows reads the stored form. */
function reload({ cluster }: ReturnType<typeof rig>): void {
  cluster.memory.machine.store.records.save();
  cluster.memory.machine.store.records.reset();
}

it('a queue stores up to 16 small items in one record, and an item in its own record when it is large or has a priority, group or delay', async () => {
  const t = rig();
  const ids = await t.queue.pushMany([
    ...items(17),
    { value: large },
    { value: 0, priority: 1 },
    { value: 0, group: 'g' },
    { value: 0, delayMs: 1 },
    { value: 0 },
  ]);
  const rows = (start: string) => t.records().filter((key) => key.startsWith(start)).length;
  expect([rows('#quorate/queue/'), rows('quorate/queue/')]).toEqual([3, 4]);
  const undelayed = ids.toSpliced(20, 1);
  expect(undelayed.toSorted()).toEqual(undelayed);
});

it('get() returns the same items, in every state, when the record that they share is reloaded from storage', async () => {
  const t = rig('native', { attempts: 1, keepCompleted: { ageMs: 60_000 } });
  const values = ['done', 'large result', 'failed', 'running', large, 'cancelled', 'waiting'];
  const ids = await t.queue.pushMany(values.map((value) => ({ value })));
  const pushedAt = t.store.now();
  await t.queue.cancel(ids[5]!);
  await t.pass(7);
  reload(t);
  const stop = new AbortController();
  void t.queue.work(
    async (value, run) => {
      if (value === 'failed') return fail();
      if (value === 'running' || value === large) await run.progress(1).then(() => t.sleep(10));
      return value === 'large result' ? large : undefined;
    },
    { concurrency: 2, signal: stop.signal },
  );
  await t.pass(0);
  const before = await Promise.all(ids.map((id) => t.remote.get(id)));
  reload(t);
  expect(await Promise.all(ids.map((id) => t.remote.get(id)))).toEqual(before);
  const startedAt = t.store.now();
  expect(before).toMatchObject([
    { state: 'completed', value: 'done', attempts: 1, by: 'i1', pushedAt, startedAt },
    { state: 'completed', result: large },
    { state: 'failed', error: 'bad', value: 'failed' },
    { state: 'running', progress: 1 },
    { state: 'running', value: large },
    { state: 'cancelled', finishedAt: pushedAt, startedAt: undefined },
    { state: 'waiting', value: 'waiting', attempts: 0, pushedAt },
  ]);
  for (const digit of ['f', 'g'])
    expect(await t.remote.get(ids[0]!.slice(0, -1) + digit)).toBeUndefined();
  await t.remote.discard(ids[2]!);
  await t.pass(20);
  stop.abort();
  await t.pass(62_000);
  expect(t.records()).toEqual(['#queue/q', '#queues']);
});

it('push() ignores an item when its explicit id equals the generated id of an existing item', async () => {
  const t = rig();
  const id = await t.queue.push('first');
  await t.remote.push('second', { id });
  await t.remote.push('neighbour', { id: `${id.slice(0, -1)}1` });
  reload(t);
  expect((await all(t.queue.list('waiting'))).map(({ value }) => value)).toEqual([
    'first',
    'neighbour',
  ]);
});

it("etcd's Range call returns each item under its own key when several items are stored in one record", async () => {
  const t = rig();
  const values = numbers(40).map((at) => (at % 7 === 3 ? large : at));
  const queue = t.store.queue('a.b');
  const ids = await queue.pushMany(values.map((value) => ({ value })));
  await queue.pushMany(['0', 'z'].map((id) => ({ value: id, id })));
  await t.store.queue('a.a').push('other');
  const prefix = 'quorate/queue/a.b/waiting/';
  const keys = ['0', ...ids, 'z'].map((id) => prefix + id);
  const backend = new MemoryBackend(t.cluster.memory, 9);
  const range = async (key: string, options: Parameters<typeof rangeRequest>[1]) =>
    (await backend.call('range', rangeRequest(key, options))).kvs;
  const keysIn = async (...request: Parameters<typeof range>) =>
    (await range(...request)).map(({ key }) => latin1(key));
  for (const limit of [1, 5, 18, 42]) {
    expect(await keysIn(prefix, { prefix: true, limit })).toEqual(keys.slice(0, limit));
    expect(await keysIn(prefix, { prefix: true, limit, sortOrder: 'descend' })).toEqual(
      keys.toReversed().slice(0, limit),
    );
  }
  expect(await keysIn(keys[6]!, { end: keys[20]! })).toEqual(keys.slice(6, 20));
  const [line, payload] = latin1((await range(keys[7]!, {}))[0]!.value).split('\n');
  expect([JSON.parse(line!), payload]).toMatchObject([{ id: ids[6], state: 'waiting' }, '6']);
});

it('a worker starts a mix of plain, delayed and prioritized items by priority and then push order, while list() orders them by time', async () => {
  const t = rig();
  const random = new SeededRandom(1);
  const pushed: { value: number; priority: number; delayMs: number }[] = [];
  for (const value of numbers(150)) {
    const item = { value, priority: [0, 0, 0, -1, 1][random.below(5)]!, delayMs: random.below(2) };
    pushed.push(item);
    await t.queue.pushMany([item]);
    await t.pass(2);
  }
  const listed = async (reverse: boolean) =>
    (await all(t.queue.list('waiting', { reverse }))).map(({ value }) => value);
  expect([await listed(false), await listed(true)]).toEqual([numbers(150), numbers(150).reverse()]);
  expect(await t.store.queues()).toMatchObject([{ oldestAgeMs: 300 - pushed[0]!.delayMs }]);
  void t.queue.work((value) => void t.seen.push(value));
  await t.pass(0);
  expect(t.seen).toEqual(pushed.sort((a, b) => a.priority - b.priority).map(({ value }) => value));
});

it('each running item times out at its own visibility deadline when its worker is disconnected', async () => {
  const t = rig();
  const failedAt = async (id: string) =>
    +(await t.remote.get(id))!.finishedAt! - Date.UTC(2027, 0, 1);
  const ids: string[] = [];
  // The first claim sets the shared timer, and the second needs an earlier one.
  for (const visibilityMs of [900, 300, 1_500, 600]) {
    const store = t.cluster.open();
    ids.push(await t.queue.push(0));
    void store.queue('q', undefined, { attempts: 1, visibilityMs }).work(forever);
    await t.pass(0);
    t.cluster.setConnected(store, false);
    await t.pass(150);
    reload(t);
  }
  await t.pass(1_500);
  expect(await Promise.all(ids.map(failedAt))).toEqual([900, 450, 1_800, 1_050]);
});

it('a queue leaves no timer pending once all its items have finished', async () => {
  const t = rig('native', { keepCompleted: { count: 0 } });
  await t.queue.pushMany(items(3));
  void t.queue.work(() => t.sleep(5), { concurrency: 2 });
  // Outcomes that no caller has read are kept for a second.
  await t.pass(1_010);
  expect([await t.queue.size(), t.cluster.memory.machine.store.nextTimerMs]).toEqual([
    0,
    undefined,
  ]);
});

it('the running items of a crashed worker are requeued in every queue, while those of other workers keep running', async () => {
  const t = rig();
  const queues = ['p', 'q'].map((name) => t.other.queue(name));
  for (const queue of queues) await queue.pushMany(items(3));
  for (const { name } of queues) void t.store.queue(name).work(forever, { concurrency: 2 });
  await t.pass(0);
  for (const queue of queues) void queue.work(forever);
  await t.pass(0);
  t.cluster.crash(t.store);
  await t.pass(4_000);
  for (const queue of queues)
    expect(await queue.counts()).toMatchObject({ waiting: 2, running: 1 });
});

it("a write fenced by a handler's run (`holding`) is rejected when the run is of an earlier attempt or its key is not the item's", async () => {
  const t = rig('native', { retryMs: 0 });
  const id = await t.queue.push(0);
  const runs: ItemRun[] = [];
  void t.queue.work((_, run) => (runs.push({ ...run }) === 1 ? fail() : forever()));
  await t.pass(0);
  const [stale, holding] = runs as [ItemRun, ItemRun];
  expect([holding.key, holding.signal.aborted]).toEqual([`quorate/queue/q/waiting/${id}`, false]);
  await t.other.put('k', '', { holding });
  const { fencingToken } = holding;
  const keys = ['quorate/queue/q', 'quorate/queue/q/worker/x', `quorate/limit/q/waiting/${id}`];
  for (const wrong of [stale, ...keys.map((key) => ({ key, fencingToken }))])
    await rejects(t.other.put('k', '', { holding: wrong }), 'lock-lost');
  await rejects(t.remote.push(0, { holding: stale }), 'lock-lost');
});
