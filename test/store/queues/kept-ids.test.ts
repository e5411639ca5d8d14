/** A chosen id stays taken for `keepCompleted.ageMs`, although the default limits have removed its item. */

import { describe, expect, it } from 'vitest';
import { json, type QueueOptions } from '../../../src/store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { items, numbers, rejects, rig } from '../support/rig.ts';

const hourMs = 3_600_000;
const large = 'x'.repeat(2 ** 20);
type Rig = ReturnType<typeof rig>;

/** Completes more than the default `bytes`. */
async function crowdOut(
  t: Rig,
  queue = t.queue,
  idOf = (_: number): string | undefined => undefined,
) {
  for (const at of numbers(33)) {
    const id = idOf(at);
    await queue.result(await queue.push(large, id === undefined ? {} : { id }));
  }
}

/** A queue whose item `order` has completed, and is no longer retained. */
async function crowded(options: QueueOptions = {}, id = 'order', prepare = (_: Rig): void => {}) {
  const t = rig('native', options);
  prepare(t);
  void t.queue.work((value, run) => void (value === 'order' && t.seen.push(run.id)), {
    concurrency: 100,
  });
  await t.within(1_000, t.queue.push('order', { id }));
  await crowdOut(t);
  expect(await t.queue.get(id)).toBeUndefined();
  const runsAfterRepeat = async () => {
    await t.within(1_000, t.queue.push('order', { id }));
    return t.seen.length;
  };
  return { ...t, runsAfterRepeat };
}

describe('a repeated push', () => {
  it.each([
    [{}, 24],
    [{ keepCompleted: { ageMs: 48 * hourMs } }, 48],
    [{ keepCompleted: { count: Number.POSITIVE_INFINITY } }, 24],
  ])(
    'with %j does nothing for %i hours, and then leaves nothing behind',
    async (options, hours) => {
      const t = await crowded(options);
      expect(await t.runsAfterRepeat()).toBe(1);
      t.cluster.crash(t.store);
      await t.pass(hours * hourMs - 10_000);
      await rejects(t.remote.push(1, { id: 'order', ifExists: 'throw' }), 'item-exists');
      await t.pass(20_000);
      expect(t.records().filter((key) => key.startsWith('#kept-id'))).toEqual(['#kept-id-space']);
      await t.remote.push(1, { id: 'order', ifExists: 'throw' });
    },
  );

  it('does nothing after more than the default count', async () => {
    const t = rig();
    void t.queue.work((value) => void (value === 'order' && t.seen.push(1)), { concurrency: 250 });
    await t.within(10, t.queue.push('order', { id: 'order' }));
    for (const _ of numbers(101)) await t.queue.pushMany(items(100));
    await t.pass(10);
    expect(await t.queue.get('order')).toBeUndefined();
    await t.within(10, t.queue.push('order', { id: 'order' }));
    expect(t.seen).toEqual([1]);
  });

  it('does nothing if the chosen id looks generated', async () => {
    expect(await (await crowded({}, '001798761600000-abc')).runsAfterRepeat()).toBe(1);
  });

  it.each([{ count: 5 }, { bytes: 2 ** 20 * 8 }, { bytes: 2 ** 20 * 32 }])(
    'runs again if the program has set %j',
    async (keepCompleted) => {
      expect(await (await crowded({ keepCompleted })).runsAfterRepeat()).toBe(2);
    },
  );

  it('runs again before the level is active', async () => {
    const t = await crowded({}, 'order', ({ cluster }) => {
      cluster.memory.features = featuresBefore('release-0.9');
    });
    expect(await t.runsAfterRepeat()).toBe(2);
  });

  it.each<[string, (t: Rig) => Promise<unknown>, number]>([
    ['discard()', async (t) => expect(await t.queue.discard('order')).toBe(true), 2],
    ['purge()', (t) => t.queue.purge('completed'), 2],
    ['a purge of older items', (t) => t.queue.purge('completed', { olderThanMs: 500 }), 2],
    ['a purge that spares it', (t) => t.queue.purge('completed', { olderThanMs: hourMs }), 1],
    ['a purge of another state', (t) => t.queue.purge('cancelled'), 1],
    [
      'a lower count',
      (t) => t.other.queue('q', json(), { keepCompleted: { count: 0 } }).push(1),
      2,
    ],
  ])('after %s', async (_, free, runs) => {
    const t = await crowded();
    await t.within(10, free(t));
    expect(await t.runsAfterRepeat()).toBe(runs);
  });

  it.each(['replace', 'replace-finished'] as const)('with %s runs once more', async (ifExists) => {
    const t = await crowded();
    await t.within(10, t.queue.push('order', { id: 'order', ifExists }));
    expect([await t.runsAfterRepeat(), await t.queue.discard('order')]).toEqual([2, true]);
    expect(await t.runsAfterRepeat()).toBe(3);
  });
});

it('waiting for an id whose item is gone fails at once, also in a workflow', async () => {
  const t = await crowded();
  await rejects(t.within(0, t.remote.result('order')), 'answer-not-kept', 'no longer retained');
  const flow = t.store.workflow('w');
  void flow.work((_, run) => run.invoke('child', t.queue, 'order', { id: 'order' }).then(String));
  await rejects(
    t.within(10, flow.result(await flow.push(1, { attempts: 1 }))),
    'item-failed',
    'no longer retained',
  );
  expect(t.seen).toHaveLength(1);
});

it("frees the store's oldest ids beyond an eighth of the quota, with an error and a metric", async () => {
  // Each id counts for about 90 bytes.
  const t = await crowded({}, 'order', ({ cluster }) => {
    cluster.memory.quotaBytes = 8 * 200;
  });
  await t.pass(1_000);
  const busy = t.store.queue('busy');
  void busy.work(() => {});
  await crowdOut(t, busy, (at) => `id-${at}`);
  expect(t.cluster.lines).toMatchObject([
    { text: expect.stringContaining('freed the id "order" of queue "q"') },
  ]);
  expect(await t.store.metrics()).toContain('quorate_queue_ids_freed_early_total{queue="q"} 1');
  expect(await t.runsAfterRepeat()).toBe(2);
  await rejects(busy.push(1, { id: 'id-0', ifExists: 'throw' }), 'item-exists');
});
