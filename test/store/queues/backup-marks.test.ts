/** An item with a derived id waits for the bucket before its claim. */
import { expect, it, onTestFinished } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { json, type MemoryStore, memoryStore, type QueueOptions } from '../../../src/store.ts';
import { forever, numbers, override } from '../support/rig.ts';

type Push = { value: string; id?: string; group?: string; priority?: number };

/** Uploads take 50 ms. The jobs that push have derived ids themselves, so that only their pushes wait. */
function setUp(options: QueueOptions = {}, recover: 'auto' | 'manual' = 'auto') {
  const store = memoryStore({ recover });
  onTestFinished(() => store.close());
  const bucket = { uploads: 0, isDown: false };
  const slowed = (each: MemoryStore): MemoryStore => {
    const { client } = each.core;
    const flush = client.backend.flush.bind(client.backend);
    override(client.backend, {
      async flush(...args) {
        const uploaded = bucket.isDown ? undefined : flush(...args);
        await client.rest(50);
        if (uploaded === undefined) throw new QuorateError('bucket-failed', 'down');
        bucket.uploads++;
        return uploaded;
      },
    });
    return each;
  };
  const queueOf = (each: MemoryStore) => each.queue('q', json<string>(), options);
  const queue = queueOf(slowed(store));
  const started: string[] = [];
  return {
    store,
    bucket,
    queue,
    started,
    another: () => slowed(store.another()),
    work: (on = store, signal?: AbortSignal) =>
      queueOf(on).work((value) => void started.push(value), { ...(signal && { signal }) }),
    /** Pushes from a job, and resolves before any upload has ended. */
    async derive(pushes: (id: string) => Push[], isDown = false) {
      const [roots, parents] = [store.queue('roots'), store.queue('parents')];
      const stop = new AbortController();
      const { signal } = stop;
      const pushed = Promise.withResolvers<void>();
      void roots.work((_, { writes }) => void writes.push(parents, null), { signal });
      void parents.work(
        async (_, { id, writes }) => {
          await pushed.promise;
          for (const { value, ...rest } of pushes(id)) writes.push(queue, value, rest);
        },
        { signal },
      );
      await roots.push(null);
      await store.advance(500);
      Object.assign(bucket, { uploads: 0, isDown });
      pushed.resolve();
      await store.advance(0);
      stop.abort();
    },
  };
}

it('it holds no slot, and uses no attempt and no rate, also if its worker crashes', async () => {
  const t = setUp({ attempts: 1, rateLimit: { points: 3, perMs: 3_600_000 } });
  const first = t.another();
  void t.work(first).catch(() => {});
  await t.derive(() => [{ value: 'a' }, { value: 'b' }], true);
  await t.queue.push('plain', { priority: 1 });
  await t.store.advance(60_000);
  expect(t.started).toEqual(['plain']);
  expect(await t.queue.counts()).toMatchObject({ waiting: 2, running: 0 });
  void t.work();
  await first.crash();
  t.bucket.isDown = false;
  await t.store.advance(60_000);
  expect(t.started).toEqual(['plain', 'a', 'b']);
});

it.each([{}, { groupConcurrency: 1 }])('it keeps its place in its group (%j)', async (options) => {
  const t = setUp(options);
  void t.work();
  await t.derive(() => [
    { value: 'g1', group: 'g' },
    { value: 'g2', group: 'g', id: 'chosen' },
    { value: 'g3', group: 'g' },
  ]);
  await t.queue.push('other', { group: 'h' });
  await t.queue.push('urgent', { group: 'g', priority: -1 });
  await t.queue.push('plain');
  await t.store.advance(0);
  expect(t.started.toSorted()).toEqual(['other', 'plain', 'urgent']);
  await t.store.advance(50);
  expect([t.started.slice(3), t.bucket.uploads]).toEqual([['g1', 'g2', 'g3'], 1]);
});

it('cancelling it unblocks its group', async () => {
  const t = setUp();
  void t.work();
  await t.derive(() => [{ value: 'a', group: 'g' }], true);
  const [held] = await Array.fromAsync(t.queue.list('waiting'));
  await t.queue.push('b', { group: 'g' });
  await t.queue.cancel(held!.id);
  await t.store.advance(0);
  expect(t.started).toEqual(['b']);
});

it('a chosen id never waits, even if it looks like a derived one', async () => {
  const t = setUp();
  void t.work();
  await t.derive(
    (id) => [
      { value: 'own', id: 'own' },
      { value: "parent's", id },
    ],
    true,
  );
  await t.store.advance(0);
  expect(t.started).toEqual(['own', "parent's"]);
});

it('more items than one claim releases start in order of priority', async () => {
  const t = setUp();
  void t.work();
  await t.derive(() => numbers(600).map((at) => ({ value: `${at}`, priority: -at })));
  expect(t.started).toEqual([]);
  await t.store.advance(200);
  expect(t.started).toEqual(numbers(600).map((at) => `${599 - at}`));
});

it('a retry on another instance needs no further upload', async () => {
  const t = setUp({ retryMs: 1_000 });
  const stop = new AbortController();
  void t.queue.work(() => Promise.reject(new Error('bad')), { signal: stop.signal });
  await t.derive(() => [{ value: 'a' }]);
  await t.store.advance(100);
  stop.abort();
  t.bucket.isDown = true;
  void t.work(t.another());
  await t.store.advance(5_000);
  expect(t.started).toEqual(['a']);
});

it('an idle worker takes over from one whose slots have filled up', async () => {
  const t = setUp();
  const busy = t.another();
  void busy
    .queue('q')
    .work(forever)
    .catch(() => {});
  await t.derive(() => [{ value: 'a' }, { value: 'long', id: 'long' }]);
  void t.work();
  await t.store.advance(600);
  expect(t.started).toEqual(['a']);
  await busy.crash();
});

it('a worker of the previous release takes what is held back, and waits after its claim', async () => {
  const t = setUp();
  const stop = new AbortController();
  void t.work(t.store, stop.signal);
  await t.derive(() => [{ value: 'a' }], true);
  stop.abort();
  const old = t.another();
  const { cluster } = old.core.executor;
  const has = cluster.has.bind(cluster);
  cluster.has = (behaviour) => behaviour !== 'backup-marks' && has(behaviour);
  void t.work(old);
  await t.store.advance(1_000);
  expect([t.started, (await t.queue.counts()).running]).toEqual([[], 1]);
  t.bucket.isDown = false;
  await t.store.advance(10_000);
  expect(t.started).toEqual(['a']);
});

it.each(['auto', 'manual'] as const)(
  '%s: each link of a chain takes one upload',
  async (recover) => {
    const t = setUp({}, recover);
    for (const store of [t.store, t.another(), t.another()]) {
      const queue = store.queue('q', json<string>());
      void queue.work((value, { writes }) => {
        if (t.started.push(value) < 8) writes.push(queue, value);
      });
    }
    await t.derive(() => [{ value: 'link' }]);
    await t.store.advance(8 * 50);
    expect([t.started.length, t.bucket.uploads]).toEqual([8, 8]);
  },
);

it('with manual recovery, a single push does not get the id of one that a restore has lost', async () => {
  const store = memoryStore({ recover: 'manual' });
  onTestFinished(() => store.close());
  const [billing, charges] = [store.queue('billing'), store.queue('charges')];
  const ids: string[] = [];
  void billing.work((_, { writes }) => void writes.push(charges, ids.length));
  void charges.work((_, { id }) => void ids.push(`${id} ${_}`));
  await store.flush(() => billing.push(null));
  await store.advance(100);
  await store.recover();
  await store.advance(60_000);
  expect([ids.length, new Set(ids).size]).toEqual([2, 1]);
});
