/** A connected store whose cluster is replaced by one with another history, as after a restore. */
import { expect, it, vi } from 'vitest';
import { RetryingClient } from '../../../src/store/backends/calls/retrying-client.ts';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { MemoryCluster } from '../../../src/store/backends/memory/memory-cluster.ts';
import { LockWatches } from '../../../src/store/locks/lock-watch.ts';
import { Store } from '../../../src/store/store.ts';
import { json, text } from '../../../src/store.ts';
import { numbers, rejects } from '../support/rig.ts';

function replaceable() {
  const clock = new ManualClock(Date.UTC(2027, 0, 1));
  const clusters = [new MemoryCluster(clock), new MemoryCluster(clock)];
  const [before, after] = clusters.map(
    (each) => new Store(new MemoryBackend(each, 1), { instance: 'writer' }),
  );
  const [first, second] = clusters.map((each) => new MemoryBackend(each, 2));
  let current = first!;
  const backend = new Proxy(current, {
    get(_, name: keyof MemoryBackend) {
      const value = current[name];
      return typeof value === 'function' ? value.bind(current) : value;
    },
  });
  return {
    clock,
    before: before!,
    after: after!,
    store: new Store(backend, { instance: 'reader' }),
    replace(): Promise<void> {
      first!.connected = false;
      current = second!;
      return clock.advance(2_000);
    },
  };
}

it.each([
  [0, 10],
  [1, 10],
  [2, 10],
  [5, 10],
  [3, 1],
])(
  'a subscription at offset 2 fails with out-of-range when the cluster is replaced by one whose topic has %i other messages (keeps %i)',
  async (count, keep) => {
    const t = replaceable();
    for (const value of ['a', 'b']) await t.before.topic('t').publish(value);
    const subscription = t.store.topic('t').subscribe();
    await subscription.ready;
    const failed = rejects(subscription.next(), 'out-of-range', 'restored');
    for (const at of numbers(count))
      await t.after.topic('t', json(), { keep: { count: keep } }).publish(at);
    await t.replace();
    expect((await failed).details).toMatchObject({ lastOffset: count });
  },
);

it('a subscription continues when the cluster is replaced by one that has the same messages', async () => {
  const t = replaceable();
  for (const store of [t.before, t.after]) await store.topic('t').publish('a');
  const next = t.store.topic('t').subscribe().next();
  await t.clock.advance(0);
  await t.replace();
  await t.after.topic('t').publish('b');
  expect((await next).value).toEqual({ offset: 2, value: 'b' });
});

it.each([0, 5])(
  'a watch fails when the cluster is replaced by one with a different history of %i writes',
  async (count) => {
    const t = replaceable();
    const changes = t.store.watch();
    await t.before.put('k', 'old');
    await changes.next();
    const failed = rejects(changes.next(), 'compacted', 'restored');
    for (const at of numbers(count)) await t.after.put('k', `${at}`);
    await t.replace();
    expect((await failed).details).toMatchObject({ restored: true });
  },
);

it.each([0, 9])(
  "store.setting() adopts the new cluster's value when the cluster is replaced (%i later writes to other keys)",
  async (count) => {
    const t = replaceable();
    const open = (store: Store) => store.setting('s', text, { initial: '' });
    const [setting, before, after] = await Promise.all([
      open(t.store),
      open(t.before),
      open(t.after),
    ]);
    for (const value of ['a', 'b', 'c']) await before.set(value);
    await after.set('restored');
    for (const at of numbers(count)) await t.after.put('k', `${at}`);
    await t.clock.advance(0);
    const seen: string[] = [];
    setting.onChange((value) => seen.push(value));
    await t.replace();
    await after.set('new');
    await t.clock.advance(0);
    expect(seen).toEqual(['restored', 'new']);
  },
);

it("a lock waiter gives up when the cluster is replaced by one whose revision is below the waiter's fencing token", async () => {
  const clock = new ManualClock(Date.UTC(2027, 0, 1));
  const client = new RetryingClient(new MemoryBackend(new MemoryCluster(clock), 1), 1_000);
  const contender = { prefix: 'quorate/lock/l/', key: 'quorate/lock/l/a', token: 99, permits: 1 };
  const turns: string[] = [];
  const watches = new LockWatches(client);
  const watch = vi.spyOn(client.backend, 'watch').mockImplementationOnce((_, receiver) => {
    receiver.servedBy?.(1n, true);
    return { resume() {}, close() {} };
  });
  void watches.turnOf(contender, Number.POSITIVE_INFINITY, []).then((turn) => turns.push(turn));
  await clock.advance(2_000);
  watch.mockRestore();
  expect(turns).toEqual(['gone']);
});
