/**
 * The order, timing and attempts of a queue's items, with native commands and with etcd's API only.
 */
import { beforeEach, describe, expect, it } from 'vitest';
import { json, PermanentError, type Store } from '../../../src/store.ts';
import { forever } from '../support/rig.ts';
import { all, modes, VirtualCluster } from '../support/virtual-cluster.ts';

describe.each(modes)('in %s mode', (mode) => {
  let cluster: VirtualCluster;
  let store: Store;
  beforeEach(() => {
    cluster = new VirtualCluster(mode);
    store = cluster.open();
  });

  it('a worker starts undelayed items in push order, and a delayed item when its delay ends', async () => {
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

  it('a handler past its visibility timeout still counts towards concurrency, and its writes are discarded', async () => {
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

  it('a queue doubles the retry delay after each failed attempt, and reports the failures in the log and the metrics', async () => {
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

  it('postpone() uses no attempt, and a PermanentError fails the item without retries', async () => {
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

  it('a queue dead-letters an item that keeps crashing its worker, but not the items that ran concurrently with it', async () => {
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

  it('an item uses no attempt when close() interrupts its handler, even if the handler outlasts the grace period', async () => {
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
});
