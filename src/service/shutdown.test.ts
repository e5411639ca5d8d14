/** The times of a shutdown, on a manual clock. */
import { expect, test, vi } from 'vitest';
import { sleep } from '../ports/sleep.ts';
import { memoryStore } from '../store.ts';
import { deadlinesOf, servesUntilMs } from './deadlines.ts';
import { Shutdown } from './shutdown.ts';

test.each([
  { drainMs: 10_000, requestsUntilMs: 1_000, flushedMs: undefined, closedMs: 17_000 },
  { drainMs: 10_000, requestsUntilMs: 1_000, isOpen: true, flushedMs: 17_000, closedMs: 26_000 },
  {
    drainMs: 10_000,
    requestsUntilMs: -1_000,
    isOpen: true,
    flushedMs: undefined,
    closedMs: 17_000,
  },
  { drainMs: 10_000, requestsUntilMs: 6_000, flushedMs: 17_000, closedMs: 26_000 },
  { drainMs: 10_000, requestsUntilMs: 99_000, flushedMs: 17_000, closedMs: 26_000 },
  { drainMs: 30_000, requestsUntilMs: 99_000, flushedMs: undefined, closedMs: 37_000 },
])(
  'with a drain of $drainMs ms and requests for $requestsUntilMs ms, the store closes after $closedMs ms',
  async ({ drainMs, requestsUntilMs, isOpen = false, ...expected }) => {
    const [store, time] = [memoryStore(), memoryStore()];
    const { clock } = time.core;
    const signalAtMs = clock.monotonicMs();
    const seen: { flushedMs?: number; closedMs?: number } = {};
    const note = (name: keyof typeof seen) => async () => {
      seen[name] = clock.monotonicMs() - signalAtMs;
    };
    Object.assign(store.core, { leavesCluster: true });
    vi.spyOn(store.core.client.backend, 'flush').mockImplementation(() =>
      note('flushedMs')().then(() => true),
    );
    vi.spyOn(store, 'close').mockImplementationOnce(note('closedMs'));
    const deadlines = deadlinesOf({ drainMs });
    await new Shutdown(store, clock, deadlines).stopWork(deadlines, {
      requestsEnded: async () => {},
      servesUntilMs() {
        const nowMs = clock.monotonicMs();
        const lastRequestAtMs = Math.min(nowMs, signalAtMs + requestsUntilMs);
        return servesUntilMs({ signalAtMs, lastRequestAtMs, hasOpenRequest: isOpen, nowMs });
      },
    });
    await time.advance(60_000);
    expect(seen).toEqual(expected);
    await Promise.all([store.close(), time.close()]);
  },
);

/** Begins a shutdown with a drain of 10 s and a request that never ends. */
function stopBesideRequest(store: ReturnType<typeof memoryStore>): void {
  const deadlines = deadlinesOf({});
  const work = { requestsEnded: () => new Promise(() => {}) };
  void new Shutdown(store, store.core.clock, deadlines).stopWork(deadlines, work);
}

test('beside an open request, only a queue with a pending result() is worked on late in the drain', async () => {
  const store = memoryStore();
  const handled: string[] = [];
  const [mails, reports] = [store.queue<string>('mails'), store.queue<string>('reports')];
  for (const queue of [mails, reports]) void queue.work((value) => handled.push(value));
  const tick = vi.fn();
  store.schedule('tick', '* * * * * *', tick);
  stopBesideRequest(store);
  await store.advance(4_000);
  await mails.push('early');
  await store.advance(1_500);
  const ticks = tick.mock.calls.length;
  await mails.push('late');
  await reports.push('awaited', { id: 'a' });
  await store.advance(500);
  expect(handled).toEqual(['early']);
  await reports.result('a');
  await reports.push('not awaited');
  await store.advance(2_000);
  expect(handled).toEqual(['early', 'awaited']);
  expect(ticks).toBeGreaterThan(0);
  expect(tick).toHaveBeenCalledTimes(ticks);
  await store.close();
});

test('beside an open request, a workflow starts no step late in the drain', async () => {
  const store = memoryStore();
  const steps: number[] = [];
  const flow = store.workflow('long');
  void flow.work(async (_, run) => {
    for (let at = 0; at < 9; at++)
      await run.step(`step ${at}`, () => sleep(store.core.clock, 2_000).then(() => steps.push(at)));
  });
  await flow.push(null);
  stopBesideRequest(store);
  await store.advance(9_000);
  expect(steps).toEqual([0, 1, 2]);
  await store.close();
});
