/** The deadlines of a server's calls, on a manual clock. */
import { expect, test, vi } from 'vitest';
import { Deadlines } from '../../src/grpc/deadlines.ts';
import { timerDelayMsMax } from '../../src/ports/clock.ts';
import { ManualClock } from '../../src/store/backends/memory/manual-clock.ts';

function begin() {
  const clock = new ManualClock(0);
  const deadlines = new Deadlines(clock);
  const passedAtMs: number[] = [];
  const add = (delayMs: number) =>
    deadlines.after(delayMs, () => passedAtMs.push(clock.monotonicMs()));
  return { clock, deadlines, passedAtMs, add };
}

test('short and long deadlines each fire once and on time', async () => {
  const { clock, passedAtMs, add } = begin();
  for (const delayMs of [5000, 201, 200, 30]) add(delayMs);
  await clock.advance(150);
  add(210);
  await clock.advance(850);
  add(300);
  await clock.advance(10_000);
  expect(passedAtMs).toEqual([30, 200, 201, 360, 1300, 5000]);
});

test('a cancelled deadline does not fire, whether it is cancelled at once or 500 ms later', async () => {
  const { clock, passedAtMs, add } = begin();
  add(1000)();
  const cancel = add(2000);
  add(3000);
  await clock.advance(500);
  cancel();
  await clock.advance(10_000);
  expect(passedAtMs).toEqual([3000]);
});

test('a thousand short calls share one timer, which is cancelled when the server closes', () => {
  const { clock, deadlines, add } = begin();
  const cancel = vi.fn();
  const after = vi.spyOn(clock, 'after').mockReturnValue(cancel);
  for (let at = 0; at < 1000; at++) add(5000 + at)();
  deadlines.setTimers();
  expect(after).toHaveBeenCalledOnce();
  expect(cancel).toHaveBeenCalledOnce();
});

test('never sets a timer beyond the maximum delay', () => {
  const { clock, deadlines, add } = begin();
  const after = vi.spyOn(clock, 'after');
  add(2 ** 40);
  deadlines.setTimers();
  expect(after.mock.lastCall?.[0]).toBe(timerDelayMsMax);
});
