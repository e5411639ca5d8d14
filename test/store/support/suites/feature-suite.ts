/**
 * Tests queue features, durable steps, topics and semaphores. A backend that lacks one of these
 * features must reject it with `native-store-required`.
 */
import { expect, it } from 'vitest';
import { type ItemRun, json, PermanentError } from '../../../../src/store.ts';
import { numbers, rejects, whenAborted } from '../rig.ts';
import { all } from '../virtual-cluster.ts';
import { type Define, setUp } from './feature-fixture.ts';
import type { Instances } from './instances.ts';
import { queueControlErrors, queueControls } from './queue-control-suite.ts';
import { workerControls } from './worker-control-suite.ts';

export function featureSuite(instances: () => Instances, isNative: boolean): void {
  const define: Define = (name, options, test) =>
    it(name, () => test(setUp(instances(), name, options)));
  const groups = isNative
    ? [scheduling, management, stepsAndTopics, queueControls]
    : [namedErrors, queueControlErrors];
  for (const group of [everywhere, workerControls, ...groups]) group(define);
}

function everywhere(test: Define): void {
  test("pushes items atomically from pushMany(), transactions and a handler's writes", {}, async (t) => {
    await rejects(t.queue.pushMany([{ value: -1 }, { value: 1n as never }]), 'unsupported-value');
    await t.queue.pushMany([{ value: 0 }, { value: 1 }]);
    const failing = t.a.transaction((txn) => Promise.reject(new Error(txn.push(t.queue, -2))));
    await expect(failing).rejects.toThrow();
    await t.a.transaction((txn) => txn.push(t.queue, 2));
    t.work((value, { writes }) => {
      t.seen.push(value);
      if (value < 2) writes.push(t.queue, value + 10);
      if (value === 0) throw new PermanentError('drops the push');
    });
    await t.drained();
    expect(t.seen).toEqual([0, 1, 2, 11]);
  });

  test('a queue handler can postpone an item, have it retried, or fail it permanently', {
    retryMs: 20,
    jitter: 1,
  }, async (t) => {
    const id = await t.queue.push(1);
    t.work((_, run) => {
      if (t.seen.push(run.attempt) === 1) return run.postpone(20);
      throw run.attempt === 1 ? new Error('transient') : new PermanentError('final');
    });
    await t.drained();
    expect(t.seen).toEqual([1, 1, 2]);
    expect(await all(t.queue.list('failed'))).toMatchObject([{ id, attempts: 2, error: 'final' }]);
    expect(await t.queue.counts()).toMatchObject({ waiting: 0, failed: 1 });
    expect(await t.queue.discard(id)).toBe(true);
  });

  test('grants the permits of a semaphore fairly', {}, async (t) => {
    const releases: (() => void)[] = [];
    const tokens: number[] = [];
    const calls: Promise<void>[] = [];
    for (const [at, store] of [t.a, t.b, t.b, t.a].entries()) {
      const hold = ({ fencingToken }: { fencingToken: number }): Promise<void> => {
        tokens[at] = fencingToken;
        return new Promise((resolve) => (releases[at] = resolve));
      };
      calls.push(store.lock('permits', hold, { permits: 2 }));
      await t.until(
        async () => (await all(t.a.entries({ prefix: 'quorate/lock/permits/' }))).length > at,
      );
    }
    for (const [done, at] of [1, 2, 3, 0].entries()) {
      await t.until(() => at in releases);
      expect(tokens.length).toBe(Math.min(done + 2, 4));
      releases[at]!();
    }
    await Promise.all(calls);
    expect(tokens).toEqual([...new Set(tokens)].sort((x, y) => x - y));
  });
}

function namedErrors(test: Define): void {
  test("rejects each feature that needs native mode with native-store-required and the feature's name", {
    attempts: 1,
  }, async (t) => {
    const { a, queue } = t;
    const settings = [
      { concurrency: 1 },
      { groupConcurrency: 1 },
      { rateLimit: { points: 1, perMs: 1 } },
      { keepCompleted: {} },
      { keepFailed: {} },
    ];
    const calls: [feature: string, call: () => Promise<unknown>][] = [
      ['get', () => queue.get('a')],
      ['result', () => queue.result('a')],
      ['list', () => queue.list('waiting').next()],
      ['list', () => queue.list('failed', { reverse: true }).next()],
      ['cancel', () => queue.cancel('a')],
      ['reschedule', () => queue.reschedule('a', { delayMs: 1 })],
      ['send', () => queue.send('a', 'e')],
      ['paused', () => queue.pause()],
      ['paused', () => queue.resume()],
      ['topics', () => a.topic('t').publish(1)],
      ['topics', () => a.topic('t').subscribe().next()],
    ];
    for (const options of [{ id: 'a' }, { priority: 1 }, { group: 'g' }]) {
      const [name] = Object.keys(options) as [string];
      calls.push(
        [name, () => queue.push(1, options)],
        [name, () => queue.pushMany([{ value: 1 }, { value: 2, ...options }])],
      );
    }
    for (const options of settings) {
      const [name] = Object.keys(options) as [string];
      const limited = a.queue(queue.name, json(), options);
      calls.push([name, () => limited.push(1)], [name, () => limited.work(() => {})]);
    }
    for (const [feature, call] of calls)
      expect((await rejects(call, 'native-store-required')).details.feature).toContain(feature);
    const workflow = t.a.workflow('flow');
    for (const call of [workflow.push(1), workflow.work(() => {})].map((each) =>
      rejects(each, 'native-store-required'),
    ))
      await call;
    expect(await queue.size()).toBe(0);
    await queue.push(1);
    t.work(async (_, run) => {
      await rejects(
        run.step('s', () => t.seen.push('ran')),
        'native-store-required',
        'steps',
      );
      await rejects(run.sleep('s', 1), 'native-store-required');
      await rejects(run.waitFor('e'), 'native-store-required');
      await rejects(run.progress(1), 'native-store-required', 'progress');
    });
    await t.drained();
    expect([t.seen, await all(queue.failed())]).toEqual([[], []]);
  });
}

function scheduling(test: Define): void {
  test('pauses a queue, ignores a duplicate id, and starts items by priority and alternating groups', {}, async (t) => {
    await t.queue.pause();
    t.work((value) => t.seen.push(value));
    await t.queue.push(6, { priority: 1, id: 'é/1' });
    await t.queue.pushMany([1, 3, 5, 2, 4].map((value) => ({ value, group: `${value % 2}` })));
    await t.other.push(0, { priority: -1 });
    await t.other.push(-1, { id: 'é/1' });
    expect(await t.b.queues()).toContainEqual(
      expect.objectContaining({ name: t.queue.name, paused: true }),
    );
    expect(t.seen).toEqual([]);
    await t.other.resume();
    await t.drained();
    expect(t.seen).toEqual(numbers(7));
  });

  for (const [options, running] of [
    [{ concurrency: 3 }, 3],
    [{ groupConcurrency: 2 }, 4],
  ] as const) {
    test(`enforces ${Object.keys(options)} across instances`, options, async (t) => {
      await t.queue.pushMany(numbers(8).map((value) => ({ value, group: `${value % 2}` })));
      t.work(() => t.seen.push(0) && t.gate, running - 1, [t.queue, t.other]);
      await t.until(() => t.seen.length >= running);
      expect(await t.queue.counts()).toMatchObject({ running, waiting: 8 - running });
      t.openGate();
      await t.drained();
    });
  }

  test('keeps the order of a group across retries', {
    groupConcurrency: 1,
    retryMs: 10,
  }, async (t) => {
    await t.queue.pushMany(numbers(3).map((value) => ({ value, group: 'g' })));
    t.work((value) => t.seen.push(value) === 2 && Promise.reject(new Error('once')), 2, [
      t.queue,
      t.other,
    ]);
    await t.drained();
    expect(t.seen).toEqual([0, 1, 1, 2]);
  });

  test('enforces rateLimit across instances', {
    rateLimit: { points: 2, perMs: 100 },
  }, async (t) => {
    await t.queue.pushMany(numbers(5).map((value) => ({ value })));
    t.work(() => {}, 2, [t.queue, t.other]);
    await t.drained();
    // All were pushed at one cluster time, so the differences do not depend on this process's clock.
    const starts = (await all(t.queue.list('completed')))
      .map(({ startedAt, pushedAt }) => +startedAt! - +pushedAt!)
      .sort((x, y) => x - y);
    for (const at of [2, 3, 4]) expect(starts[at]! - starts[at - 2]!).toBeGreaterThanOrEqual(100);
  });
}

function management(test: Define): void {
  test('reports and retains finished items', {
    attempts: 1,
    keepCompleted: { count: 2 },
  }, async (t) => {
    await t.queue.pushMany(numbers(4).map((value) => ({ value, id: `${value}` })));
    t.work((value) => (value === 3 ? Promise.reject(new Error('bad')) : [value]));
    await rejects(t.queue.result('3'), 'item-failed', 'bad');
    await rejects(t.queue.result('0'), 'item-not-found');
    expect(await t.queue.result('2')).toEqual([2]);
    expect(await t.queue.get('3')).toMatchObject({
      value: 3,
      stack: expect.stringContaining('bad'),
    });
    expect(await all(t.queue.list('completed'))).toMatchObject([{ id: '1' }, { id: '2' }]);
    expect(await t.queue.counts()).toMatchObject({ completed: 2, failed: 1 });
    await t.a.queue(t.queue.name, json(), { keepFailed: { ageMs: 1 } }).push(0, { id: '0' });
    expect(await t.queue.result('0')).toEqual([0]);
    await t.until(async () => (await t.queue.get('3')) === undefined);
  });

  test('shows progress, and cancels a running item', {}, async (t) => {
    const id = await t.queue.push(1);
    t.work(async (_, run) => {
      run.writes.put('cancelled', '');
      void run.progress(50);
      await whenAborted(run.signal).catch(({ code }) => t.seen.push(code));
    });
    await t.until(async () => (await t.queue.get(id))!.progress === 50);
    expect(await t.queue.cancel(id)).toBe(true);
    await t.until(() => t.seen.length > 0);
    await rejects(t.queue.result(id), 'item-cancelled');
    expect([t.seen, await t.a.get('cancelled')]).toEqual([['item-cancelled'], undefined]);
  });
}

function stepsAndTopics(test: Define): void {
  test('runs durable steps, sleeps and waits', { attempts: 1, concurrency: 1 }, async (t) => {
    const id = await t.queue.push(1);
    await t.queue.send(id, 'early', 'a');
    const order = async (run: ItemRun) => [
      await run.step('charge', ({ writes }) => {
        writes.put('charges', `${t.seen.push('charge')}`);
        return new Date(0);
      }),
      await run.waitFor('early'),
      await run.waitFor('late'),
      await run.waitFor('none', { timeoutMs: 20 }),
      await run.sleep('nap', 20),
    ];
    t.work((value, run) => value && order(run).finally(() => t.seen.push('finally')), 1, [
      t.queue,
      t.other,
    ]);
    expect(await t.queue.result(await t.queue.push(0))).toBe(0);
    expect(await t.queue.get(id)).toMatchObject({ state: 'sleeping' });
    expect(await t.a.get('charges')).toBe('1');
    await t.other.send(id, 'late', 'b');
    await t.drained();
    expect(await t.queue.result(id)).toEqual([new Date(0).toISOString(), 'a', 'b', null, null]);
    expect(t.seen).toEqual(['charge', 'finally']);
  });

  test('retries the steps of a workflow, and compensates for a failed child', {}, async (t) => {
    const orders = t.a.workflow('orders', json(), { retryMs: 10 });
    const shipments = t.b.workflow('shipments', json(), { attempts: 2, retryMs: 10 });
    const stop = new AbortController();
    const note = (name: string, fails = false) => {
      t.seen.push(name);
      if (fails) throw Object.assign(new Error(`${name} failed`), { code: 'E_DOWN' });
    };
    const workers = [
      shipments.work((_, run) => run.step('ship', () => note('ship', true)), {
        signal: stop.signal,
      }),
      orders.work(
        async (order, run) => {
          await run.step('charge', () => note('charge', t.seen.length === 0));
          await run.invoke('ship', shipments, order).catch(async (error) => {
            await run.step('refund', () => note(`refund ${error.code}`));
            throw error;
          });
        },
        { signal: stop.signal },
      ),
    ];
    try {
      const id = await orders.push(1);
      await t.until(async () => (await orders.counts()).failed === 1);
      expect(await orders.get(id)).toMatchObject({ error: 'ship failed', failedStep: 'ship' });
      expect([...new Set(t.seen)]).toEqual(['charge', 'ship', 'refund E_DOWN']);
    } finally {
      stop.abort();
      await Promise.all(workers);
    }
  });

  test('stops the step and the child that a compensating workflow leaves behind', {}, async (t) => {
    const orders = t.a.workflow('orders', json(), { retryMs: 3_600_000 });
    const shipments = t.b.workflow('shipments');
    const stop = new AbortController();
    const down = () => Promise.reject(new Error('down'));
    const worker = orders.work(
      (order, run) =>
        Promise.all([
          run.invoke('ship', shipments, order),
          run.step('mail', down),
          run.step('bill', down, { attempts: 1 }),
        ]).finally(() => run.step('refund', () => {})),
      { signal: stop.signal },
    );
    try {
      const id = await orders.push(1);
      await t.until(async () => (await orders.counts()).failed === 1);
      await t.until(async () => (await shipments.counts()).cancelled === 1);
      expect((await orders.get(id))?.steps).toContainEqual(
        expect.objectContaining({ name: 'mail', error: expect.stringContaining('was stopped') }),
      );
    } finally {
      stop.abort();
      await worker;
    }
  });

  test('delivers a topic in one order, from now or from an offset', {}, async (t) => {
    const topics = [t.a, t.b].map((store) => store.topic('news', json(), { keep: { count: 6 } }));
    await topics[0]!.publish('before');
    const subscriptions = topics.map((topic) => topic.subscribe());
    for (const { ready } of subscriptions) expect(await ready).toBe(1);
    const offsets = await Promise.all(numbers(6).map((value) => topics[value % 2]!.publish(value)));
    for (const messages of [...subscriptions, topics[1]!.subscribe({ after: 1 })]) {
      for (const offset of [2, 3, 4, 5, 6, 7])
        expect((await messages.next()).value).toEqual({ offset, value: offsets.indexOf(offset) });
      await messages.return!();
    }
    const { details } = await rejects(
      topics[1]!.subscribe({ after: 0 }).next(),
      'subscriber-behind',
    );
    expect(details).toEqual({ after: 0, oldestOffset: 2, lastOffset: 7 });
  });
}
