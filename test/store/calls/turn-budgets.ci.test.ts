/** Bulk work on the application's side is spread over turns of the event loop. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { Gauge, Registry } from '../../../src/member/monitoring/prometheus.ts';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { MemoryCluster } from '../../../src/store/backends/memory/memory-cluster.ts';
import { samplesPerTurn, slicedRegistry } from '../../../src/store/metrics/sliced-registry.ts';
import {
  deliveredBytesPerTurnMax,
  deliveriesPerTurnMax,
} from '../../../src/store/runtime/delivery-budget.ts';
import { Store } from '../../../src/store/store.ts';
import { numbers } from '../support/rig.ts';

/** A store, and the most calls of `count` between two of its end-of-turn callbacks. */
function counting() {
  const clock = new ManualClock(0);
  const backend = new MemoryBackend(new MemoryCluster(clock), 1);
  const counts = [0];
  const endOfTurn = backend.clock.endOfTurn.bind(backend.clock);
  backend.clock.endOfTurn = (callback) =>
    endOfTurn(() => {
      counts.unshift(0);
      callback();
    });
  const store = new Store(backend, { instance: 'a' });
  return { store, backend, clock, count: () => void counts[0]!++, most: () => Math.max(...counts) };
}

it.each<[string, (store: Store) => AsyncIterable<object>]>([
  ['subscribers', (store) => store.topic('t').subscribe({ after: 0 })],
  ['watches', (store) => store.watch({ prefix: 'k' })],
])('many %s receive a burst in order, over several turns', async (_, open) => {
  const { store, clock, count, most } = counting();
  const values = numbers(200).map((at) => `${100 + at}`);
  const readers = numbers(30).map(async () => {
    const seen: unknown[] = [];
    for await (const each of open(store)) {
      count();
      if (seen.push(Reflect.get(each, 'value')) === values.length) break;
    }
    return seen;
  });
  await clock.settle();
  await store.transaction((txn) => {
    for (const value of values) {
      txn.put(`k${value}`, value);
      txn.publish(store.topic('t'), value);
    }
  });
  await clock.advance(100);
  expect(await Promise.all(readers)).toEqual(readers.map(() => values));
  expect(most()).toBeLessThanOrEqual(deliveriesPerTurnMax + readers.length);
});

const large = 'x'.repeat(deliveredBytesPerTurnMax / 8);

it('many watches receive one large value over several turns', async () => {
  const { store, clock, count, most } = counting();
  const readers = numbers(30).map(() => store.watch({ key: 'k' }).next().then(count));
  await clock.settle();
  await Promise.all([store.put('k', large), ...readers]);
  expect(most()).toBe(8);
});

it('a paused watch drains large values over several turns, and none after return()', async () => {
  const { store, clock, count, most } = counting();
  const watch = store.watch({ key: 'k' });
  for (const _ of numbers(17)) await store.put('k', large);
  await clock.settle();
  for (const _ of numbers(16)) await watch.next().then(count);
  expect(most()).toBe(8);
  let isDelivered = false;
  void watch.next().then(({ done }) => {
    isDelivered = !done;
  });
  const following = watch.next();
  for (const _ of numbers(20)) await undefined;
  await watch.return!();
  expect(isDelivered).toBe(true);
  expect(await following).toMatchObject({ done: true });
});

it('entries() decodes a page of large values over several turns', async () => {
  const { store, count, most } = counting();
  for (const at of numbers(30)) await store.put(`k${at}`, large);
  for await (const _ of store.entries()) count();
  expect(most()).toBe(8);
});

it('large messages and watched values do not let a publisher outrun subscribers', async () => {
  const { store, clock } = counting();
  const lengths = { encode: (length: number) => new Uint8Array(length), decode: () => 0 };
  const topic = store.topic('t', lengths, { keep: { count: 2 } });
  const readers = numbers(200).map(async () => {
    for await (const { offset } of topic.subscribe()) if (offset === 20) break;
  });
  const watches = numbers(200).map(() => store.watch({ key: 'k' }).next());
  const ends = Promise.allSettled([...readers, ...watches]);
  await clock.settle();
  await store.put('k', large);
  for (const _ of numbers(20)) await topic.publish(large.length);
  expect((await ends).filter(({ status }) => status === 'rejected').length).toBe(0);
});

it('renders a large metric in slices, with the text that a plain registry gives', async () => {
  const nextTurn = vi.fn(async () => {});
  const registers = [slicedRegistry(nextTurn), new Registry()];
  const gauge = new Gauge({ name: 'g', help: 'Two\nlines.', labelNames: ['at'], registers });
  for (const at of numbers(3 * samplesPerTurn)) gauge.set({ at }, at);
  for (const registry of registers) registry.setDefaultLabels({ app: 'shop' });
  expect(await registers[0]!.metrics()).toBe(await registers[1]!.metrics());
  expect(nextTurn).toHaveBeenCalledTimes(2);
});

it('collects the metrics of many queues in slices, also for overlapping scrapes', async () => {
  const { store, count, most } = counting();
  await Promise.all(numbers(250).map((at) => store.queue(`q${at}`).push(at)));
  const name = 'quorate_queue_oldest_age_seconds';
  const gauge = store.metricsRegistry.getSingleMetric(name) as InstanceType<typeof Gauge>;
  const [first, second] = await Promise.all([store.metrics(), store.metrics()]);
  expect(first.split(`${name}{`)).toHaveLength(251);
  expect(second).toBe(first);
  const set = vi.spyOn(gauge, 'set').mockImplementation(count);
  await Promise.all([store.metrics(), store.metrics()]);
  expect([most(), set.mock.calls.length]).toEqual([100, 250]);
});

it('does not send a whole burst again each time that only a few of its calls fit', async () => {
  const { store, backend } = counting();
  await store.put('large', 'x'.repeat(300_000));
  const native = vi.spyOn(backend, 'native');
  onTestFinished(() => native.mockRestore());
  await Promise.all(numbers(100).flatMap(() => [store.get('large'), store.get('absent')]));
  const sent = native.mock.calls.map(([request]) => Buffer.from(request).toString()).join('');
  expect(sent.split('large').length).toBeLessThan(4 * 100);
});

it('close() delivers the messages that only waited for their turn', async () => {
  const { store, clock } = counting();
  const topic = store.topic('t');
  await Promise.all(numbers(100).map((at) => topic.publish(at)));
  let received = 0;
  const readers = numbers(30).map(async () => {
    for await (const _ of topic.subscribe({ after: 0 }))
      if (++received === 1) clock.endOfTurn(() => void store.close());
  });
  await clock.advance(100);
  await Promise.all(readers);
  expect(received).toBe(3_000);
});
