/** `pendingBytesMax` bounds the memory of pending calls, but never keeps work from finishing. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { heapLimitBytes } from '../../../src/platform/process/process-info.ts';
import { configureQueue } from '../../../src/primitives/queue/manage.ts';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { MemoryCluster } from '../../../src/store/backends/memory/memory-cluster.ts';
import { Executor } from '../../../src/store/runtime/executor.ts';
import { headroomBytes } from '../../../src/store/runtime/held-bytes.ts';
import {
  callBytes,
  costOf,
  type Operation,
  operationBytes,
  PendingBytes,
  valuesBytesMin,
  writeBytes,
} from '../../../src/store/runtime/pending-bytes.ts';
import { Store } from '../../../src/store/store.ts';
import { bytes, json, memoryStore } from '../../../src/store.ts';
import { numbers, rejects, rig } from '../support/rig.ts';

const pendingBytesMax = 100_000;
const overloaded = ['store-overloaded false'];

const codesOf = async (calls: readonly Promise<unknown>[]): Promise<string[]> =>
  (await Promise.allSettled(calls)).map((each) =>
    each.status === 'fulfilled' ? 'ok' : `${each.reason.code} ${each.reason.maybeApplied}`,
  );

describe.each<[string, (store: Store) => Promise<unknown>]>([
  ['push', (store) => store.queue('q').push(1)],
  ['pushMany', (store) => store.queue('q').pushMany([{ value: 1 }])],
  ['put', (store) => store.put('key', '')],
  ['get', (store) => store.get('key')],
  ['publish', (store) => store.topic('t').publish(1)],
  ['add', (store) => store.counter('c').add()],
  ['limit', (store) => store.limit('l', { points: 1, perMs: 1_000 })],
])('a burst of %s() calls', (_, call) => {
  it('is rejected beyond pendingBytesMax, and later calls succeed', async () => {
    const store = memoryStore({ pendingBytesMax });
    const codes = await codesOf(numbers(200).map(() => call(store)));
    const accepted = codes.lastIndexOf('ok') + 1;
    expect(accepted).toBeGreaterThan((0.8 * pendingBytesMax) / (callBytes + writeBytes));
    expect(accepted).toBeLessThan(pendingBytesMax / callBytes);
    expect(codes).toEqual(
      numbers(200).map((at) => (at < accepted ? 'ok' : 'store-overloaded false')),
    );
    expect(await codesOf(numbers(40).map(() => call(store)))).toEqual(Array(40).fill('ok'));
  });
});

it.each<[Operation, (store: Store, name: string) => Promise<unknown>]>([
  ['lock', (store, name) => store.lock(name, () => {})],
  ['once', (store, name) => store.once(name, () => {})],
  ['transaction', (store, name) => store.transaction((txn) => txn.put(name, ''))],
  ['compareAndSet', (store, name) => store.compareAndSet(name, { expected: undefined, value: '' })],
  ['result', (store) => store.queue('q').result('done')],
])(
  'admits only the %s() calls that fit in pendingBytesMax, and completes those',
  async (kind, call) => {
    const store = memoryStore({ pendingBytesMax });
    await store.queue('q').push(1, { id: 'done' });
    void store.queue('q').work(() => {});
    await store.advance(100);
    for (const round of ['a', 'b']) {
      const calls = numbers(50).map((at) => call(store, round + at));
      // The calls that are rejected before they start share one promise.
      const started = calls.indexOf(calls.at(-1)!);
      expect(started).toBeGreaterThan(pendingBytesMax / (costOf(kind) + 2 * callBytes));
      expect(started).toBeLessThan(pendingBytesMax / costOf(kind));
      const codes = codesOf(calls);
      await store.advance(1_000);
      expect(await codes).toEqual(numbers(50).map((at) => (at < started ? 'ok' : overloaded[0])));
    }
  },
);

it('pendingBytesMax counts the size of values, but admits a call of any size if none is pending; a rejected call writes nothing', async () => {
  const store = memoryStore({ pendingBytesMax });
  const large = 'x'.repeat(2 * pendingBytesMax);
  const first = store.put('first', large);
  await rejects(store.put('second', ''), 'store-overloaded', 'pendingBytesMax is 100000');
  await first;
  const small = store.put('small', '');
  await rejects(store.put('second', large), 'store-overloaded');
  await small;
  expect(await store.get('second')).toBeUndefined();
});

it('does not serialize the values of calls that are rejected as overload', async () => {
  const queue = memoryStore({ pendingBytesMax }).queue('q');
  let encoded = 0;
  await codesOf(numbers(1_000).map(() => queue.push({ toJSON: () => ++encoded } as never)));
  expect(encoded).toBeLessThan(pendingBytesMax / callBytes);
});

it("counts pushes against pendingBytesMax while they wait for their queue's options to be stored", async () => {
  const store = memoryStore({ pendingBytesMax, timeoutMs: 100 });
  const queue = store.queue('q', json(), { concurrency: 1 });
  store.disconnect();
  const calls: Promise<string[]>[] = [];
  for (const _ of numbers(4)) {
    calls.push(codesOf(numbers(50).map(() => queue.push(1))));
    await store.advance(1);
  }
  await store.advance(100);
  const admitted = (await Promise.all(calls)).flat().filter((code) => code === 'timeout false');
  expect(admitted.length).toBeGreaterThan(50);
  expect(admitted.length).toBeLessThan(pendingBytesMax / callBytes);
  store.reconnect();
  await store.advance(5_000);
  await queue.push('x'.repeat(2 * pendingBytesMax));
});

it("stores a queue's options once for a burst of pushes, and keeps the push order", async () => {
  const t = rig('native', { concurrency: 1 });
  const configured = vi.spyOn(Executor.prototype, 'run');
  onTestFinished(() => configured.mockRestore());
  await t.within(10, Promise.all(numbers(100).map((at) => t.queue.push(at))));
  expect(configured.mock.calls.filter(([rule]) => rule.name === configureQueue.name)).toHaveLength(
    1,
  );
  void t.remote.work((value) => void t.seen.push(value));
  await t.pass(100);
  expect(t.seen).toEqual(numbers(100));
});

it('no longer counts failed calls against pendingBytesMax', async () => {
  const store = memoryStore({ pendingBytesMax, timeoutMs: 100 });
  for (const _ of numbers(100)) expect(await codesOf([store.put('', '')])).not.toEqual(overloaded);
  store.disconnect();
  const calls = codesOf(numbers(45).map(() => store.put('key', '')));
  await store.advance(100);
  expect(new Set(await calls)).toEqual(new Set(['timeout false']));
  store.reconnect();
  const later = codesOf(numbers(45).map(() => store.put('key', '')));
  await store.advance(99).then(() => store.advance(1));
  expect(await later).not.toContain('store-overloaded false');
});

it('renews the session, releases locks and finishes work while it is overloaded', async () => {
  const clock = new ManualClock(0);
  const memory = new MemoryCluster(clock);
  const backend = new MemoryBackend(memory, 1);
  const options = { instance: 'a', sessionTtlMs: 1_000, pendingBytesMax };
  const store = new Store(backend, options);
  const other = new Store(new MemoryBackend(memory, 2), { instance: 'b' });
  const sleep = () => new Promise<void>((resolve) => void clock.after(3_000, resolve));
  await other.queue('q').pushMany([{ value: 1 }, { value: 2 }]);
  void store.queue('q').work(sleep);
  // The step outlasts its claim unless that is renewed.
  const step = vi.fn(sleep);
  const id = await other.workflow('w').push(0);
  void store
    .workflow('w', undefined, { visibilityMs: 2_000 })
    .work((_, run) => run.step('s', step, { timeoutMs: 5_000 }));
  const held = Promise.all([store.lock('l', sleep), store.once('o', sleep)]);
  await clock.settle();
  // Reads that never return keep the store at its limit.
  const native = backend.native.bind(backend);
  backend.native = (request, limits) =>
    Buffer.from(request).includes('stuck') ? new Promise(() => {}) : native(request, limits);
  for (const ms of [...Array(13).fill(500), 0]) {
    void codesOf(numbers(100).map(() => store.get('stuck')));
    await clock.advance(ms);
  }
  await rejects(store.put('key', ''), 'store-overloaded');
  await held;
  expect(await other.queue('q').size()).toBe(0);
  expect(await other.workflow('w').get(id)).toMatchObject({ state: 'completed' });
  expect(step).toHaveBeenCalledOnce();
  expect(await other.lock('l', () => 'free', { waitMs: 0 })).toBe('free');
});

it('rejects a pendingBytesMax of 0, and accepts Infinity', async () => {
  await rejects(() => memoryStore({ pendingBytesMax: 0 }), 'invalid-config', 'pendingBytesMax');
  await memoryStore({ pendingBytesMax: Number.POSITIVE_INFINITY }).put('key', '');
});

it('takes the heap limit for the default pendingBytesMax from --max-old-space-size', () => {
  expect(heapLimitBytes('--max-old-space-size=64 --max_old_space_size=128')).toBe(128 * 2 ** 20);
  expect(heapLimitBytes('--max-old-space-size=0')).toBe(heapLimitBytes(''));
});

it('stops serializing a burst of large values once one does not fit, but still reads', async () => {
  const store = memoryStore({ pendingBytesMax });
  const toJSON = vi.fn(() => 'x'.repeat(0.4 * pendingBytesMax));
  const codes = codesOf(numbers(100).map(() => store.queue('q').push({ toJSON } as never)));
  expect(await store.get('key')).toBeUndefined();
  expect((await codes).lastIndexOf('ok')).toBe(1);
  expect(toJSON).toHaveBeenCalledTimes(3);
});

describe('during a moment of overload', () => {
  const overload = (store: Store) => store.put('large', 'x'.repeat(pendingBytesMax));

  it('a new subscription receives what the store publishes next', async () => {
    const store = memoryStore({ pendingBytesMax });
    const pending = overload(store);
    const next = store.topic('t').subscribe().next();
    await pending;
    await store.topic('t').publish('first');
    await store.advance(5_000);
    await store.topic('t').publish('second');
    expect((await next).value).toMatchObject({ value: 'first' });
  });

  it('result() still protects the result from retention', async () => {
    const store = memoryStore({ pendingBytesMax });
    const queue = store.queue('q', json(), { keepCompleted: { count: 0 } });
    const id = await queue.push(21);
    store.disconnect();
    const [pending, result] = [overload(store), queue.result(id)];
    await store.advance(10);
    store.reconnect();
    await store.advance(2_000);
    await pending;
    void queue.work(() => 42);
    await store.advance(2_000);
    expect(await result).toBe(42);
  });

  it('a once() that was already waiting gets the result', async () => {
    const clock = new ManualClock(0);
    const backend = new MemoryBackend(new MemoryCluster(clock), 1);
    const store = new Store(backend, { instance: 'a', pendingBytesMax });
    const work = () => new Promise((resolve) => void clock.after(100, () => resolve(42)));
    const results = Promise.all([store.once('o', work), store.once('o', work)]);
    await clock.settle();
    const admit = vi.spyOn(PendingBytes.prototype, 'admit');
    onTestFinished(() => admit.mockRestore());
    await store.get('key');
    // Bytes that are never released keep the store at its limit.
    const blobs = [new Uint8Array(pendingBytesMax)];
    (admit.mock.contexts[0] as PendingBytes).admit({ rule: configureQueue, args: 0, blobs });
    await clock.advance(1_000);
    expect(await results).toEqual([42, 42]);
    await rejects(store.once('other', work), 'store-overloaded');
  });
});

it('callers that wait for a result leave room for the transactions of its handler', async () => {
  const store = memoryStore({ pendingBytesMax });
  const id = await store.queue('q').push(1, { attempts: 1 });
  const codes = codesOf(numbers(50).map(() => store.queue('q').result(id)));
  void store.queue('q').work(() => store.transaction((txn) => txn.put('key', '')));
  await store.advance(1_000);
  expect(new Set(await codes)).toEqual(new Set(['ok', ...overloaded]));
});

it('counts operations and calls against one allowance', async () => {
  const store = memoryStore({ pendingBytesMax });
  await store.queue('q').push(1, { id: 'waiting' });
  void codesOf(numbers(10).map(() => store.queue('q').result('waiting')));
  await store.advance(100);
  const codes = await codesOf(numbers(100).map(() => store.get('key')));
  const fitting = (pendingBytesMax - 10 * operationBytes) / callBytes;
  expect(codes.lastIndexOf('ok')).toBeGreaterThan(0.8 * fitting);
  expect(codes.lastIndexOf('ok')).toBeLessThan(fitting);
});

it('one value that is too large does not keep small ones out of a nearly empty store', async () => {
  const store = memoryStore({ pendingBytesMax });
  const puts = [1, pendingBytesMax, 1].map((length) => store.put('key', 'x'.repeat(length)));
  expect(await codesOf(puts)).toEqual(['ok', ...overloaded, 'ok']);
});

it.each(['compareAndSet', 'transaction', 'set'] as const)(
  'a burst of %s() calls keeps a bounded number of large values',
  async (kind) => {
    const store = memoryStore({ pendingBytesMax: 2 ** 22 });
    const value = new Uint8Array(2 ** 20);
    const keys = store.keyspace('k/', bytes);
    const setting = await store.setting('s', bytes, { initial: value });
    const call = (at: number): Promise<unknown> => {
      if (kind === 'set') return setting.set(value);
      if (kind === 'transaction') return keys.transaction((txn) => txn.put(`${at}`, value));
      return keys.compareAndSet(`${at}`, { expected: undefined, value });
    };
    // Every value that reaches `admit` was held in memory since the loop.
    const admit = vi.spyOn(PendingBytes.prototype, 'admit');
    onTestFinished(() => admit.mockRestore());
    const codes = await codesOf(numbers(100).map(call));
    expect(new Set(codes)).toEqual(new Set(['ok', ...overloaded]));
    const held = admit.mock.calls.filter(([{ blobs }]) => blobs.length > 0);
    expect(held.length).toBeLessThanOrEqual((valuesBytesMin + headroomBytes) / value.length + 1);
    // A caller that retries at once must not keep the accepted calls from finishing.
    const retried = async (at: number): Promise<void> => {
      for (let left = 200; left > 0; left--) if ((await codesOf([call(at)]))[0] === 'ok') return;
      throw new Error(`call ${at} was never accepted`);
    };
    admit.mockRestore();
    await Promise.all([codesOf(numbers(70).map(call)), retried(100)]);
  },
);
