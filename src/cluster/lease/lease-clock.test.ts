import { expect, test, vi } from 'vitest';
import { LeaseClock } from './lease-clock.ts';

function ticking() {
  let [monotonicMs, offsetMs] = [0, 1e12];
  const onJump = vi.fn();
  const wallMs = () => Math.floor(monotonicMs + offsetMs);
  const clock = new LeaseClock({ monotonicMs: () => monotonicMs, wallMs }, onJump);
  const after = (passedMs: number, jumpMs = 0) => {
    monotonicMs += passedMs;
    offsetMs += jumpMs;
    return clock.nowMs();
  };
  return { after, onJump };
}

test('follows forward jumps, also after the wall clock was set back', () => {
  const { after, onJump } = ticking();
  expect([after(10), after(0, 500), after(10, -9_000), after(0, 500)]).toEqual([
    10, 510, 520, 1_020,
  ]);
  expect(onJump).toHaveBeenCalledTimes(2);
});

test('gains nothing from rounding, and misses no sum of small jumps', () => {
  const { after } = ticking();
  for (let reads = 0; reads < 400; reads++) after(0.25);
  expect(after(0)).toBe(100);
  for (let reads = 0; reads < 300; reads++) after(0, 1);
  expect(after(0)).toBe(400);
});
