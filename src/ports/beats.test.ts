import { expect, test } from 'vitest';
import { CancelController } from '../base/cancel-signal.ts';
import { nextBeat, onBeat } from './beats.ts';

function fakeClock(nowMs: number) {
  const timers = new Set<{ dueMs: number; callback(): void }>();
  return {
    timers,
    monotonicMs: () => nowMs,
    after(delayMs: number, callback: () => void) {
      const timer = { dueMs: nowMs + delayMs, callback };
      timers.add(timer);
      return () => void timers.delete(timer);
    },
    fireAt(atMs: number) {
      nowMs = atMs;
      for (const timer of [...timers])
        if (timer.dueMs <= atMs && timers.delete(timer)) timer.callback();
    },
  };
}

test('periods that meet share a timer, and a callback on its beat waits for the next', () => {
  const clock = fakeClock(760);
  const calls: number[] = [];
  onBeat(clock, 250, () => onBeat(clock, 250, () => calls.push(0)));
  for (const periodMs of [250, 500, 1_000]) onBeat(clock, periodMs, () => calls.push(periodMs));
  expect([...clock.timers]).toMatchObject([{ dueMs: 1_000 }]);
  clock.fireAt(1_000);
  expect(calls).toEqual([250, 500, 1_000]);
  expect([...clock.timers]).toMatchObject([{ dueMs: 1_250 }]);
});

test('a callback can cancel another one of its beat', () => {
  const clock = fakeClock(0);
  onBeat(clock, 250, () => cancel());
  const cancel = onBeat(clock, 250, () => expect.unreachable());
  clock.fireAt(250);
  expect(clock.timers.size).toBe(0);
});

test('a callback that throws does not end the other loops of its beat', () => {
  const clock = fakeClock(0);
  onBeat(clock, 250, () => {
    throw new Error('broken');
  });
  onBeat(clock, 250, () => onBeat(clock, 250, () => {}));
  expect(() => clock.fireAt(250)).toThrow('broken');
  expect([...clock.timers]).toMatchObject([{ dueMs: 500 }]);
});

test('the timer ends with its last waiter, so that the process can exit', async () => {
  const clock = fakeClock(0);
  const stop = new CancelController();
  const cancel = onBeat(clock, 250, () => {});
  const waiting = nextBeat(clock, 250, [stop]);
  cancel();
  expect(clock.timers.size).toBe(1);
  stop.fire(undefined);
  await waiting;
  await nextBeat(clock, 250, [stop]);
  expect(clock.timers.size).toBe(0);
});

test('a cancelled timer that still fires, as after a simulated pause, calls nothing', () => {
  const clock = fakeClock(0);
  const cancel = onBeat(clock, 250, () => expect.unreachable());
  const [cancelled] = clock.timers;
  cancel();
  onBeat(clock, 250, () => expect.unreachable());
  cancelled!.callback();
  expect(clock.timers.size).toBe(1);
});
