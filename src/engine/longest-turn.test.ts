import { expect, it } from 'vitest';
import { LongestTurn } from './longest-turn.ts';

it('reports the longest event loop turn for at least a minute, and forgets it within two', () => {
  const longest = new LongestTurn();
  const reported = [0, 59, 61, 119, 122].map((second) => {
    const beganMs = second * 1_000;
    longest.note({ beganMs, endedMs: beganMs + (second === 59 ? 200 : 1) });
    return longest.ms;
  });
  expect(reported).toEqual([1, 200, 200, 200, 1]);
});
