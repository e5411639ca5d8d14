/** Pipelined batches apply once each and in order, whatever the network does with them. */

import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import { EntryBudget } from '../../../src/primitives/native/entry-budget.ts';
import {
  batchesInFlightMax,
  decodeMessage,
  messageKinds,
  partsInFlightMax,
} from '../../../src/primitives/native/protocol.ts';
import { featuresBefore } from '../../compat/features.ts';
import { expectInOrder } from '../support/call-order.ts';
import { items, numbers, rig } from '../support/rig.ts';
import { faultyBackend } from '../support/simulation/faulty-backend.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

interface Sent {
  readonly unacknowledged: number | undefined;
  /** Lets the cluster apply the batch, without responding. */
  apply(): Promise<Uint8Array>;
  deliver(): Promise<void>;
  fail(maybeApplied: boolean, code?: 'connection-lost' | 'access-denied'): Promise<void>;
}

const beforePipelining = featuresBefore('release-0.4');

/** A store whose command batches wait until the test decides their fate. */
async function controlled(cluster = new VirtualCluster('native')) {
  const { clock } = cluster;
  const sent: Sent[] = [];
  let isHolding = true;
  const store = cluster.open((backend) => {
    const native = backend.native.bind(backend);
    backend.native = (request, limits) => {
      if (!isHolding || request[0] !== messageKinds.commands) return native(request, limits);
      return new Promise((resolve, reject) => {
        const apply = () => native(request, limits);
        sent.push({
          unacknowledged: decodeMessage<Sent>(request).header.unacknowledged,
          apply,
          deliver: () => apply().then(resolve, reject).then(settle),
          fail: (maybeApplied, code = 'connection-lost') => {
            reject(new QuorateError(code, 'injected', { maybeApplied }));
            return settle();
          },
        });
      });
    };
    return backend;
  });
  const settle = () => clock.settle();
  await store.get('connect');
  const outcomes: Promise<unknown>[] = [];
  const track = async (call: Promise<unknown>): Promise<void> => {
    outcomes.push(call.catch(({ code, maybeApplied }) => `${code} ${maybeApplied}`));
    await settle();
  };
  return {
    cluster,
    store,
    sent,
    track,
    /** Makes each call in a turn of its own. */
    async add(count: number, timeoutMs?: number): Promise<void> {
      for (const _ of numbers(count)) await track(store.counter('c').add(1, { timeoutMs }));
    },
    /** Later batches go straight to the cluster. */
    release(): void {
      isHolding = false;
    },
    finish(): Promise<unknown[]> {
      isHolding = false;
      return cluster.within(2_000, Promise.all(outcomes));
    },
    total: () => cluster.open().counter('c').get(),
  };
}

it('sends a call without waiting for the previous one, up to a limit', async () => {
  const t = await controlled();
  await t.add(10);
  expect(t.sent.map(({ unacknowledged }) => unacknowledged ?? 0)).toEqual(
    numbers(batchesInFlightMax),
  );
  for (const batch of t.sent) await batch.deliver();
  expect(await t.finish()).toEqual(numbers(10).map((at) => at + 1));
});

it('waits for one backoff delay, not one per batch, when an outage fails all in-flight batches', async () => {
  const t = await controlled();
  await t.add(batchesInFlightMax);
  for (const batch of t.sent) await batch.fail(true);
  t.release();
  // Advance by the maximum delay of the first retry.
  await t.cluster.clock.advance(30);
  expect(await t.total()).toBe(batchesInFlightMax);
});

it('completes each of several interleaved reads and writes in one round trip', async () => {
  const t = rig();
  await t.store.get('connect');
  for (const name of ['put', 'get']) t.inject(name, (send) => t.sleep(10).then(send), 99);
  const took: number[] = [];
  for (const at of numbers(10)) {
    const startMs = t.now();
    const call = at % 2 === 0 ? t.store.put('key', '') : t.store.get('key');
    void call.then(() => took.push(t.now() - startMs));
    await t.pass(2);
  }
  await t.pass(20);
  expect(took).toEqual(Array(10).fill(10));
});

it('a later read never returns older data than an earlier read whose request was delayed', async () => {
  const t = rig();
  await t.store.put('key', 'old');
  t.inject('get', (send) => t.sleep(10).then(send));
  const first = t.store.get('key');
  await t.pass(1);
  const second = t.store.get('key');
  await t.pass(1);
  await t.other.put('key', 'new');
  expect(await t.within(20, Promise.all([first, second]))).toEqual(['new', 'new']);
});

it('sends 1,000 rapid puts in fewer than 60 batches instead of pipelining many small ones', async () => {
  const t = rig();
  await t.store.get('connect');
  t.inject('put', (send) => t.sleep(10).then(send), 999);
  for (const _ of numbers(500)) {
    for (const _ of numbers(2)) void t.store.put('key', '');
    await t.pass(1);
  }
  expect(t.sent('put')).toBeLessThan(60);
});

it('applies batches in send order even if they arrive out of order', async () => {
  const t = await controlled();
  await t.add(4);
  t.release();
  for (const at of [2, 0, 3, 1]) await t.sent[at]!.deliver();
  expect(await t.finish()).toEqual([1, 2, 3, 4]);
  expect(await t.total()).toBe(4);
});

it('applies each in-flight batch once when all their responses are lost', async () => {
  const t = await controlled();
  await t.add(batchesInFlightMax);
  for (const batch of t.sent) await batch.apply();
  for (const batch of t.sent) await batch.fail(true);
  expect(await t.finish()).toEqual(numbers(batchesInFlightMax).map((at) => at + 1));
  for (const batch of t.sent) await batch.apply();
  expect(await t.total()).toBe(batchesInFlightMax);
});

it('never applies batches sent after a rejected one, however late they arrive', async () => {
  const t = await controlled();
  await t.add(3, 100);
  await t.sent[1]!.fail(true);
  await t.sent[0]!.fail(false);
  // The retry does not get through either.
  await t.cluster.clock.advance(50);
  await t.sent[3]!.fail(false);
  t.cluster.setConnected(t.store, false);
  expect(await t.finish()).toEqual(Array(3).fill('timeout false'));
  t.cluster.setConnected(t.store, true);
  for (const batch of t.sent.slice(1, 3)) await batch.apply();
  expect(await t.total()).toBe(0);
});

it('a call whose batch overtook an earlier batch, which is still in flight, is not applied and times out without maybeApplied', async () => {
  const t = await controlled();
  await t.add(2, 100);
  await t.sent[1]!.deliver();
  expect(await t.finish()).toEqual(['timeout true', 'timeout false']);
  await t.sent[0]!.deliver();
  expect(await t.total()).toBe(1);
});

it('reports an unknown outcome for a batch if the previous batch failed with an unknown outcome', async () => {
  const t = await controlled();
  await t.add(2);
  await t.sent[1]!.fail(true);
  await t.sent[0]!.fail(true, 'access-denied');
  expect(await t.finish()).toEqual(['access-denied true', 'outcome-unknown true']);
});

it('runs the remaining calls of a partly applied batch before the next batch', async () => {
  const t = await controlled();
  void t.track(t.store.counter('c').add());
  await t.add(2);
  const isSpent = vi.spyOn(EntryBudget.prototype, 'isSpent', 'get');
  onTestFinished(() => isSpent.mockRestore());
  const { records } = t.cluster.memory.machine.store;
  isSpent.mockImplementation(() => records.get('quorate/counter/c') !== undefined);
  await t.sent[0]!.apply();
  isSpent.mockRestore();
  expect(await t.total()).toBe(1);
  t.release();
  await t.sent[1]!.deliver();
  await t.sent[0]!.deliver();
  expect(await t.finish()).toEqual([1, 2, 3]);
});

it('sends a batch again if the cluster rejects pipelining', async () => {
  const t = await controlled();
  t.cluster.memory.features = beforePipelining;
  await t.add(2);
  t.release();
  for (const batch of t.sent) await batch.deliver();
  expect(await t.finish()).toEqual([1, 2]);
});

it.each([1, 2, 3, 4])(
  'applies calls in order and reports maybeApplied correctly on a faulty network, seed %i',
  async (seed) => {
    const cluster = new VirtualCluster('native');
    const random = new SeededRandom(seed);
    let isBad = false;
    const store = cluster.open((backend) => faultyBackend(backend, random, () => isBad));
    const calls: Promise<unknown>[] = [];
    for (const _ of numbers(60)) {
      isBad = random.below(4) > 0;
      for (const _ of numbers(6)) {
        const call = store.counter('c').add(1, { timeoutMs: [30, 300, 5_000][random.below(3)] });
        calls.push(call.catch(({ maybeApplied }) => maybeApplied && 'unsure'));
        await cluster.clock.advance(random.below(6));
      }
      await cluster.clock.advance(random.below(2) * 4_000);
    }
    isBad = false;
    await cluster.clock.advance(10_000);
    calls.push(store.counter('c').add());
    expectInOrder(await cluster.within(1_000, Promise.all(calls)));
  },
);

describe('the parts of a heavy batch', () => {
  /** Each part has an addition to the counter, and 999 deletions. */
  async function burst(parts: number, cluster?: VirtualCluster) {
    const t = await controlled(cluster);
    for (const _ of numbers(parts)) {
      void t.track(t.store.counter('c').add(1));
      void t.store.transaction((txn) => {
        for (const at of numbers(999)) txn.delete(`${at}`);
      });
      // Let the transaction make its call, within the same turn.
      for (const _ of numbers(30)) await undefined;
    }
    await t.cluster.clock.settle();
    return t;
  }

  it('share a round trip, and apply once although all responses are lost', async () => {
    const t = await burst(partsInFlightMax + 2);
    expect(t.sent).toHaveLength(partsInFlightMax);
    for (const batch of t.sent) await batch.apply();
    for (const batch of t.sent) await batch.fail(true);
    expect(await t.finish()).toEqual(numbers(partsInFlightMax + 2).map((at) => at + 1));
  });

  it('apply in order although they arrive in reverse', async () => {
    const t = await burst(10);
    t.release();
    for (const batch of t.sent.toReversed()) await batch.deliver();
    expect(await t.finish()).toEqual(numbers(10).map((at) => at + 1));
  });

  it('together have about the calls of one full batch', async () => {
    const t = await controlled();
    await t.track(Promise.all(numbers(1_500).map(() => t.store.queue('q').pushMany(items(2)))));
    expect(t.sent).toHaveLength(2);
    t.release();
    for (const batch of t.sent) await batch.deliver();
    await t.finish();
  });
});
