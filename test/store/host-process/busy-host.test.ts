/** In a host with long turns, a burst gets more than one slice per turn, so that it ends in time. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { StoreService } from '../../../src/kv/store/store-service.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { SliceScheduler, slices } from '../../../src/platform/process/slice-scheduler.ts';
import { silentLogger } from '../../../src/ports/logger.ts';
import { openStore, type Store } from '../../../src/store.ts';
import { items, numbers } from '../support/rig.ts';

let dataDir: string;
let store: Store;

beforeEach(async () => {
  dataDir = mkdtempSync(join(tmpdir(), 'quorate-busy-'));
  store = await openStore({ name: 'a', dataDir, logger: silentLogger, timeoutMs: 120_000 });
  await Promise.all(numbers(500).map((at) => store.put(`k${at}`, '')));
  await store.queue('q').pushMany(items(100));
});

afterEach(async () => {
  vi.restoreAllMocks();
  await store.close();
  rmSync(dataDir, { recursive: true });
});

type Burst = (count: () => void) => Promise<unknown>[];

/** The most calls of `count` in a turn, if the host seems to take `hostMs` of each and slices nothing. */
async function mostPerTurn(hostMs: number, burst: Burst): Promise<number> {
  let [nowMs, counted, most] = [0, 0, 0];
  const scheduler = new SliceScheduler(() => nowMs);
  vi.spyOn(slices, 'next').mockImplementation(() => scheduler.next());
  let isRunning = true;
  const done = Promise.all(burst(() => void counted++));
  void Promise.allSettled([done]).then(() => (isRunning = false));
  while (isRunning) {
    nowMs += hostMs;
    counted = 0;
    await nextTurn();
    most = Math.max(most, counted);
  }
  await done;
  return most;
}

/** Each burst has twenty slices or more. */
it.each<[string, number, Burst]>([
  [
    'transactions',
    1,
    (count) =>
      numbers(20).map(() =>
        store
          .transaction((txn) => {
            for (const at of numbers(1_000)) txn.put(`${at}`, '');
          })
          .then(count),
      ),
  ],
  [
    'entries',
    1_000,
    (count) =>
      numbers(40).map(async () => {
        for await (const _ of store.entries()) count();
      }),
  ],
])('a burst of %s gets further slices only in a busy host', async (_, perSlice, burst) => {
  expect(await mostPerTurn(0, burst)).toBeLessThanOrEqual(3 * perSlice);
  expect(await mostPerTurn(100, burst)).toBeGreaterThan(3 * perSlice);
});

it('a member spreads the listings of many clients over turns, and skips aborted ones', async () => {
  const handle = vi.spyOn(StoreService.prototype, 'handle');
  await store.queue('q').list('waiting').next();
  const service = handle.mock.contexts[0] as StoreService;
  const [request] = handle.mock.calls[0]!;
  const { calls } = vi.spyOn(service, 'read').mock;
  const startMs = Math.ceil(performance.now());
  vi.spyOn(NodeClock.prototype, 'monotonicMs').mockImplementation(() => startMs + 5 * calls.length);
  const aborter = new AbortController();
  const burst: Burst = (count) => [
    ...numbers(20).map(() =>
      service
        .handle(request, {})
        .then(count)
        .then(() => aborter.abort()),
    ),
    expect(service.handle(request, { signal: aborter.signal })).rejects.toThrow('aborted'),
  ];
  expect(await mostPerTurn(0, burst)).toBeLessThanOrEqual(2);
  expect(calls).toHaveLength(20);
});
