/** Fairness on a contended key: the process nearest to the leader must not starve the others. */
import { describe, expect, it } from 'vitest';
import { nativeRequired } from '../../../src/primitives/view.ts';
import type { Backend } from '../../../src/store/backends/backend.ts';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { MemoryCluster } from '../../../src/store/backends/memory/memory-cluster.ts';
import { Store } from '../../../src/store/store.ts';
import { relayBackend } from '../support/relay-backend.ts';

/** A backend with this latency in each direction. */
function distant(backend: MemoryBackend, latencyMs: number): Backend {
  const pass = (): Promise<void> =>
    new Promise((resolve) => void backend.clock.after(latencyMs, resolve));
  const late = async <T>(call: () => Promise<T>): Promise<T> => {
    await pass();
    const response = await call();
    await pass();
    return response;
  };
  return relayBackend(backend, late, {
    // Act like plain etcd, which lacks native commands. Those would never contend for a key.
    native: () => Promise.reject(nativeRequired('native commands')),
  });
}

/** How many writes each process committed in five seconds, and its longest wait. */
async function contend(work: (store: Store) => Promise<unknown>, latenciesMs: readonly number[]) {
  const clock = new ManualClock(Date.UTC(2027, 0, 1));
  const memory = new MemoryCluster(clock);
  const stores = latenciesMs.map(
    (latencyMs, at) =>
      new Store(distant(new MemoryBackend(memory, at), latencyMs), { instance: `${at}` }),
  );
  const endMs = 5_000;
  const figures = stores.map(() => ({ times: 0, longestMs: 0 }));
  const repeat = async (store: Store, at: number): Promise<void> => {
    const figure = figures[at]!;
    while (clock.monotonicMs() < endMs) {
      const beganMs = clock.monotonicMs();
      await work(store);
      figure.times++;
      figure.longestMs = Math.max(figure.longestMs, clock.monotonicMs() - beganMs);
    }
  };
  const all = Promise.all(stores.flatMap((store, at) => [repeat(store, at), repeat(store, at)]));
  await clock.advance(2 * endMs);
  await all;
  const sum = stores[0]!.counter('hits').get();
  await clock.advance(1_000);
  const closing = Promise.all(stores.map((store) => store.close()));
  await clock.advance(10_000);
  await closing;
  return { figures, sum: await sum };
}

describe('a key that several processes update concurrently', () => {
  it.each([
    { where: 'in one site', latenciesMs: [1, 4, 5] },
    { where: 'in three sites', latenciesMs: [1, 20, 60] },
  ])(
    'does not starve the processes with a higher latency to the leader (processes $where)',
    async ({ latenciesMs }) => {
      const { figures, sum } = await contend((store) => store.counter('hits').add(), latenciesMs);
      expect(sum).toBe(figures.reduce((all, { times }) => all + times, 0));
      for (const { times, longestMs } of figures) {
        expect(times).toBeGreaterThan(10);
        expect(longestMs).toBeLessThan(1_500);
      }
    },
  );

  it('lets every process make progress when the key is a rate limit', async () => {
    const options = { points: 1_000_000, perMs: 60_000 };
    const { figures } = await contend((store) => store.limit('ip', options), [1, 4, 5]);
    for (const { times } of figures) expect(times).toBeGreaterThan(10);
  });

  it('adds no backoff delay when only one process updates it', async () => {
    const { figures } = await contend((store) => store.counter('hits').add(), [5]);
    expect(figures[0]?.longestMs).toBeLessThan(50);
    expect(figures[0]?.times).toBeGreaterThan(900);
  });
});
