/** Processes that change the same key all the time: the one nearest to the leader must not be the only one. */
import { describe, expect, it } from 'vitest';
import type { Home } from '../../src/store/backends/home.ts';
import { ManualClock } from '../../src/store/backends/manual-clock.ts';
import { Memory, MemoryHome } from '../../src/store/backends/memory-home.ts';
import { Store } from '../../src/store/store.ts';

/** A home that is so far away, in either direction. */
function distant(home: MemoryHome, latencyMs: number): Home {
  const pass = (): Promise<void> =>
    new Promise((resolve) => void home.clock.after(latencyMs, resolve));
  const late =
    <Asked, Answer>(ask: (asked: Asked) => Promise<Answer>) =>
    async (asked: Asked): Promise<Answer> => {
      await pass();
      const answer = await ask(asked);
      await pass();
      return answer;
    };
  return {
    ...{ clock: home.clock, random: home.random, logger: home.logger },
    transact: late((request) => home.transact(request)),
    range: late((request) => home.range(request)),
    grantLease: late((ttlSeconds) => home.grantLease(ttlSeconds)),
    keepLease: late((id) => home.keepLease(id)),
    revokeLease: late((id) => home.revokeLease(id)),
    members: () => home.members(),
    watch: (range, receiver) => home.watch(range, receiver),
    onEnd: () => () => {},
    close: () => home.close(),
  };
}

/** How often each of them got through in five seconds, and how long it waited at most. */
async function contend(work: (store: Store) => Promise<unknown>, latenciesMs: readonly number[]) {
  const clock = new ManualClock(Date.UTC(2027, 0, 1));
  const memory = new Memory(clock);
  const stores = latenciesMs.map(
    (latencyMs, at) =>
      new Store(distant(new MemoryHome(memory, at), latencyMs), { instance: `${at}` }),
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

describe('a key that everybody changes', () => {
  it.each([
    { where: 'in one site', latenciesMs: [1, 4, 5] },
    { where: 'in three sites', latenciesMs: [1, 20, 60] },
  ])('is open to those who are further from the leader, $where', async ({ latenciesMs }) => {
    const { figures, sum } = await contend((store) => store.counter('hits').add(), latenciesMs);
    expect(sum).toBe(figures.reduce((all, { times }) => all + times, 0));
    for (const { times, longestMs } of figures) {
      expect(times).toBeGreaterThan(10);
      expect(longestMs).toBeLessThan(1_500);
    }
  });

  it('lets everybody take points of a limit', async () => {
    const options = { points: 1_000_000, perMs: 60_000 };
    const { figures } = await contend((store) => store.limit('ip', options), [1, 4, 5]);
    for (const { times } of figures) expect(times).toBeGreaterThan(10);
  });

  it('costs one process alone nothing', async () => {
    const { figures } = await contend((store) => store.counter('hits').add(), [5]);
    expect(figures[0]?.longestMs).toBeLessThan(50);
    expect(figures[0]?.times).toBeGreaterThan(900);
  });
});
