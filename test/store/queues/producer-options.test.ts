/** The retry options of the queue object that pushes an item. */

import { expect, it } from 'vitest';
import { type ItemOptions, json, type QueueOptions } from '../../../src/store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { fail, rig } from '../support/rig.ts';

const hourMs = 3_600_000;

/** The times, in seconds, at which a failing item starts within a minute. */
async function starts(
  t: ReturnType<typeof rig>,
  worker: QueueOptions = {},
  item: ItemOptions = {},
) {
  await t.queue.push(1, item);
  const firstMs = t.now();
  void t.other.queue('q', json(), worker).work(() => {
    t.seen.push((t.now() - firstMs) / 1_000);
    return fail();
  });
  await t.pass(60_000);
  return t.seen;
}

it.each<[QueueOptions, QueueOptions, ItemOptions, number[]]>([
  [{ attempts: 1 }, {}, {}, [0]],
  [{ attempts: 3, retryMs: 5_000, backoff: 'fixed' }, {}, {}, [0, 5, 10]],
  [{ attempts: 2, retryMs: 5_000 }, { attempts: 3 }, {}, [0, 5, 15]],
  [{ attempts: 2 }, { attempts: 5 }, {}, [0, 1, 3, 7, 15]],
  [{ attempts: 3, backoff: 'fixed' }, { backoff: 'exponential' }, {}, [0, 1, 3]],
  [{ attempts: 1 }, {}, { attempts: 2 }, [0, 1]],
])(
  'a producer with %j, a worker with %j and a push with %j',
  async (producer, worker, item, times) => {
    expect(await starts(rig('native', producer), worker, item)).toEqual(times);
  },
);

it('yield to a worker that sets its own only after the item has failed', async () => {
  const t = rig('native', { attempts: 2 });
  const stop = new AbortController();
  await t.queue.push(1, { id: 'a' });
  void t.other.queue('q').work(fail, { signal: stop.signal });
  await t.pass(5_000);
  stop.abort();
  await t.pass(100);
  expect(await t.queue.retry('a')).toBe(true);
  void t.other.queue('q', json(), { attempts: 3 }).work((_, { attempt }) => {
    t.seen.push(attempt);
    return fail();
  });
  await t.pass(60_000);
  expect(t.seen).toEqual([1, 2, 3]);
});

it('apply to the steps of a workflow, and to what a handler pushes', async () => {
  const t = rig();
  void t.other.workflow('w').work((_, run) =>
    run.step('s', () => {
      t.seen.push(1);
      return fail();
    }),
  );
  void t.queue.work(
    (_, { writes }) => void writes.push(t.store.workflow('w', json(), { attempts: 1 }), 1),
  );
  await t.within(60_000, t.queue.push(1));
  expect(t.seen).toEqual([1]);
});

it.each(['level 0.8', 'plain etcd'])(
  "are left out on %s, where the worker's apply",
  async (where) => {
    const t = rig(where === 'plain etcd' ? 'optimistic' : 'native', { attempts: 1 });
    t.cluster.memory.features = featuresBefore('release-0.9');
    expect(await starts(t)).toHaveLength(5);
  },
);

it('a retryMs above an hour is not cut, and does not double', async () => {
  const t = rig('native', { retryMs: 2 * hourMs }, { sessionTtlMs: hourMs });
  void t.queue.work(() => {
    t.seen.push(t.now() / hourMs);
    return fail();
  });
  await t.within(5 * hourMs, t.queue.push(1));
  expect(t.seen).toEqual([0, 2, 4]);
});
