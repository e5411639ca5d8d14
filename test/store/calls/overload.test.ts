/** A backlog as long as the timeout must not keep the store busy with calls whose callers have given up. */
import { expect, it } from 'vitest';
import type { QuorateError } from '../../../src/base/errors.ts';
import { decodeMessage } from '../../../src/primitives/native/protocol.ts';
import type { Store } from '../../../src/store/store.ts';
import { bank } from '../support/machine-rig.ts';
import { numbers, override } from '../support/rig.ts';
import { type modes, VirtualCluster } from '../support/virtual-cluster.ts';

const timeoutMs = 1_000;

/** A store whose writes take `link.delayMs()` each. A batch holds ten of its large values. */
function slowStore(mode: (typeof modes)[number] = 'native') {
  const cluster = new VirtualCluster(mode);
  const link = { delayMs: (_calls: number) => 50 };
  const store = cluster.open(
    (backend) => {
      const [native, call] = [backend.native.bind(backend), backend.call.bind(backend)];
      return override(backend, {
        async native(request, limits) {
          const { header } = decodeMessage<{ sequence?: number; calls?: unknown[] }>(request);
          if (header.sequence && header.calls)
            await cluster.sleep(link.delayMs(header.calls.length));
          return native(request, limits);
        },
        async transact(request, limits) {
          if (mode === 'optimistic') await cluster.sleep(link.delayMs(1));
          return call('transact', request, limits);
        },
      });
    },
    { timeoutMs },
  );
  const outcomes: Record<string, number> = {};
  const note = (outcome: string): void => {
    outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
  };
  const count = (call: Promise<unknown>): Promise<void> =>
    call.then(
      () => note('ok'),
      ({ code, maybeApplied }: QuorateError) => note(`${code} ${maybeApplied}`),
    );
  /** Starts `calls` calls every 50 ms. */
  const load = async (durationMs: number, calls: number, call: () => Promise<unknown>) => {
    for (let passedMs = 0; passedMs < durationMs; passedMs += 50) {
      for (const _ of numbers(calls)) void count(call());
      await cluster.clock.advance(50);
    }
  };
  return { cluster, store, link, outcomes, count, load };
}

const large = 'x'.repeat(50_000);
const put = (store: Store, options = {}) => store.put('key', large, options);

it.each<[string, (store: Store) => Promise<unknown>]>([
  ['puts', put],
  ['transactions', (store) => store.transaction((txn) => txn.put('key', large))],
])('three times the capacity in %s keeps the store at its capacity', async (_, call) => {
  const { cluster, store, link, outcomes, load } = slowStore();
  const before = cluster.memory.machine.model.revision;
  let batches = 0;
  link.delayMs = () => [30, 40, 80][batches++ % 3]!;
  await load(2_000, 30, () => call(store));
  const [okBefore, unsureBefore = 0] = [outcomes.ok!, outcomes['timeout true']];
  await load(2_000, 30, () => call(store));
  expect(outcomes.ok! - okBefore).toBeGreaterThanOrEqual(390);
  await cluster.clock.advance(2 * timeoutMs);
  const { ok, 'timeout true': unsure = 0, ...others } = outcomes;
  expect(unsure).toBe(unsureBefore);
  expect(cluster.memory.machine.model.revision - before).toBe(ok! + unsure);
  expect(Object.keys(others)).toEqual(['timeout false']);
});

it('an overloaded machine keeps committing, and only commands whose callers wait', async () => {
  const { cluster, store, link, outcomes, load } = slowStore();
  const opened = await cluster.within(500, store.machine('bank', bank));
  link.delayMs = () => 200;
  await load(2_000, 200, () => opened.commands.add());
  const okBefore = outcomes.ok!;
  await load(1_000, 200, () => opened.commands.add());
  expect(outcomes.ok! - okBefore).toBeGreaterThan(0.7 * 5 * 256);
  await cluster.clock.advance(2 * timeoutMs);
  expect(await cluster.within(500, opened.queries.count())).toBe(outcomes.ok);
});

it('an overloaded queue on plain etcd keeps accepting pushes', async () => {
  const { cluster, store, link, outcomes, load } = slowStore('optimistic');
  const queue = store.queue('q');
  await cluster.within(900, queue.push(0));
  link.delayMs = () => 100;
  await load(3_000, 150, () => queue.push(1));
  const okBefore = outcomes.ok!;
  await load(1_000, 150, () => queue.push(1));
  expect(outcomes.ok! - okBefore).toBeGreaterThanOrEqual(400);
});

it.each([
  ['the same time', () => 99, 100],
  ['a time for each call', (calls: number) => 12 * calls, 83],
])('a burst that just fits succeeds, if a batch takes %s', async (_, delayMs, calls) => {
  const { cluster, store, link, outcomes, count } = slowStore();
  link.delayMs = delayMs;
  // One impatient caller must not make the store wary of the others.
  const burst = numbers(calls + 1).map((at) => put(store, at === 50 ? { timeoutMs: 550 } : {}));
  await cluster.within(timeoutMs, Promise.all(burst.map(count)));
  expect(outcomes).toEqual({ ok: calls, 'timeout false': 1 });
});

it('a burst that does not fit writes nothing for the calls that fail', async () => {
  const { cluster, store, link, outcomes, count } = slowStore();
  link.delayMs = () => 300;
  await cluster.within(timeoutMs, Promise.all(numbers(60).map(() => count(put(store)))));
  expect(outcomes).toEqual({ ok: 30, 'timeout false': 30 });
});

it('one stall drops no call, and neither do slow batches before the call was made', async () => {
  const { cluster, store, link, outcomes, count } = slowStore();
  const delays = [900, 10, 10, 800, 800, 10];
  link.delayMs = () => delays.shift()!;
  await cluster.within(timeoutMs, Promise.all(numbers(30).map(() => count(put(store)))));
  for (const limitMs of [900, 900, 20])
    await cluster.within(limitMs, count(put(store, { timeoutMs: limitMs })));
  expect(outcomes).toEqual({ ok: 33 });
});

it('a release and a completion keep their place behind calls with a longer timeout', async () => {
  const { cluster, store, load } = slowStore();
  const queue = store.queue('q');
  const done = Promise.withResolvers<void>();
  void queue.work(() => done.promise);
  const [id, held] = await cluster.within(900, Promise.all([queue.push(1), store.acquire('a')]));
  const flood = () => put(store, { timeoutMs: 3_000 });
  await load(500, 60, flood);
  done.resolve();
  const released = held.release();
  await load(3_000, 12, flood);
  await cluster.within(0, released);
  expect((await cluster.open().queue('q').get(id))?.state ?? 'completed').toBe('completed');
  expect(cluster.lines).toEqual([]);
});
