import { expect, test } from 'vitest';
import { LongestTurn } from '../../engine/longest-turn.ts';
import { Driver, type DriverInit } from './driver.ts';

test.each([1, 4])('%i slices in one turn of the event loop count as one block', (perTurn) => {
  let nowMs = 0;
  const turnEnds: (() => void)[] = [];
  const slices: (() => void)[] = [];
  const longestTurn = new LongestTurn();
  const handle = () => {
    nowMs += 5;
    return [{ type: 'slice' }];
  };
  const clock = {
    monotonicMs: () => nowMs,
    endOfTurn: (callback: () => void) => turnEnds.push(callback),
    nextSlice: (callback: () => void) => slices.push(callback),
  };
  const driver = new Driver({
    clock,
    startup: { handle, engine: { longestTurn } },
  } as unknown as DriverInit);
  driver.dispatch({ type: 'end-of-turn' });
  for (let turn = 0; turn < 3; turn++) {
    nowMs += 50;
    for (const callback of turnEnds.splice(0)) callback();
    for (let left = perTurn; left > 0; left--) slices.shift()!();
  }
  expect(longestTurn.ms).toBe(5 * perTurn);
});
