/** `workBatch()`. */
import { describe, expect, it } from 'vitest';
import {
  type BatchItem,
  type BatchRun,
  type BatchWorkOptions,
  PermanentError,
  type QueueOptions,
} from '../../../src/store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { forever, items, numbers, rejects, rig, whenAborted } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

type Handler = (items: BatchItem<unknown>[], run: BatchRun) => unknown;

function batching(options: BatchWorkOptions, queueOptions: QueueOptions = {}, handler?: Handler) {
  const t = rig('native', { jitter: 0, ...queueOptions });
  /** When each batch began, and its values. */
  const batches: [number, unknown[]][] = [];
  const working = t.queue.workBatch((given, run) => {
    batches.push([t.now(), given.map(({ value }) => value)]);
    return handler?.(given, run);
  }, options);
  return { ...t, working, batches, sizes: () => batches.map(([, values]) => values.length) };
}

describe('a batch starts', () => {
  it('at once if it is full, and otherwise after waitMs, without claiming meanwhile', async () => {
    const t = batching({ size: 3, waitMs: 1_000 });
    await t.remote.push(0);
    await t.pass(400);
    await t.remote.push(1);
    await t.pass(100);
    expect(await t.remote.counts()).toMatchObject({ waiting: 2, running: 0 });
    await t.remote.pushMany([{ value: 2 }, { value: 3 }]);
    await t.pass(999);
    const claims = t.sent('claim');
    await t.pass(60_000);
    expect(t.batches).toEqual([
      [500, [0, 1, 2]],
      [1_500, [3]],
    ]);
    expect(t.sent('claim') - claims).toBeLessThanOrEqual(2);
  });

  it('when its oldest item has waited, although an urgent one came later', async () => {
    const t = batching({ waitMs: 1_000 });
    await t.remote.push('old');
    await t.pass(900);
    await t.remote.push('urgent', { priority: -1 });
    await t.pass(5_000);
    expect(t.batches).toEqual([[1_000, ['urgent', 'old']]]);
  });

  it('when its oldest item has waited, although a later one has an earlier turn', async () => {
    const t = batching({ waitMs: 1_000 }, { tenants: {} });
    await t.queue.tenant('b').set({ concurrency: 5 });
    await t.queue.push('old', { tenant: 'a' });
    await t.pass(900);
    await t.queue.push('new', { tenant: 'b' });
    await t.pass(5_000);
    expect(t.batches).toEqual([[1_000, ['new', 'old']]]);
  });

  it("no sooner for a paused tenant's backlog, which starts once it is resumed", async () => {
    const t = batching({ size: 3, waitMs: 1_000 }, { tenants: {} });
    await t.queue.tenant('paused').pause();
    await t.queue.pushMany(items(90).map((item) => ({ ...item, tenant: 'paused' })));
    await t.pass(5_000);
    for (const value of 'abcd') {
      await t.queue.push(value, { tenant: value });
      await t.pass(100);
    }
    await t.pass(2_600);
    expect(t.batches).toEqual([
      [5_200, [...'abc']],
      [6_300, ['d']],
    ]);
    await t.queue.tenant('paused').resume();
    await t.pass(10);
    expect(t.sizes().slice(2)).toEqual(Array(30).fill(3));
  });

  it("within each tenant's rate, with one start per item, and stops beside held items", async () => {
    const stop = new AbortController();
    const tenants = { rateLimit: { points: 4, perMs: 1_000 } };
    const t = batching({ size: 10, waitMs: 60_000, signal: stop.signal }, { tenants });
    await t.queue.pushMany(numbers(40).map((at) => ({ value: at, tenant: `t${at % 2}` })));
    await t.pass(2_500);
    stop.abort();
    await t.within(10, t.working);
    expect(t.batches).toEqual([0, 1, 2].map((at) => [at * 1_000, numbers(24).splice(at * 8, 8)]));
    expect(await t.queue.counts()).toMatchObject({ waiting: 16, completed: 24 });
  });

  it.each<[string, QueueOptions, object, number[]]>([
    ['concurrency', { concurrency: 2 }, {}, [2, 2]],
    ['rateLimit', { rateLimit: { points: 2, perMs: 100 } }, {}, [2, 2]],
    ['groupConcurrency', { groupConcurrency: 1 }, { group: 'g' }, [1, 1, 1]],
    ["a tenant's concurrency", { tenants: { concurrency: 3 } }, { tenant: 'a' }, [3]],
  ])('at once if %s admits no more', async (_, options, push, sizes) => {
    const t = batching({ size: 10, waitMs: 60_000 }, options);
    await t.queue.pushMany(items(4).map((item) => ({ ...item, ...push })));
    await t.pass(1_000);
    expect(t.sizes()).toEqual(sizes);
    await t.pass(60_000);
    expect(await t.queue.size()).toBe(0);
  });

  it('beside others up to `concurrency`, and may hold 1,000 items', async () => {
    const t = batching({ size: 1_000, concurrency: 2 }, {}, () => t.sleep(100));
    await t.remote.pushMany(items(2_100));
    await t.pass(1_000);
    expect(t.batches.map(([atMs, { length }]) => [atMs, length])).toEqual([
      [0, 1_000],
      [0, 1_000],
      [100, 100],
    ]);
  });
});

it('each item has its own details, writes and outcome', async () => {
  const t = batching({ size: 3, waitMs: 100 }, { attempts: 2, tenants: {} }, (given) => {
    for (const { id, value, attempt, tenant, group, writes, fail } of given) {
      t.seen.push([id, attempt, tenant, group]);
      writes.put(id, `${attempt}`);
      if (value === 'bad') fail(new PermanentError('invalid row'));
      if (value === 'flaky' && attempt === 1) fail(new Error('busy'));
    }
  });
  await t.queue.pushMany(
    ['good', 'bad', 'flaky'].map((id) => ({ id, value: id, tenant: 'a', group: 'g' })),
  );
  await t.pass(5_000);
  expect(t.seen).toEqual([
    ['good', 1, 'a', 'g'],
    ['bad', 1, 'a', 'g'],
    ['flaky', 1, 'a', 'g'],
    ['flaky', 2, 'a', 'g'],
  ]);
  const written = await Promise.all(['good', 'bad', 'flaky'].map((key) => t.store.get(key)));
  expect(written).toEqual(['1', undefined, '2']);
  expect(await all(t.queue.failed())).toMatchObject([{ id: 'bad', error: 'invalid row' }]);
});

it('fail() and writes throw after the handler has returned', async () => {
  const t = batching({}, {}, ([item]) => t.seen.push(item));
  await t.queue.push(1);
  await t.pass(10);
  const item = t.seen[0] as BatchItem<unknown>;
  await rejects(() => item.fail('late'), 'invalid-config', 'after its batch');
  await rejects(() => item.writes.put('k', 'v'), 'read-only');
});

const poisoned: Handler = (given) => {
  if (given.some(({ value }) => value === 13)) throw new Error('bad row');
};

it.each([2, 3, 5, 9])('with %i attempts, a bad item dead-letters no other', async (attempts) => {
  const t = batching({ size: 40, waitMs: 10 }, { attempts }, poisoned);
  await t.queue.pushMany(items(40));
  await t.pass(600_000);
  expect(await t.queue.counts()).toMatchObject({ completed: 39, failed: 1 });
  const sizes = t.batches.flatMap(([, values]) => (values.includes(13) ? values.length : []));
  expect([sizes.length, sizes[0], sizes.at(-1)]).toEqual([attempts, 40, 1]);
  for (const [at, size] of sizes.entries())
    if (at > 0) expect(size).toBeLessThanOrEqual(Math.max(1, sizes[at - 1]! / 2));
});

it('a thrown PermanentError dead-letters only an item that was alone', async () => {
  const t = batching({ size: 4, waitMs: 10 }, { attempts: 9 }, (given) => {
    if (given.some(({ value }) => value === 0)) throw new PermanentError('bad row');
  });
  await t.queue.pushMany(items(4));
  await t.pass(600_000);
  expect(await all(t.queue.failed())).toMatchObject([{ value: 0, attempts: 3 }]);
  expect(await t.queue.counts()).toMatchObject({ completed: 3, failed: 1 });
});

it('with one attempt, batches are whole, and nothing repeats', async () => {
  const t = batching({ size: 10 }, { attempts: 1 }, poisoned);
  await t.queue.pushMany(items(30));
  await t.pass(60_000);
  expect(t.sizes()).toEqual([10, 10, 10]);
  expect(await t.queue.counts()).toMatchObject({ completed: 20, failed: 10 });
});

it('an invalid payload fails alone', async () => {
  const t = batching({ size: 3, waitMs: 100 }, { attempts: 1 });
  const raw = t.other.queue('q', { encode: (text: string) => Buffer.from(text), decode: String });
  await raw.pushMany(['1', '{', '3'].map((value) => ({ value })));
  await t.pass(1_000);
  expect(t.batches).toEqual([[0, [1, 3]]]);
  expect(await t.queue.counts()).toMatchObject({ completed: 2, failed: 1 });
});

it('cancelling an item drops only its outcome, and cancelling all fires the signal', async () => {
  const t = batching({ size: 2, waitMs: 100 }, {}, async (given, { signal }) => {
    for (const { id, writes } of given) writes.put(id, 'done');
    await t.sleep(10_000);
    t.seen.push(signal.reason?.code);
  });
  await t.queue.pushMany([...'abcd'].map((id) => ({ id, value: id })));
  await t.pass(100);
  await t.remote.cancel('a');
  await t.pass(17_000);
  expect(t.logged()).toEqual([]);
  await Promise.all([t.remote.cancel('c'), t.remote.cancel('d')]);
  await t.pass(4_000);
  expect(t.seen).toEqual([undefined, 'item-cancelled']);
  const written = await Promise.all([...'abcd'].map((key) => t.store.get(key)));
  expect(written).toEqual([undefined, 'done', undefined, undefined]);
});

it('a batch that hangs times out, and is abandoned with one report', async () => {
  const options = { attempts: 1, visibilityMs: 1_000, abandonAfterMs: 2_000 };
  const t = batching({ size: 3 }, options, (given) => given.length === 3 && forever());
  await t.queue.pushMany(items(4));
  await t.pass(5_000);
  expect(t.batches.map(([atMs]) => atMs)).toEqual([0, 3_000]);
  expect(await t.queue.counts()).toMatchObject({ completed: 1, failed: 3 });
  expect(t.cluster.lines.filter(({ text }) => text.includes('abandoned'))).toHaveLength(1);
});

it.each<[string, boolean, (run: BatchRun, pause: Promise<void>) => unknown]>([
  ['throws', false, ({ signal }) => whenAborted(signal)],
  ['swallows the error', false, ({ signal }) => whenAborted(signal).catch(() => {})],
  ['never takes its signal', true, (_, pause) => pause],
  ['finishes', true, (run) => whenAborted(run.signal).catch(() => run.finish())],
])('at a stop, a batch that %s counts: %s', async (_, counts, react) => {
  const stop = new AbortController();
  const t = batching({ signal: stop.signal }, {}, (_, run) => react(run, t.sleep(500)));
  await t.queue.pushMany(items(3));
  await t.pass(100);
  stop.abort();
  await t.within(1_000, t.working);
  const left = await all(t.remote.list(counts ? 'completed' : 'waiting'));
  expect(left.map(({ attempts }) => attempts)).toEqual(Array(3).fill(Number(counts)));
});

it('an item that crashes its process dead-letters no other', async () => {
  const t = rig('native', { attempts: 4 });
  const done: unknown[] = [];
  const start = () => {
    const store = t.cluster.open();
    void store.queue('q', undefined, { attempts: 4 }).workBatch(
      (given) => {
        const values = given.map(({ value }) => value);
        if (!values.includes(5)) return done.push(...values);
        t.cluster.crash(store);
        start();
        return forever();
      },
      { size: 16, waitMs: 100 },
    );
  };
  await t.queue.pushMany(items(16));
  start();
  await t.pass(300_000);
  expect(await all(t.queue.failed())).toMatchObject([{ value: 5 }]);
  expect(new Set(done)).toEqual(new Set(numbers(16).filter((at) => at !== 5)));
});

it('leaves items with steps to work(), without waiting behind them or polling', async () => {
  const t = rig('native', { groupConcurrency: 1 });
  const single = (signal?: AbortSignal) =>
    t.remote.work(async (value, run) => {
      if (String(value).startsWith('nap')) await run.sleep('nap', 1_000);
      t.seen.push(`single ${value}`);
    }, signal && { signal });
  const stop = new AbortController();
  void single(stop.signal);
  await t.queue.pushMany([{ value: 'nap' }, { value: 'nap in g', group: 'g' }]);
  await t.pass(100);
  stop.abort();
  await t.pass(2_000);
  await t.queue.pushMany([{ value: 'plain' }, { value: 'next in g', group: 'g' }]);
  const stopBatches = new AbortController();
  void t.queue.workBatch((given) => t.seen.push(...given.map(({ value }) => value)), {
    signal: stopBatches.signal,
  });
  await t.pass(60_000);
  expect([t.seen, t.sent('claim') <= 3]).toEqual([['plain'], true]);
  stopBatches.abort();
  void single();
  await t.pass(100);
  expect(t.seen.slice(1).sort()).toEqual(['single nap', 'single nap in g', 'single next in g']);
  expect(t.seen.indexOf('single nap in g')).toBeLessThan(t.seen.indexOf('single next in g'));
});

it('does not keep an idle work() from an item while it waits to fill', async () => {
  const t = batching({ waitMs: 60_000 });
  await t.pass(10);
  void t.remote.work((value) => t.seen.push(value));
  await t.pass(10);
  await t.queue.push(1);
  await t.pass(10);
  expect(t.seen).toEqual([1]);
});

it('rejects wrong options, a workflow, plain etcd and an older level', async () => {
  const t = rig();
  const nothing = () => {};
  for (const options of [{ size: 0 }, { size: 1_001 }, { size: 1.5 }, { waitMs: -1 }])
    await rejects(t.queue.workBatch(nothing, options), 'invalid-config', Object.keys(options)[0]!);
  await rejects(t.store.workflow('w').workBatch(nothing), 'invalid-config', 'workflow');
  await rejects(rig('optimistic').queue.workBatch(nothing), 'native-store-required', 'workBatch()');
  const old = rig();
  old.cluster.memory.features = featuresBefore('release-0.10');
  await rejects(old.queue.workBatch(nothing), 'native-store-required', 'rollback window');
});
