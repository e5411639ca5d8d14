/** The store's guarantees, with both executors. */
import * as v from 'valibot';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { json, memoryStore, PermanentError, type Store } from '../../src/store.ts';
import { all, modes, VirtualCluster } from './support/virtual-cluster.ts';

const forever = (): Promise<void> => new Promise(() => {});

describe.each(modes)('%s', (mode) => {
  let cluster: VirtualCluster;
  let store: Store;
  beforeEach(() => {
    cluster = new VirtualCluster(mode);
    store = cluster.open();
  });

  it('starts due items in push order, and delayed ones on time', async () => {
    const queue = store.queue<number>('q');
    const numbers = Array.from({ length: 80 }, (_, at) => at);
    await queue.push(-1, { delayMs: 5_000 });
    await Promise.all(numbers.map((number) => queue.push(number)));
    const seen: number[] = [];
    void queue.work((number) => seen.push(number), { concurrency: 7 });
    await cluster.clock.advance(4_999);
    expect(seen).toEqual(numbers);
    await cluster.clock.advance(1);
    expect(seen.at(-1)).toBe(-1);
  });

  it('keeps a slot occupied past the visibility timeout, and drops the late writes', async () => {
    const queue = store.queue('q', json(), { visibilityMs: 100, attempts: 1 });
    await queue.pushMany([{ value: 1 }, { value: 2 }, { value: 3 }]);
    const starts: number[] = [];
    void queue.work(
      async (_, { writes }) => {
        starts.push(cluster.clock.monotonicMs());
        writes.put('late', '');
        await cluster.sleep(1_000);
      },
      { concurrency: 2 },
    );
    await cluster.clock.advance(3_000);
    expect(starts).toEqual([0, 0, 1_000]);
    expect(await store.get('late')).toBeUndefined();
    expect(await all(queue.failed())).toHaveLength(3);
  });

  it('doubles the backoff, and reports failures in the log and the metrics', async () => {
    const queue = store.queue('q', json(), { attempts: 3, retryMs: 100 });
    await queue.push(1);
    const starts: number[] = [];
    const err = new Error('no template');
    void queue.work(() => {
      starts.push(cluster.clock.monotonicMs());
      throw err;
    });
    await cluster.clock.advance(1_000);
    expect(starts).toEqual([0, 100, 300]);
    expect(cluster.lines.at(-1)).toMatchObject({
      text: expect.stringContaining('dead-lettered'),
      fields: { err },
    });
    const metrics = await store.metrics();
    expect(metrics).toContain('quorate_queue_items{queue="q",state="failed"} 1');
    expect(metrics).toContain('quorate_queue_finished_total{queue="q",state="completed"} 0');
    expect(metrics).toContain('quorate_queue_failed_attempts_total{queue="q"} 3');
  });

  it('postpones without an attempt, and fails permanently', async () => {
    const queue = store.queue('q');
    await queue.push(1);
    const runs: number[][] = [];
    void queue.work((_, run) => {
      if (runs.push([cluster.clock.monotonicMs(), run.attempt]) === 1) return run.postpone(500);
      throw new PermanentError('unknown card');
    });
    await cluster.clock.advance(9_000);
    expect(runs).toEqual([
      [0, 1],
      [500, 1],
    ]);
    expect(await all(queue.failed())).toMatchObject([{ error: 'unknown card' }]);
  });

  it('dead-letters a poison item without its neighbours', async () => {
    await store.queue('q').pushMany(['a', 'poison', 'b'].map((value) => ({ value })));
    let crashes = 0;
    const start = (): void => {
      const worker = cluster.open();
      void worker.queue('q', json(), { attempts: 3 }).work(
        async (value) => {
          await cluster.sleep(value === 'poison' ? 100 : 500);
          if (value !== 'poison') return;
          crashes++;
          cluster.crash(worker);
          start();
        },
        { concurrency: 3 },
      );
    };
    start();
    await cluster.clock.advance(30_000);
    expect(crashes).toBe(3);
    expect(await all(store.queue('q').failed())).toMatchObject([{ value: 'poison' }]);
    expect(await store.queue('q').size()).toBe(0);
  });

  it('uses no attempt for a shutdown, even after the grace period', async () => {
    const queue = store.queue('q', json(), { visibilityMs: Number.POSITIVE_INFINITY });
    await queue.push(1);
    const working = queue.work(forever);
    void store.lead('never awaited', forever);
    await cluster.clock.advance(60_000);
    await cluster.within(5_000, store.close());
    await working;
    const attempts: number[] = [];
    void cluster
      .open()
      .queue('q')
      .work((_, { attempt }) => attempts.push(attempt));
    await cluster.clock.advance(1);
    expect(attempts).toEqual([1]);
  });

  it('deletes, releases and completes in a full store', async () => {
    const queue = store.queue('q');
    await Promise.all([store.put('a', ''), store.put('b/1', ''), queue.push(1)]);
    void queue.work(() => cluster.sleep(100));
    const locked = store.lock('l', () => cluster.sleep(100));
    await cluster.clock.advance(1);
    cluster.setFull(true);
    await cluster.within(200, locked);
    await expect(store.put('c', '')).rejects.toMatchObject({
      code: 'no-space',
      maybeApplied: false,
    });
    expect(await cluster.open().delete('a')).toBe(true);
    await store.deleteAll({ prefix: 'b/' });
    expect(await all(store.entries())).toEqual([]);
    expect(await queue.size()).toBe(0);
    const led = store.lead('x', () => 'led');
    await cluster.clock.advance(4_000);
    cluster.setFull(false);
    expect(await cluster.within(2_000, led)).toBe('led');
  });

  it('fences the writes of once(), and bounds its runs', async () => {
    let runs = 0;
    const once = store.once('o', ({ writes }) => {
      runs++;
      writes.put('stale', '');
      cluster.revokeLeases();
    });
    await expect(cluster.within(10_000, once)).rejects.toMatchObject({ code: 'lock-lost' });
    expect(runs).toBe(3);
    expect(await store.get('stale')).toBeUndefined();
  });

  it('throws at the write that exceeds the limit, and commits the others', async () => {
    const limit = mode === 'native' ? 20_000 : 126;
    await store.once('o', ({ writes }) => {
      for (let at = 0; at < limit; at++) writes.put(`k${at}`, 'v');
      expect(() => writes.put('more', '')).toThrow(`at most ${limit}`);
    });
    expect(await store.get(`k${limit - 1}`)).toBe('v');
  });

  it('grants the permits of a semaphore in order', async () => {
    const starts: number[] = [];
    const tokens: number[] = [];
    const calls = [0, 1, 2, 3, 4].map(() =>
      store.lock(
        's',
        ({ fencingToken }) => {
          starts.push(cluster.clock.monotonicMs());
          tokens.push(fencingToken);
          return cluster.sleep(100);
        },
        { permits: 2 },
      ),
    );
    await cluster.within(300, Promise.all(calls));
    expect(starts).toEqual([0, 0, 100, 100, 200]);
    expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
  });

  it('counts two windows of one key separately', async () => {
    const allowed: boolean[] = [];
    for (let at = 0; at < 3; at++) {
      allowed.push((await store.limit('k', { points: 2, perMs: 60_000 })).allowed);
      allowed.push((await store.limit('k', { points: 1, perMs: 1_000 })).allowed);
      await cluster.clock.advance(2_000);
    }
    expect(allowed).toEqual([true, true, true, true, false, true]);
  });

  it('expires a key by its latest TTL only', async () => {
    for (const key of ['a', 'b', 'c']) await store.put(key, '', { ttlMs: 1_000 });
    await Promise.all([store.put('b', '', { ttlMs: 3_000 }), store.put('c', '')]);
    await cluster.clock.advance(1_000);
    expect(await all(store.entries())).toMatchObject([{ key: 'b' }, { key: 'c' }]);
    await cluster.clock.advance(2_000);
    expect(await all(store.entries())).toMatchObject([{ key: 'c' }]);
  });

  it('bounds a whole transaction, and pushes atomically with it', async () => {
    const queue = store.queue('q');
    const slow = store.transaction(
      (txn) => {
        txn.push(queue, 1);
        return forever();
      },
      { timeoutMs: 500 },
    );
    await expect(cluster.within(500, slow)).rejects.toMatchObject({
      code: 'timeout',
      maybeApplied: false,
    });
    await store.transaction((txn) => txn.push(queue, 2));
    expect(await queue.size()).toBe(1);
  });

  it('reads back what it accepts, and rejects the rest', async () => {
    await store.put('\uFEFFé', '\uFEFFa');
    await expect(store.keyspace('d/', v.date()).put('k', new Date())).rejects.toMatchObject({
      code: 'unsupported-value',
    });
    await expect(store.deleteAll({ match: 'x' } as never)).rejects.toMatchObject({
      code: 'invalid-config',
    });
    expect(await all(store.entries())).toMatchObject([{ key: '\uFEFFé', value: '\uFEFFa' }]);
    await store.counter('é').add(3);
    expect(await store.get('quorate/counter/é')).toBe('3');
  });
});

it('keeps durations through a jump of the wall clock, and no history of churn', async () => {
  const cluster = new VirtualCluster('native');
  const store = cluster.open();
  const revision = await store.put('k', 'v', { ttlMs: 5_000 });
  await store.limit('k', { points: 1, perMs: 5_000 });
  await store.queue('q').push(1, { delayMs: 5_000 });
  cluster.clock.wallMs = () => Date.UTC(2030, 0, 1);
  await cluster.clock.advance(1_000);
  expect(await store.limit('k', { points: 1, perMs: 5_000 })).toMatchObject({
    retryAfterMs: 4_000,
  });
  expect(await store.queue('q').counts()).toMatchObject({ delayed: 1 });
  expect(cluster.memory.machine.model.revision).toBe(revision);
  await cluster.clock.advance(4_000);
  expect(await store.get('quorate/limit/k')).toBeUndefined();
});

it('lets a new worker drain a full native store', async () => {
  const cluster = new VirtualCluster('native');
  const queue = cluster.open().queue('q');
  const id = await queue.push(1);
  cluster.setFull(true);
  void queue.work(() => 'done');
  expect(await queue.result(id)).toBe('done');
});

it('records once() as done when its result is too large', async () => {
  const store = memoryStore();
  const work = vi.fn(() => 'x'.repeat(7 * 2 ** 20));
  for (const _ of [1, 2])
    await expect(store.once('o', work)).rejects.toMatchObject({ code: 'answer-not-kept' });
  expect(work).toHaveBeenCalledOnce();
});

it('works under fake timers', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const store = memoryStore();
  await store.put('k', 'v', { ttlMs: 1_000 });
  await store.advance(1_000);
  expect(await store.get('k')).toBeUndefined();
});
