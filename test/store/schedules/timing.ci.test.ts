/** When a schedule runs: daylight saving changes, missed times and retries. */
import { expect, it } from 'vitest';
import { memoryStore } from '../../../src/store.ts';

it("follows a job's local time across daylight saving changes", async () => {
  const run = async (startAt: string): Promise<string[]> => {
    const store = memoryStore({ startAt: new Date(startAt) });
    const times: string[] = [];
    const options = { timeZone: 'Europe/Berlin' };
    store.schedule('report', '30 2 * * *', ({ time }) => times.push(time.toISOString()), options);
    await store.advance(3 * 3_600_000);
    await store.close();
    return times;
  };
  // In spring there is no 2:30: it runs right after the gap, at 3:00. In autumn there are two.
  expect(await run('2026-03-29T00:00:00Z')).toEqual(['2026-03-29T01:00:00.000Z']);
  expect(await run('2026-10-25T00:00:00Z')).toEqual(['2026-10-25T00:30:00.000Z']);
});

it('after five missed hourly times, a schedule runs one, all or none of them, according to its `missed` option', async () => {
  const missed = ['latest', 'each', 'none'] as const;
  const counts: number[] = [];
  for (const rule of missed) {
    const store = memoryStore({ startAt: new Date('2026-06-01T12:30:00Z') });
    const times: Date[] = [];
    const begin = () =>
      store.schedule('hourly', '0 * * * *', ({ time }) => times.push(time), { missed: rule });
    const first = begin();
    await store.advance(1_000);
    await first.stop();
    await store.advance(5 * 3_600_000);
    begin();
    await store.advance(1_000);
    counts.push(times.length);
    await store.advance(3_600_000);
    expect(times.at(-1)?.toISOString()).toBe('2026-06-01T18:00:00.000Z');
    await store.close();
  }
  expect(counts).toEqual([1, 5, 0]);
});

it('a schedule retries a failing run, and then records it as failed', async () => {
  const store = memoryStore({ startAt: new Date('2026-06-01T12:00:00Z') });
  const attempts: number[] = [];
  store.schedule('bad', '0 * * * *', ({ attempt }) => {
    attempts.push(attempt);
    throw new Error('no disk');
  });
  await store.advance(3_600_000 + 30_000);
  expect(attempts).toEqual([1, 2, 3]);
  const [job] = await store.jobs();
  expect(job).toMatchObject({
    name: 'bad',
    last: { time: '2026-06-01T13:00:00.000Z', attempts: 3, error: 'no disk' },
    next: '2026-06-01T14:00:00.000Z',
  });
  const figures = (await store.metrics())
    .split('\n')
    .filter((line) => line.startsWith('quorate_schedule'));
  expect(figures).toEqual([
    `quorate_schedule_last_run_timestamp_seconds{schedule="bad",runner="instance 1"} ${Date.UTC(2026, 5, 1, 13, 0, 11) / 1000}`,
    'quorate_schedule_last_run_failed{schedule="bad"} 1',
    `quorate_schedule_next_run_timestamp_seconds{schedule="bad"} ${Date.UTC(2026, 5, 1, 14) / 1000}`,
  ]);
  await store.close();
});
