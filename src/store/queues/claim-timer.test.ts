import { expect, test, vi } from 'vitest';
import { ManualClock } from '../backends/memory/manual-clock.ts';
import { ClaimTimer } from './claim-timer.ts';

function start(hasHalfway: boolean) {
  const clock = new ManualClock(0);
  const events: string[] = [];
  const note = (event: string) => () => void events.push(`${event} at ${clock.monotonicMs()}`);
  const after = vi.spyOn(clock, 'after');
  const onHalfway = hasHalfway ? note('halfway') : undefined;
  const timer = new ClaimTimer(clock, { onHalfway, onTimeout: note('timeout') });
  timer.restart(100);
  return { clock, events, after, timer };
}

test('restarts move the timeout without setting a timer each', async () => {
  const { clock, events, after, timer } = start(false);
  for (let step = 0; step < 9; step++) {
    await clock.advance(10);
    timer.restart(100);
  }
  await clock.advance(1_000);
  expect(events).toEqual(['timeout at 190']);
  expect(after).toHaveBeenCalledTimes(2);
});

test('a restart with a shorter timeout makes it fire earlier', async () => {
  const { clock, events, timer } = start(false);
  timer.restart(20);
  await clock.advance(1_000);
  expect(events).toEqual(['timeout at 20']);
});

test('asks for a renewal after half of the timeout, counted from the latest restart', async () => {
  const { clock, events, timer } = start(true);
  await clock.advance(30);
  timer.restart(100);
  await clock.advance(60);
  expect(timer.needsRenewal).toBe(true);
  timer.restart(100);
  expect(timer.needsRenewal).toBe(false);
  await clock.advance(1_000);
  expect(events).toEqual(['halfway at 80', 'halfway at 140', 'timeout at 190']);
});

test('a cancelled timer reports nothing, even after a restart has moved its deadline', async () => {
  const { clock, events, timer } = start(true);
  await clock.advance(30);
  timer.restart(100);
  await clock.advance(30);
  timer.cancel();
  await clock.advance(1_000);
  expect(events).toEqual([]);
});
