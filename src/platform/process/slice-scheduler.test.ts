import { AsyncLocalStorage } from 'node:async_hooks';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SliceScheduler, sliceLimits } from './slice-scheduler.ts';

class Host {
  nowMs = 0;
  readonly slices = new SliceScheduler(() => this.nowMs);

  /** Runs one job of two seconds for each slice length, and returns their time in each turn. */
  async run(hostMs: (turn: number) => number, slicesMs = [1]): Promise<number[]> {
    let running = slicesMs.length;
    const jobs = slicesMs.map(async (sliceMs) => {
      for (let doneMs = 0; doneMs < 2_000; doneMs += sliceMs) {
        await this.slices.next();
        this.nowMs += sliceMs;
      }
      running--;
    });
    const turnsMs: number[] = [];
    while (running > 0) {
      this.nowMs += hostMs(turnsMs.length);
      const beganMs = this.nowMs;
      await nextTurn();
      turnsMs.push(this.nowMs - beganMs);
    }
    await Promise.all(jobs);
    return turnsMs;
  }
}

test.each<[string, number, (turn: number) => number]>([
  ['is idle', 1, () => 0],
  ['stalls now and then', 1, (turn) => (turn % 50 === 0 ? 200 : 0)],
  ['takes 20 ms per turn', 20, () => 20.5],
  ['takes 500 ms per turn', sliceLimits.msPerTurnMax - 1, () => 500],
])('if the host %s, an overdue job gets %i ms per turn', async (_, most, hostMs) => {
  const turnsMs = await new Host().run(hostMs);
  expect([turnsMs.slice(0, 3), Math.max(...turnsMs)]).toEqual([[1, 1, 1], most]);
});

test.each([
  [0, 15],
  [29, 15],
  [50, 45],
])('beside a host that takes %i ms, three jobs share %i ms', async (hostMs, most) => {
  expect(Math.max(...(await new Host().run(() => hostMs, [5, 5, 5])))).toBe(most);
});

test('jobs stay overdue across a round trip, but not after a quiet time', async () => {
  const host = new Host();
  const firstTurnMs = async () => (await host.run(() => 20.5))[0];
  await firstTurnMs();
  host.nowMs += sliceLimits.quietMs;
  expect(await firstTurnMs()).toBe(20);
  host.nowMs += sliceLimits.quietMs + 1;
  expect(await firstTurnMs()).toBe(1);
});

test('each job keeps its async context, and fake timers stop none', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const [slices, context] = [new SliceScheduler(), new AsyncLocalStorage()];
  onTestFinished(() => context.disable());
  const seen = [1, 2].map((id) =>
    context.run(id, () => slices.next().then(() => context.getStore())),
  );
  expect(await Promise.all(seen)).toEqual([1, 2]);
});
