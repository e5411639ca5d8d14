import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { assumeIdleHost } from '../../../test/runner/idle-host.ts';
import { overdue, Pacer } from './pacer.ts';

/** Runs a job with slices of 1 ms beside a host, and returns the slices in each turn. */
async function slicesPerTurn(hostMs: (turn: number) => number): Promise<number[]> {
  let nowMs = 0;
  assumeIdleHost();
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  onTestFinished(() => clock.mockRestore());
  const pacer = new Pacer();
  const counts: number[] = [];
  let left = 2_000;
  const job = (async () => {
    for (; left > 0; left--, nowMs++) await pacer.next();
  })();
  while (left > 0) {
    const before = left;
    nowMs += hostMs(counts.length);
    await nextTurn();
    counts.push(before - left);
  }
  await job;
  return counts;
}

test.each<[string, number, (turn: number) => number]>([
  ['is idle', 1, () => 0],
  ['stalls now and then', 7, (turn) => (turn % 50 === 0 ? 200 : 0)],
  ['takes 20 ms per turn', 20, () => 20],
  ['takes 100 ms per turn', overdue.msPerTurnMax, () => 100],
])('if the host %s, an overdue job gets %i ms per turn', async (_, most, hostMs) => {
  const counts = await slicesPerTurn(hostMs);
  expect([Math.max(...counts.slice(0, 8)), Math.max(...counts)]).toEqual([1, most]);
});
