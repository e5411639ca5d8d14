import { expect, test } from 'vitest';
import { overdue, ScanPacer, scanMsPerTurnMax } from './scan-pacer.ts';

test.each([
  [0, scanMsPerTurnMax],
  [50, 50],
  [200, overdue.msPerTurnMax],
])('if the host takes %i ms of each turn, overdue scans get %i', (hostMs, scansMs) => {
  let nowMs = 0;
  const due: (() => void)[] = [];
  const pacer = new ScanPacer({ monotonicMs: () => nowMs, endOfTurn: (next) => due.push(next) });
  // The second burst shows that the limit does not stay raised.
  for (let burst = 0; burst < 2; burst++) {
    for (let left = 1_000; left > 0; left--) void pacer.run(() => nowMs++);
    const turnsMs: number[] = [];
    while (due.length > 0) {
      nowMs += hostMs;
      const startMs = nowMs;
      due.shift()!();
      turnsMs.push(nowMs - startMs);
    }
    expect([turnsMs[0], Math.max(...turnsMs)]).toEqual([scanMsPerTurnMax, scansMs]);
  }
});
