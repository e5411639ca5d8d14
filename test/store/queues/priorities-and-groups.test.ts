/** Priorities, groups, limits, cancellation, durable steps and topics. */
import { expect, it } from 'vitest';
import { type ItemRun, json, memoryStore, type QueueOptions } from '../../../src/store.ts';
import { all, VirtualCluster } from '../support/virtual-cluster.ts';

function setUp(options: QueueOptions = {}) {
  const cluster = new VirtualCluster('native');
  const store = cluster.open();
  const [queue, other] = [store, cluster.open()].map((each) =>
    each.queue('q', json<string>(), options),
  );
  return {
    cluster,
    clock: cluster.clock,
    store,
    queue: queue!,
    other: other!,
    seen: [] as unknown[],
  };
}

it.each([
  [{ concurrency: 2 }, [0, 0, 100, 100, 200]],
  [{ groupConcurrency: 3 }, [0, 0, 0, 100, 100]],
  [{ rateLimit: { points: 2, perMs: 300 } }, [0, 0, 300, 300, 600]],
])('enforces %j across instances', async (options, starts) => {
  const { cluster, clock, queue, other, seen } = setUp(options);
  await queue.pushMany(starts.map(() => ({ value: '', group: 'g' })));
  const work = (): Promise<void> => {
    seen.push(clock.monotonicMs());
    return cluster.sleep(100);
  };
  for (const each of [queue, other]) void each.work(work, { concurrency: 5 });
  await clock.advance(1_000);
  expect(seen).toEqual(starts);
});

it('keeps the order of a group across a retry, which jitter shortens', async () => {
  const { clock, queue, seen } = setUp({ groupConcurrency: 1, jitter: 1 });
  await queue.pushMany(['a', 'b'].map((value) => ({ value, group: 'g' })));
  void queue.work(
    (value) => {
      if (seen.push(value) === 1) throw new Error('once');
    },
    { concurrency: 2 },
  );
  await clock.advance(999);
  expect(seen).toEqual(['a', 'a', 'b']);
});

it('renews a claim by progress, and cancels a running item', async () => {
  const { cluster, clock, store, queue, other, seen } = setUp({ visibilityMs: 150 });
  const id = await queue.push('');
  void queue.work(async (_, run) => {
    for (let done = 0; !run.signal.aborted; await cluster.sleep(100)) await run.progress(done++);
    seen.push(run.signal.reason.code);
    run.writes.put('cancelled', '');
  });
  await clock.advance(550);
  expect(await other.get(id)).toMatchObject({ state: 'running', attempts: 1, progress: 5 });
  expect(await other.cancel(id)).toBe(true);
  await clock.advance(100);
  expect(seen).toEqual(['item-cancelled']);
  expect(await store.get('cancelled')).toBeUndefined();
  await expect(other.result(id)).rejects.toMatchObject({ code: 'item-cancelled' });
});

it('retains finished items by count and age', async () => {
  const { clock, queue } = setUp({
    attempts: 1,
    keepCompleted: { count: 2, ageMs: 5_000 },
    keepFailed: { ageMs: 5_000 },
  });
  await queue.pushMany(['1', '2', '3', 'x'].map((value) => ({ value, id: value })));
  void queue.work((value) => JSON.parse(value));
  await expect(queue.result('x')).rejects.toMatchObject({ code: 'item-failed' });
  expect(await all(queue.list('completed', { reverse: true }))).toMatchObject([
    { result: 3 },
    { result: 2 },
  ]);
  await expect(queue.result('1')).rejects.toMatchObject({ code: 'item-not-found' });
  await clock.advance(5_000);
  expect(await queue.counts()).toMatchObject({ completed: 0, failed: 0 });
});

it('resumes steps after a crash, and suspends without an attempt or a finally', async () => {
  const store = memoryStore();
  const doomed = store.another();
  const seen: string[] = [];
  const order = async (_: unknown, run: ItemRun): Promise<unknown> => {
    const date = await run.step('charge', ({ writes }) => {
      writes.put('charges', String(seen.push('charge')));
      return new Date(0);
    });
    if (run.attempt === 1) return doomed.crash();
    try {
      const events = [
        await run.waitFor('early'),
        await run.waitFor('late'),
        await run.waitFor('none', { timeoutMs: 1_000 }),
      ];
      await run.sleep('cool-off', 5_000);
      return [date, ...events, run.attempt];
    } finally {
      seen.push('finally');
    }
  };
  const queue = store.queue('q');
  const id = await queue.push(1);
  await queue.send(id, 'early', 'a');
  await doomed.queue('q').work(order);
  void queue.work(order);
  await store.advance(20_000);
  await queue.send(id, 'late', 'b');
  await store.advance(5_999);
  expect(await queue.get(id)).toMatchObject({ state: 'sleeping' });
  await store.advance(1);
  expect(await queue.result(id)).toEqual([new Date(0).toISOString(), 'a', 'b', null, 2]);
  expect(seen).toEqual(['charge', 'finally']);
  expect(await store.get('charges')).toBe('1');
});

it('records running steps before it suspends, and rejects a result that is too large', async () => {
  const { cluster, queue, seen } = setUp();
  const id = await queue.push('');
  void queue.work(async (_, run) => {
    await Promise.all([
      run.sleep('nap', 500),
      run.step('slow', () => cluster.sleep(seen.push('slow') * 100)),
    ]);
    await run.step('large', () => 'x'.repeat(300_000));
  });
  await expect(cluster.within(500, queue.result(id))).rejects.toThrow('the limit is 262144');
  expect(seen).toEqual(['slow']);
});

it('delivers a topic in order from now or from an offset, within its retention', async () => {
  const store = memoryStore();
  const topic = store.topic('t', json<number>(), { keep: { count: 2, ageMs: 5_000 } });
  await topic.publish(1);
  const received = all(topic.subscribe());
  await Promise.all([topic.publish(2), topic.publish(3)]);
  expect((await topic.subscribe({ after: 2 }).next()).value).toEqual({ offset: 3, value: 3 });
  await expect(topic.subscribe({ after: 0 }).next()).rejects.toMatchObject({
    code: 'subscriber-behind',
  });
  await store.advance(5_000);
  await expect(topic.subscribe({ after: 2 }).next()).rejects.toMatchObject({
    code: 'subscriber-behind',
  });
  await store.close();
  expect(await received).toMatchObject([{ value: 2 }, { value: 3 }]);
});
