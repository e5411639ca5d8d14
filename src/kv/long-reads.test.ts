import { expect, test } from 'vitest';
import { Lane, sliceUs } from '../ports/scheduler.ts';
import { LongReads } from './long-reads.ts';

/** Creates reads that take three steps each, and tracks how many run concurrently. */
function reading() {
  // Each step takes a millisecond.
  const time = { nowMs: 0 };
  const scans = new Lane({ monotonicMs: () => time.nowMs, nextSlice: setImmediate });
  const reads = new LongReads(
    {
      after(_ms, callback) {
        const timer = setImmediate(callback);
        return () => clearImmediate(timer);
      },
    },
    scans,
  );
  const open = { now: 0, most: 0 };
  const read = async (answer: number, check = () => {}): Promise<number> => {
    let steps = 0;
    const long = {
      step() {
        time.nowMs++;
        if (steps === 0) open.most = Math.max(open.most, ++open.now);
        return ++steps < 3;
      },
      answer: () => answer,
      close() {
        if (steps > 0) open.now--;
      },
    };
    return (await reads.read(long, check)) ?? read(answer, check);
  };
  return { open, read, time };
}

test('runs at most 64 long reads at once, and completes the queued ones', async () => {
  const { open, read } = reading();
  const all = Array.from({ length: 200 }, (_, n) => n);
  const answers = await Promise.all(all.map((n) => read(n)));
  expect(answers).toEqual(all);
  expect(open).toEqual({ now: 0, most: 64 });
});

test('concurrent reads share one limit per turn after their first step', async () => {
  const { open, read, time } = reading();
  const answers = Promise.all(Array.from({ length: 60 }, (_, n) => read(n)));
  while (open.now > 0) {
    const beforeMs = time.nowMs;
    await new Promise(setImmediate);
    expect(time.nowMs - beforeMs).toBeLessThanOrEqual(sliceUs / 1000);
  }
  expect([(await answers).length, time.nowMs]).toEqual([60, 180]);
});

test('canceled reads do not block the rest of the queue', async () => {
  const { read } = reading();
  const all = Array.from({ length: 200 }, (_, n) => n);
  const answers = await Promise.allSettled(
    all.map((n) =>
      read(n, () => {
        if (n % 2 === 1) throw new Error('gone');
      }),
    ),
  );
  expect(answers.map(({ status }) => status)).toEqual(
    all.map((n) => (n % 2 === 1 ? 'rejected' : 'fulfilled')),
  );
});
