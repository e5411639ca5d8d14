/** Native queues: limits, inspection, retention, cancellation and failed commands. */
import { expect, it } from 'vitest';
import { whenFinished } from '../../../src/primitives/queue/inspect.ts';
import { json, PermanentError, type QueueOptions } from '../../../src/store.ts';
import {
  fail,
  failing,
  forever,
  items,
  numbers,
  rejects,
  rig,
  whenAborted,
} from '../support/rig.ts';
import { all, VirtualCluster } from '../support/virtual-cluster.ts';

it("items keep their push order when they are pushed while the request that stores the queue's options is still pending", async () => {
  const t = rig('native', { concurrency: 1 });
  t.inject('queue-configure', (send) => t.sleep(10).then(send), 2);
  for (const value of numbers(4)) {
    void t.queue.push(value);
    await t.pass(6);
  }
  expect(await all(t.queue.list('waiting'))).toMatchObject(items(4));
  expect(t.sent('queue-configure')).toBe(2);
});

it("if a queue's options cannot be stored, push() fails as not applied but a worker keeps retrying", async () => {
  const t = rig('native', { concurrency: 1 });
  t.inject('queue-configure', failing('outcome-unknown', true), 3);
  expect(await rejects(t.queue.push(1), 'outcome-unknown')).toMatchObject({ maybeApplied: false });
  await rejects(t.queue.pushMany(items(1)), 'outcome-unknown');
  await t.remote.pushMany(items(2));
  void t.queue.work(forever, { concurrency: 2 });
  await t.pass(100);
  expect(await t.queue.counts()).toMatchObject({ running: 1 });
  expect(t.logged()).toMatchObject([{ queue: 'q' }]);
});

it.each(['running', 'retrying'])(
  'an item group that has a %s item starts its next item at once when groupConcurrency is raised',
  async (state) => {
    const t = rig('native', { groupConcurrency: 1 });
    await t.queue.pushMany([
      { value: 'later', group: 'g', delayMs: 500 },
      ...items(2),
      ...['a', 'b'].map((value) => ({ value, group: 'g' })),
    ]);
    void t.queue.work((value) => t.seen.push(value) && (state === 'running' ? forever() : fail()), {
      concurrency: 9,
    });
    await t.pass(1);
    expect(t.seen.toSorted()).toEqual([0, 1, 'a']);
    const raised = t.other.queue('q', json(), { groupConcurrency: Number.POSITIVE_INFINITY });
    void raised.work((value) => void t.seen.push(value));
    await t.pass(1);
    expect(t.seen.slice(3)).toEqual(['b']);
  },
);

it('a worker starts items in priority order when they belong to different groups', async () => {
  const t = rig();
  const priorities = [2 ** 31 - 1, 3, -(2 ** 31 - 1), 0, -2];
  await t.queue.pushMany(
    priorities.map((priority, at) => ({ value: priority, priority, group: `${at % 2}` })),
  );
  void t.queue.work((value) => t.seen.push(value));
  await t.pass(0);
  expect(t.seen).toEqual(priorities.toSorted((a, b) => a - b));
});

it("a queue's rateLimit limits how many items start within a sliding window", async () => {
  const t = rig('native', { rateLimit: { points: 3, perMs: 1_000 } });
  await t.queue.pushMany(
    [0, 10, 600, 700, 700, 700, 700].map((delayMs) => ({ value: 0, delayMs })),
  );
  void t.queue.work(() => t.seen.push(t.now()));
  await t.pass(3_000);
  expect(t.seen).toEqual([0, 10, 600, 1_010, 1_010, 1_600, 2_010]);
});

it('`jitter` gives failed items different retry delays, none longer than its backoff', async () => {
  const t = rig('native', { retryMs: 3_600_000, jitter: 0.25 });
  await t.queue.pushMany(items(20));
  void t.queue.work(fail, { concurrency: 20 });
  await t.pass(0);
  const minutes = (await all(t.queue.list('delayed'))).map(
    ({ dueAt }) => (+dueAt! - +t.store.now()) / 60_000,
  );
  expect(new Set(minutes).size).toBe(20);
  expect(minutes.filter((each) => each < 45 || each > 60)).toEqual([]);
});

it('get() describes an item in each state, and pushes with the same id are ignored while it exists', async () => {
  const t = rig('native', { attempts: 2, retryMs: 100, keepCompleted: { ageMs: 1_000 } });
  const startMs = t.store.now().getTime();
  const at = (ms: number) => new Date(startMs + ms);
  const given = { id: 'é/%41', priority: 2, group: 'ü/' };
  const after = async (durationMs: number, expected: object) => {
    await t.pass(durationMs);
    expect(await t.queue.push('twin', { id: given.id })).toBe(given.id);
    expect(await t.remote.get(given.id)).toEqual({
      ...given,
      value: 1,
      steps: [],
      pushedAt: at(0),
      ...expected,
    });
  };
  await t.queue.push(1, { ...given, delayMs: 10 });
  void t.queue.work(async (_, run) => {
    await run.progress(0);
    await run.progress();
    await t.sleep(10);
    return t.now() < 135 ? fail() : run.id;
  });
  const started = { by: 'i1', progress: 0, attempts: 1, startedAt: at(10) };
  const failed = { ...started, error: 'bad', stack: expect.stringContaining('Error: bad') };
  await after(0, { state: 'delayed', attempts: 0, dueAt: at(10) });
  await after(10, { ...started, state: 'running' });
  await after(10, { ...failed, state: 'delayed', dueAt: at(120) });
  await after(110, {
    ...failed,
    state: 'failed',
    attempts: 2,
    startedAt: at(120),
    finishedAt: at(130),
  });
  expect((await rejects(t.queue.result(given.id), 'item-failed', given.id)).details).toEqual({
    id: given.id,
    error: 'bad',
  });
  await t.queue.retry(given.id);
  await after(1_009, {
    ...started,
    state: 'completed',
    result: given.id,
    startedAt: at(130),
    finishedAt: at(140),
  });
  expect(await t.queue.cancel(given.id)).toBe(false);
  await t.pass(1);
  expect(await t.queue.get(given.id)).toBeUndefined();
  expect(await t.store.queues()).toMatchObject([
    { totals: { completed: 1, failed: 1, cancelled: 0 } },
  ]);
});

it('list(), result() and retention handle all items when there are more than fit in one request', async () => {
  const t = rig();
  const ids = await t.queue.pushMany(items(520));
  const listed = async (options: object) =>
    (await all(t.queue.list('waiting', options))).map(({ id }) => id);
  expect(await listed({ limit: 101 })).toEqual(ids.slice(0, 101));
  expect(await listed({ reverse: true })).toEqual(ids.toReversed());
  const results = Promise.all(ids.slice(260).map((id) => t.remote.result(id)));
  void t.queue.work((value) => value, { concurrency: 300 });
  expect(await results).toEqual(numbers(520).slice(260));
  expect(t.sent('claim')).toBeLessThan(7);
  await t.other.queue('q', json(), { keepCompleted: { count: 0 } }).pushMany([]);
  expect(await t.queue.counts()).toMatchObject({ completed: 20 });
  await t.pass(1);
  expect(t.records()).toEqual(['#queue/q', '#queues']);
});

it('claims, list() and result() deliver all items over several responses when the items are too large for one', async () => {
  const t = rig();
  const value = 'x'.repeat(256 * 1024 - 2);
  const ids = await t.queue.pushMany(numbers(7).map(() => ({ value })));
  expect((await all(t.queue.list('waiting'))).length).toBe(7);
  const results = Promise.all(ids.map((id) => t.remote.result<string>(id)));
  t.inject(
    'claim',
    async (send) => send().finally(async () => t.seen.push((await t.remote.counts()).running)),
    4,
  );
  void t.queue.work((given) => t.sleep(1).then(() => given), { concurrency: 7 });
  expect((await t.within(1, results)).map(({ length }) => length)).toEqual(
    Array(7).fill(value.length),
  );
  // Two pages, and the list's last item.
  expect([t.sent('items'), t.seen]).toEqual([3, [2, 4, 6, 7]]);
});

it('a queue limits its completed items to `keepCompleted.bytes`, and keeps them without their payloads when the store is full', async () => {
  const t = rig('native', { keepCompleted: { bytes: 8 } });
  await t.queue.pushMany([...items(3), { value: 3, delayMs: 5 }, { value: 4, delayMs: 5 }]);
  void t.queue.work((value, run) =>
    value === 4 ? Promise.reject(new PermanentError()) : run.step('s', () => value),
  );
  await t.pass(0);
  expect(await all(t.queue.list('completed'))).toMatchObject([{ value: 1 }, { value: 2 }]);
  t.cluster.setFull(true);
  await t.pass(5);
  expect(await all(t.queue.list('completed'))).toMatchObject([
    { value: 2 },
    { value: undefined, result: 3 },
  ]);
  expect(await all(t.queue.failed())).toMatchObject([{ value: 4 }]);
});

it('cancel() cancels a sleeping, delayed, running or waiting item, whose records are deleted a day later', async () => {
  const t = rig();
  const ids = ['sleeping', 'delayed', 'running', 'waiting'];
  await t.queue.pushMany(ids.map((id) => ({ value: 0, id, group: id })));
  void t.queue.work((_, run) =>
    run.id === 'sleeping' ? run.sleep('s', 9) : run.id === 'delayed' ? run.postpone(0) : forever(),
  );
  await t.pass(0);
  for (const id of ids) {
    expect(await t.remote.get(id)).toMatchObject({ state: id });
    const result = rejects(t.remote.result(id), 'item-cancelled', id);
    await t.pass(0);
    await t.remote.cancel(id);
    await t.within(0, result);
  }
  await t.within(0, t.store.close());
  await t.other.queue('kept').pushMany([{ value: 0, id: 'a' }, { value: 0 }]);
  await t.other.queue('kept').cancel('a');
  await t.pass(86_400_000);
  expect(await t.remote.counts()).toMatchObject({ cancelled: 4 });
  await t.pass(1);
  expect(await t.other.queues()).toMatchObject([
    { name: 'kept', counts: { waiting: 1, cancelled: 0 } },
  ]);
  expect([t.records().filter((key) => !key.includes('kept')), t.logged()]).toEqual([
    ['#queues'],
    [],
  ]);
});

it("cancel() aborts only the cancelled item's handler when a worker runs several items", async () => {
  const t = rig('native', { keepCompleted: { count: 0 } });
  void t.queue.work(
    (value, { signal }) => whenAborted(signal).catch(({ code }) => t.seen.push([value, code])),
    { concurrency: 2 },
  );
  for (const _ of [1, 2]) {
    for (const [value, id] of (await t.remote.pushMany(items(2))).entries()) {
      await t.pass(1);
      await t.remote.cancel(id);
      await t.pass(0);
      expect(t.seen.splice(0)).toEqual([[value, 'item-cancelled']]);
    }
  }
  expect(t.sent('queue-finished')).toBe(4);
});

it.each([
  ['progress', 'item-cancelled'],
  ['step', 'item-cancelled'],
  ['progress', 'lock-lost'],
  ['step', 'lock-lost'],
])(
  "a handler's signal is aborted when its %s() call finds that the worker no longer holds the item (code %s)",
  async (call, code) => {
    const t = rig();
    const id = await t.queue.push(1);
    t.inject('queue-finished', forever);
    void t.queue.work(async (_, run) => {
      t.seen.push(whenAborted(run.signal).catch((reason) => reason));
      await (code === 'lock-lost' ? t.cluster.revokeLeases() : t.remote.cancel(id));
      await (call === 'step' ? run.step('s', () => {}) : run.progress());
    });
    await t.pass(0);
    expect(await t.within(0, t.seen[0] as Promise<unknown>)).toMatchObject({
      code,
      message: expect.stringContaining(id),
    });
    expect(t.logged().filter((fields) => 'id' in fields)).toEqual(
      code === 'lock-lost' ? [{ queue: 'q', id, attempt: 1 }] : [],
    );
  },
);

it("an item completes when its result cannot be stored, but fails when its handler's writes are rejected", async () => {
  const t = rig('native', { attempts: 1 });
  const results = ['fits alone', undefined, 1n, 'x'.repeat(256 * 1024), undefined];
  const ids = await t.queue.pushMany(items(5));
  void t.queue.work(async (at, { writes }) => {
    await t.sleep(1);
    // Reject twice: the batch with this completion, and then the completion retried on its own.
    if (at === 0) t.inject('complete', failing('request-too-large'), 2);
    if (at === 1) t.inject('complete', failing('access-denied'));
    writes.put(`${at}`, '');
    return results[at as number];
  });
  await t.pass(500);
  for (const at of [0, 2, 3]) await rejects(t.queue.result(ids[at]!), 'answer-not-kept');
  await rejects(t.queue.result(ids[1]!), 'item-failed', 'access-denied');
  expect(await t.queue.result(ids[4]!)).toBeUndefined();
  expect((await all(t.store.entries())).map(({ key }) => key)).toEqual(['0', '2', '3', '4']);
});

it.each([
  'claim',
  'fail',
  'release',
  'suspend',
  'run-complete',
  'queue-ready',
  'queue-finished',
  'progress',
])(
  'a worker logs an access-denied error from the %s request, and still finishes the item',
  async (name) => {
    const t = rig('native', { retryMs: 0 });
    const id = await t.queue.push(1);
    t.inject(name, failing('access-denied'));
    void t.queue.work(async (_, run) => {
      void run.progress();
      await t.sleep(1);
      if (t.seen.push(0) === 1) await fail();
      await (t.seen.length === 2 ? run.postpone(1) : run.sleep('s', 1));
    });
    await t.within(500, t.remote.result(id));
    expect(t.logged()).toContainEqual(
      expect.objectContaining({
        queue: 'q',
        err: expect.objectContaining({ code: 'access-denied' }),
      }),
    );
    expect(await t.queue.get(id)).toMatchObject({ attempts: 2 });
  },
);

it("a worker does not run a claimed item when the claim's response arrives after the visibility timeout, or after close()", async () => {
  const t = rig('native', { visibilityMs: 100, retryMs: 0 });
  const id = await t.queue.push(1);
  t.inject('claim', (send) =>
    send()
      .then(() => t.sleep(150))
      .then(send),
  );
  t.inject('claim', (send) => send().finally(() => void t.store.close()));
  await t.within(
    200,
    t.queue.work(() => t.seen.push('ran')),
  );
  expect([t.seen, t.logged()]).toEqual([[], []]);
  expect(await t.remote.get(id)).toMatchObject({
    state: 'waiting',
    attempts: 1,
    error: expect.stringContaining('100 ms'),
  });
});

it('a push wakes one idle worker, and a second one when the first does not claim the item', async () => {
  const t = rig();
  for (const queue of [t.queue, t.remote]) {
    void queue.work(() => t.seen.push(t.now()));
    await t.pass(0);
  }
  t.inject('claim', forever);
  await t.remote.push(1);
  await t.pass(100);
  expect(t.seen).toEqual([50]);
});

it('concurrent result() calls share one long poll, but time out or fail independently', async () => {
  const t = rig();
  const id = await t.queue.push(1);
  t.inject('outcomes', failing('access-denied'));
  await rejects(t.queue.result(id), 'access-denied');
  t.inject('outcomes', failing('peer-failed'));
  const patient = t.queue.result(id);
  await rejects(t.within(100, t.queue.result(id, { timeoutMs: 100 })), 'timeout', id, '100');
  await rejects(t.queue.result('unknown'), 'item-not-found', 'unknown');
  await t.pass(20_000);
  expect([t.sent('queue-finished'), t.logged()]).toMatchObject([1, [{ queue: 'q' }]]);
  void t.remote.work(() => 7);
  expect(await t.within(0, patient)).toBe(7);
});

it('progress() rejects a value over 16 KiB, and postpone() rejects an invalid delay', async () => {
  const t = rig('native', { attempts: 1 });
  void t.queue.work(async (_, run) => {
    await run.progress('x'.repeat(16_382));
    await rejects(() => run.progress('x'.repeat(16_383)), 'request-too-large', '16384');
    for (const ms of [undefined as never, -1, 1e15])
      await rejects(() => run.postpone(ms), 'invalid-config', 'delayMs');
  });
  await t.queue.result(await t.queue.push(1));
});

it("a long poll on a queue's count of finished items returns 0 when the count is dropped after the queue was unused for a day", async () => {
  const t = rig();
  const { executor, client } = t.store.core;
  await t.within(1_000, t.queue.cancel(await t.queue.push(1)));
  const poll = executor.poll(whenFinished, { queue: 'q', known: 1 }, client.closed);
  expect(await t.within(86_399_001, poll)).toMatchObject({ value: 0 });
});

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
])(
  'the queue limit %j applies to the workers of two store instances together',
  async (options, starts) => {
    const { cluster, clock, queue, other, seen } = setUp(options);
    await queue.pushMany(starts.map(() => ({ value: '', group: 'g' })));
    const work = (): Promise<void> => {
      seen.push(clock.monotonicMs());
      return cluster.sleep(100);
    };
    for (const each of [queue, other]) void each.work(work, { concurrency: 5 });
    await clock.advance(1_000);
    expect(seen).toEqual(starts);
  },
);

it("a group's next item waits for the retry of a failed item, and `jitter` shortens the retry delay", async () => {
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

it('progress() renews the visibility timeout, and cancel() aborts the running handler', async () => {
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

it('a queue deletes finished items when they exceed the count or age in keepCompleted and keepFailed', async () => {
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
