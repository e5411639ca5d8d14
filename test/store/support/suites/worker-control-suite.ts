/** Drains, abandoned handlers, due order, hit counts and wrong options, on every backend. */
import { expect, it, onTestFinished } from 'vitest';
import { HitCounts } from '../../../../src/adapters/hit-counts.ts';
import { NodeCrypto } from '../../../../src/platform/crypto/node-crypto.ts';
import { json } from '../../../../src/store.ts';
import { forever, items, rejects, whenAborted } from '../rig.ts';
import { type Define, setUp } from './feature-fixture.ts';
import type { OpenInstances } from './instances.ts';

export function workerControls(test: Define): void {
  test('drainMs lets a stopped worker finish its item, and aborts a handler that takes longer', {}, async (t) => {
    await t.queue.pushMany(items(2));
    for (const drainMs of [600_000, 20]) {
      const stop = new AbortController();
      onTestFinished(() => stop.abort());
      const signals: AbortSignal[] = [];
      let hasEnded = false;
      const worker = t.other.work(
        (_, { signal }) => signals.push(signal) && (drainMs > 20 ? t.gate : whenAborted(signal)),
        { signal: stop.signal, drainMs },
      );
      void worker.finally(() => (hasEnded = true));
      await t.until(() => signals.length > 0);
      stop.abort();
      await t.pass(10);
      t.openGate();
      await t.until(() => hasEnded);
      expect(signals.map(({ aborted }) => aborted)).toEqual([drainMs === 20]);
      expect(await t.queue.size()).toBe(1);
    }
  });

  test('abandons a handler that ignores its signal', {
    visibilityMs: 200,
    abandonAfterMs: 20,
    attempts: 100,
    retryMs: 1,
  }, async (t) => {
    await t.queue.push(1);
    // The only slot is taken forever, unless the handler is abandoned.
    t.work(() => t.seen.push('started') === 1 && forever());
    await t.drained();
    expect(await t.b.metrics()).toContain(
      `queue_abandoned_handlers_total{queue="${t.queue.name}"} `,
    );
  });

  test('starts overdue items in the order in which they became due', {}, async (t) => {
    // One push, so that a slow machine cannot change the order.
    await t.queue.pushMany([600, 0, 300].map((delayMs) => ({ value: delayMs, delayMs })));
    await t.until(async () => (await t.queue.counts()).delayed === 0);
    t.work((value) => t.seen.push(value));
    await t.drained();
    expect(t.seen).toEqual([0, 300, 600]);
  });

  test('shares the hit counts of the rate-limit adapters between instances', {}, async (t) => {
    const [a, b] = [t.a, t.b].map(
      (store) => new HitCounts(store, 'hits/', {}, new NodeCrypto()),
    ) as [HitCounts, HitCounts];
    const windowMs = 600_000;
    const counts = await Promise.all(
      [a, b, a, b].map((each) => each.run('add', 'k', { windowMs })),
    );
    expect(counts.map((count) => count![0]).sort()).toEqual([1, 2, 3, 4]);
    expect((await a.run('refund', 'k'))![0]).toBe(3);
    const penalty = { points: 3, blockMs: 2 * windowMs, on: 'first' } as const;
    expect(await b.run('add', 'k', { windowMs, penalty })).toEqual([4, penalty.blockMs]);
    await a.run('set', 'k', { hits: 9, windowMs: 20 });
    await t.until(async () => (await b.run('read', 'k')) === null);
  });
}

/** These need stores with other options and close them, so they open their own instances. */
export function ownInstancesSuite(open: OpenInstances): void {
  it('the store rejects invalid options, and close() with drainMs lets a running item finish', async () => {
    const instances = await open();
    onTestFinished(() => instances.close());
    const t = setUp(instances, 'closing', {});
    await rejects(t.queue.push(0, { delay: 5 } as never), 'invalid-config', 'delay');
    await rejects(t.queue.push(0, { priority: 0.5 }), 'invalid-config', 'priority');
    await rejects(() => t.a.queue('q', json(), { concurrency: 0 }), 'invalid-config');
    expect(await t.queue.size()).toBe(0);

    const store = t.b;
    await t.queue.pushMany(items(2));
    t.work(async (value, { signal }) => {
      t.seen.push('started');
      await t.gate;
      // The store still serves the handlers that it waits for.
      await store.put('drained', `${value}`);
      t.seen.push(signal.aborted, await store.get('drained'));
    });
    await t.until(() => t.seen.length > 0);
    let isClosed = false;
    void store.close({ drainMs: 600_000 }).finally(() => (isClosed = true));
    await t.pass(50);
    t.openGate();
    await t.until(() => isClosed);
    expect(t.seen).toEqual(['started', false, '0']);
  });
}
