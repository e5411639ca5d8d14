/** An item's last attempt after a crash runs alone, while the rest of the queue keeps flowing. */

import { expect, it } from 'vitest';
import { json, type QueueOptions } from '../../../src/store.ts';
import { forever, numbers, rig } from '../support/rig.ts';

/** A queue whose first items were running during a crash, and have one attempt left. Those have negative values. */
async function afterCrash(suspects: number, options: QueueOptions = {}, group?: string) {
  const t = rig('native', { visibilityMs: Number.POSITIVE_INFINITY, ...options });
  await t.queue.pushMany(
    numbers(suspects).map((at) => ({ value: -1 - at, attempts: 2, ...(group && { group }) })),
  );
  const doomed = t.cluster.open();
  void doomed.queue('q').work(forever, { concurrency: suspects });
  await t.pass(0);
  t.cluster.crash(doomed);
  await t.pass(5_000);
  const startedMs = new Map<number, number>();
  const zeroMs = t.now();
  const sharedWithSuspect: number[] = [];
  /** @param durationOf how long the item with a value runs */
  const work = (concurrency: number, durationOf: (value: number) => number): void => {
    const running = new Set<number>();
    const handler = async (value: number): Promise<void> => {
      startedMs.set(value, t.now() - zeroMs);
      running.add(value);
      if (running.size > 1 && Math.min(...running) < 0) sharedWithSuspect.push(value);
      await t.sleep(durationOf(value));
      running.delete(value);
    };
    const queue = t.cluster.open().queue('q', json<number>(), { visibilityMs: 1e9 });
    void queue.work(handler, { concurrency });
  };
  const started = (isSuspect: boolean): number[] =>
    [...startedMs].filter(([value]) => value < 0 === isSuspect).map(([, atMs]) => atMs);
  return { ...t, work, startedMs, started, sharedWithSuspect };
}

it.each([
  [2, 1],
  [5, 2],
])(
  'at least half of %i workers stay free for new items while the others each retry one crash-interrupted item',
  async (workers, isolated) => {
    const t = await afterCrash(6);
    for (const _ of numbers(workers)) t.work(10, () => 20_000);
    await t.pass(3_000);
    await t.queue.pushMany(numbers(10).map((value) => ({ value })));
    await t.pass(100);
    expect([t.started(true).length, t.started(false).length]).toEqual([isolated, 10]);
    await t.pass(130_000);
    expect([await t.queue.size(), t.sharedWithSuspect]).toEqual([0, []]);
    expect(t.records().filter((key) => /^#(turns|suspects|group|retrying)/.test(key))).toEqual([]);
  },
);

it.each<[workers: number, options: QueueOptions]>([
  [1, {}],
  [3, {}],
  [3, { concurrency: 3 }],
  [3, { rateLimit: { points: 3, perMs: 1_000 } }],
])(
  'crash-interrupted items and a backlog of regular items both make progress with %i workers and the queue options %j',
  async (workers, options) => {
    const t = await afterCrash(3, options);
    await t.queue.pushMany(numbers(300).map((value) => ({ value })));
    for (const _ of numbers(workers)) t.work(3, (value) => 1_000 + (Math.abs(value) % 7) * 50);
    await t.pass(15_000);
    const [suspects, regular] = [t.started(true), t.started(false)];
    expect([suspects.length, t.sharedWithSuspect]).toEqual([3, []]);
    expect(regular.length).toBeLessThan(300);
    expect(regular.filter((atMs) => atMs <= suspects[2]!).length).toBeGreaterThanOrEqual(4);
  },
);

it('a worker that is busy with a long item resumes taking new items, and retries a crash-interrupted item once it is idle', async () => {
  const t = await afterCrash(2);
  await t.queue.push(0);
  t.work(5, (value) => (value === 0 ? 100_000 : 100));
  await t.pass(1_000);
  await t.queue.push(1);
  await t.pass(110_000);
  expect(t.startedMs.get(1)).toBeLessThan(32_000);
  expect(t.startedMs.get(-2)).toBeGreaterThan(100_000);
  expect([await t.queue.size(), t.sharedWithSuspect]).toEqual([0, []]);
});

it("a group's items wait for its crash-interrupted item, while other groups proceed", async () => {
  const t = await afterCrash(1, { groupConcurrency: 1 }, 'g');
  await t.queue.pushMany([
    { value: 1, group: 'g' },
    { value: 2, group: 'h' },
  ]);
  for (const _ of [1, 2]) t.work(5, () => 1_000);
  await t.pass(5_000);
  expect(Object.fromEntries(t.startedMs)).toEqual({ '-1': 0, 2: 0, 1: 1_000 });
});

it('a worker neither repeats its claim nor retries crash-interrupted items while the queue is paused', async () => {
  const t = await afterCrash(2);
  await t.queue.pause();
  void t.queue.work((value) => t.seen.push(value));
  await t.pass(60_000);
  expect([t.sent('claim'), t.seen]).toEqual([1, []]);
  await t.queue.resume();
  await t.pass(1);
  expect(t.seen).toEqual([-1, -2]);
});
