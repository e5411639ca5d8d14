/** The deadlines of a server's calls, on a clock that moves when it is told to. */
import { expect, test, vi } from 'vitest';
import { Deadlines } from '../../src/grpc/deadlines.ts';
import { timerDelayMsMax } from '../../src/ports/clock.ts';
import { ManualClock } from '../../src/store/backends/manual-clock.ts';

function begin() {
  const clock = new ManualClock(0);
  const deadlines = new Deadlines(clock);
  const passedAtMs: number[] = [];
  const add = (delayMs: number) =>
    deadlines.after(delayMs, () => passedAtMs.push(clock.monotonicMs()));
  return { clock, deadlines, passedAtMs, add };
}

test('each passes once and in time, whether it is near or far', async () => {
  const { clock, passedAtMs, add } = begin();
  for (const delayMs of [5000, 201, 200, 30]) add(delayMs);
  await clock.advance(150);
  add(210);
  await clock.advance(850);
  add(300);
  await clock.advance(10_000);
  expect(passedAtMs).toEqual([30, 200, 201, 360, 1300, 5000]);
});

test('one that is taken back does not pass, with a timer of its own or without', async () => {
  const { clock, passedAtMs, add } = begin();
  add(1000)();
  const cancel = add(2000);
  add(3000);
  await clock.advance(500);
  cancel();
  await clock.advance(10_000);
  expect(passedAtMs).toEqual([3000]);
});

test('a thousand quick calls share one timer, which a server that ends gives up', () => {
  const { clock, deadlines, add } = begin();
  const cancel = vi.fn();
  const after = vi.spyOn(clock, 'after').mockReturnValue(cancel);
  for (let at = 0; at < 1000; at++) add(5000 + at)();
  deadlines.setTimers();
  expect(after).toHaveBeenCalledOnce();
  expect(cancel).toHaveBeenCalledOnce();
});

test('no timer is asked for more than it can', () => {
  const { clock, deadlines, add } = begin();
  const after = vi.spyOn(clock, 'after');
  add(2 ** 40);
  deadlines.setTimers();
  expect(after.mock.lastCall?.[0]).toBe(timerDelayMsMax);
});
