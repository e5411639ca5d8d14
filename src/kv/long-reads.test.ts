import { expect, test } from 'vitest';
import { LongReads } from './long-reads.ts';

/** Creates reads that take three steps each, and tracks how many run concurrently. */
function reading() {
  const reads = new LongReads({
    after(_ms, callback) {
      const timer = setImmediate(callback);
      return () => clearImmediate(timer);
    },
  });
  const open = { now: 0, most: 0 };
  const read = async (answer: number, check = () => {}): Promise<number> => {
    let steps = 0;
    const long = {
      step() {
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
  return { open, read };
}

test('runs at most 64 long reads at once, and completes the queued ones', async () => {
  const { open, read } = reading();
  const all = Array.from({ length: 200 }, (_, n) => n);
  const answers = await Promise.all(all.map((n) => read(n)));
  expect(answers).toEqual(all);
  expect(open).toEqual({ now: 0, most: 64 });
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
