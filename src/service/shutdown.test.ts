/** The deadline for closing the store, on a manual clock. */
import { expect, test, vi } from 'vitest';
import { memoryStore } from '../store.ts';
import { deadlinesOf, servesUntilMs } from './deadlines.ts';
import { Shutdown } from './shutdown.ts';

test.each([
  { drainMs: 10_000, requestsUntilMs: 2_000, flushedMs: undefined, closedMs: 17_000 },
  { drainMs: 10_000, requestsUntilMs: 12_000, flushedMs: 17_000, closedMs: 22_000 },
  { drainMs: 10_000, requestsUntilMs: 99_000, flushedMs: 17_000, closedMs: 26_000 },
  { drainMs: 30_000, requestsUntilMs: 99_000, flushedMs: undefined, closedMs: 37_000 },
])(
  'with a drain of $drainMs ms and requests for $requestsUntilMs ms, the store closes after $closedMs ms',
  async ({ drainMs, requestsUntilMs, ...expected }) => {
    const [store, time] = [memoryStore(), memoryStore()];
    const { clock } = time.core;
    const signalAtMs = clock.monotonicMs();
    const seen: { flushedMs?: number; closedMs?: number } = {};
    const note = (name: keyof typeof seen) => async () => {
      seen[name] = clock.monotonicMs() - signalAtMs;
    };
    Object.assign(store.core, { leavesCluster: true });
    vi.spyOn(store, 'flush').mockImplementation(note('flushedMs'));
    vi.spyOn(store, 'close').mockImplementationOnce(note('closedMs'));
    const deadlines = deadlinesOf({ drainMs });
    await new Shutdown(store, clock, deadlines).stopWork(deadlines, {
      requestsEnded: async () => {},
      servesUntilMs() {
        const lastRequestAtMs = Math.min(clock.monotonicMs(), signalAtMs + requestsUntilMs);
        return servesUntilMs({ signalAtMs, lastRequestAtMs });
      },
    });
    await time.advance(60_000);
    expect(seen).toEqual(expected);
    await Promise.all([store.close(), time.close()]);
  },
);
