/** How long the output of a finished item is kept. */
import { expect, it } from 'vitest';
import { json, type QueueOptions } from '../../../src/store.ts';
import { outputRig, Page } from '../support/output-rig.ts';
import { fail, numbers, rejects, rig } from '../support/rig.ts';

const dayMs = 86_400_000;

async function finished(options: QueueOptions = {}) {
  const t = await outputRig(options);
  const stop = new AbortController();
  const write = (_: unknown, { output }: { output: { write(value: string): Promise<void> } }) =>
    output.write('x'.repeat(10_000));
  void t.queue.work(write, { signal: stop.signal });
  await t.pass(10);
  stop.abort();
  t.cluster.crash(t.store);
  return t;
}

it('keeps an output for a day, and then leaves no record', async () => {
  const t = await finished({ keepCompleted: { ageMs: 2 * dayMs } });
  await t.pass(dayMs - 100);
  expect((await t.read()).log).toHaveLength(2);
  await t.pass(2_000);
  await rejects(t.remote.outputSoFar('a'), 'item-not-found', 'raise keepOutput');
  expect(t.records().filter((key) => key.includes('output'))).toEqual([]);
});

it.each([{ ageMs: 0 }, { count: 0 }, { bytes: 5_000 }])(
  'keeps it for a minute despite %o, also without its item',
  async (keepOutput) => {
    const t = await finished({ keepOutput, keepCompleted: { count: 0 } });
    await t.pass(59_000);
    expect(await t.remote.get('a')).toBeUndefined();
    expect((await t.read()).log).toHaveLength(2);
    await t.pass(2_000);
    await rejects(t.remote.outputSoFar('a'), 'item-not-found');
    expect(t.stored()).toEqual([]);
  },
);

it('applies a lowered keepOutput to existing outputs, and an absent one changes nothing', async () => {
  const t = await finished({ keepOutput: { ageMs: Number.POSITIVE_INFINITY } });
  await t.other.queue('q', json(), { concurrency: 5 }).push(0);
  await t.pass(3 * dayMs);
  expect((await t.read()).log).toHaveLength(2);
  void t.other.queue('q', json(), { keepOutput: { ageMs: dayMs } }).work(() => {});
  await t.pass(10);
  expect(t.stored()).toEqual([]);
});

it('keeps the newest outputs of all queues within an eighth of the quota', async () => {
  const t = rig();
  t.cluster.memory.quotaBytes = 8 * 25_000;
  for (const at of numbers(4)) {
    const queue = t.store.queue(`q${at % 2}`);
    void queue.work((_, { output }) => output.write('x'.repeat(10_000)));
    await queue.push(0, { id: `${at}` });
    await t.pass(10);
  }
  await t.pass(62_000);
  const heads = t.records().filter((key) => key.startsWith('#output/'));
  expect(heads).toEqual(['#output/q0/2', '#output/q1/3']);
});

it.each([{}, { keepCompleted: { count: 0 } }])('discard() erases it (%o)', async (options) => {
  const t = await finished(options);
  expect(await t.remote.discard('a')).toBe(true);
  await rejects(t.remote.outputSoFar('a'), 'item-not-found');
  expect(t.records().filter((key) => key.includes('output'))).toEqual([]);
});

it.each(['is slow', 'is awaited', 'is cancelled', 'finds the store full'])(
  'ends for the reader of an item that writes nothing, %s, and is deleted at once',
  async (how) => {
    const t = rig();
    await t.queue.push(0, { id: 'a', keepCompleted: false });
    const following = new Page().follow(t.remote, 'a');
    const result = how === 'is awaited' && t.queue.result('a');
    t.cluster.setFull(how === 'finds the store full');
    await t.pass(how === 'is slow' ? 60_000 : 0);
    if (how === 'is cancelled') await t.queue.cancel('a');
    else void t.queue.work(() => {});
    const [{ log, error }] = await t.within(100, Promise.all([following, result]));
    const state = how === 'is cancelled' ? 'cancelled' : 'completed';
    expect([log, error]).toEqual([[`end ${state}`], undefined]);
  },
);

it.each([{ output: json() }, { keepOutput: { count: 9 } }, {}])(
  'keeps the end of such an item for later readers only if the queue is meant for output (%o)',
  async (options) => {
    const t = rig('native', { ...options, keepCompleted: { count: 0 } });
    void t.queue.work((value, { output }) => value && output.write(value));
    for (const value of [1, 0]) await t.within(10, t.queue.push(value, { id: `${value}` }));
    await t.pass(59_000);
    const { log, error } = await t.within(0, new Page().follow(t.remote, '0'));
    expect([log, Object(error).code]).toEqual(
      Object.keys(options).length > 0 ? [['end completed'], undefined] : [[], 'item-not-found'],
    );
  },
);

it('stores and sends nothing for a reader of an item that is kept', async () => {
  const t = rig();
  await t.queue.push(0, { id: 'a' });
  void t.queue.work(() => t.sleep(10));
  expect((await t.within(100, new Page().follow(t.queue, 'a'))).log).toEqual(['end completed']);
  expect([t.sent('output-open'), t.records().filter((key) => /output/.test(key))]).toEqual([0, []]);
});

it.each([false, true])(
  'a retry after the expiry has a whole output or none (recorded chunks: %s)',
  async (isRecorded) => {
    const t = await outputRig({ attempts: 1, keepOutput: { ageMs: 0 } });
    let failures = 1;
    void t.flow.work(async (_, run) => {
      await run.step('a', ({ output }) => (isRecorded ? output.write('a') : undefined));
      await run.step('b', ({ output }) =>
        output.write('b').then(() => (failures-- > 0 ? fail() : 0)),
      );
    });
    await t.pass(62_000);
    await t.flow.retry('a');
    await t.within(100, t.flow.result('a'));
    const { log, error } = await t.read();
    expect([log, Object(error).code]).toEqual(
      isRecorded ? [[], 'item-not-found'] : [['b', 'end completed'], undefined],
    );
  },
);
