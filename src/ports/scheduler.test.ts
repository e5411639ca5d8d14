import { expect, it } from 'vitest';
import { Lane, sliceUs } from './scheduler.ts';

/** A clock whose slices the test starts. */
function stepped() {
  const due: (() => void)[] = [];
  const clock = {
    nowMs: 0,
    monotonicMs: () => clock.nowMs,
    nextSlice: (callback: () => void) => void due.push(callback),
  };
  const slice = async (): Promise<void> => {
    for (const callback of due.splice(0)) callback();
    await undefined;
  };
  return { clock, due, slice };
}

it('serves more callers than fit in a slice, oldest first, and then schedules nothing', async () => {
  const { clock, due, slice } = stepped();
  const lane = new Lane(clock);
  const served: number[] = [];
  const all = [...Array(35).keys()];
  for (const at of all) void Promise.resolve(lane.take(sliceUs / 10)).then(() => served.push(at));
  await undefined;
  const counts = [served.length];
  for (; due.length > 0; counts.push(served.length)) await slice();
  expect([counts, served]).toEqual([[10, 20, 30, 35, 35], all]);
  expect(lane.take(1)).toBeUndefined();
});

it('divides a slice evenly among the lanes that wait, and gives it to the last one left', async () => {
  const { clock, slice } = stepped();
  const ran: string[] = [];
  for (const [name, count] of Object.entries({ a: 60, b: 15 })) {
    const lane = new Lane(clock);
    for (let left = count; left > 0; left--)
      void lane.run(() => {
        clock.nowMs += 0.5;
        ran.push(name);
      });
  }
  const slices: string[] = [];
  for (let left = 4; left > 0; left--) {
    slices.push(ran.splice(0).join(''));
    await slice();
  }
  expect(slices).toEqual(['aaaaaaaaaabbbbbb', 'aaaaabbbbb', 'aaaaabbbb', 'aaaaaaaaaa']);
});

it('goes on after work that throws', async () => {
  const { clock, slice } = stepped();
  const lane = new Lane(clock);
  lane.take(sliceUs);
  const outcomes = Promise.allSettled([lane.run(() => JSON.parse('')), lane.run(() => 1)]);
  await slice();
  expect((await outcomes).map(({ status }) => status)).toEqual(['rejected', 'fulfilled']);
});

it('counts overlapping periods once', () => {
  const { clock } = stepped();
  const lane = new Lane(clock);
  clock.nowMs = 3;
  for (const startMs of [0, 0, 1]) lane.spendSince(startMs);
  expect(lane.take(2_000)).toBeUndefined();
  expect(lane.take(1)).toBeInstanceOf(Promise);
});

it('a flush lifts the limit of its own lane only, and for one slice', async () => {
  const { clock, slice } = stepped();
  const lanes = [new Lane(clock), new Lane(clock)];
  const waits = () => lanes.map((lane) => lane.take(sliceUs) !== undefined);
  expect([waits(), waits()].flat()).toEqual([false, false, true, true]);
  lanes[0]!.flush();
  expect(waits()).toEqual([false, true]);
  await slice();
  expect([waits()[0], waits()[0]]).toEqual([false, true]);
});
