/** Durable steps: replay, races, suspension, interruption and limits. */

import { expect, it } from 'vitest';
import { forgetWarnings } from '../../../src/base/warnings.ts';
import { type ItemRun, json, memoryStore, type QueueOptions } from '../../../src/store.ts';
import { allowMisplacedCalls, withoutExactResults } from '../support/lenient-runs.ts';
import {
  failing,
  forever,
  losingReply,
  numbers,
  oversized,
  rejects,
  rig,
  whenAborted,
} from '../support/rig.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

/** Starts a worker on the item `a`. */
async function running(
  handler: (run: ItemRun, t: ReturnType<typeof rig>) => unknown,
  options: QueueOptions = {},
) {
  const t = rig('native', options);
  await t.queue.push(0, { id: 'a' });
  void t.queue.work((_, run) => (run.id === 'a' ? handler(run, t) : 'other'));
  await t.pass(0);
  return { ...t, item: async () => (await t.remote.get('a'))! };
}

it("get() lists an item's steps, sleeps and waits with their times, and a step keeps its id when it is retried", async () => {
  const t = await running(async (run, { seen, sleep }) => {
    for (const at of [0, 1]) {
      await run.step('x/y', async ({ id }) => {
        await sleep(10);
        if (seen.push(id) === 2) throw new Error('once');
        return at;
      });
    }
    await run.sleep('x/y', 100);
    await run.waitFor('x/y');
  });
  const startMs = t.store.now().getTime();
  const at = (ms: number) => new Date(startMs + ms);
  await t.pass(2_000);
  expect(t.seen).toEqual(['q/a/x%2Fy/0', 'q/a/x%2Fy/1', 'q/a/x%2Fy/1']);
  const name = 'x/y';
  expect((await t.item()).steps).toEqual([
    { name, kind: 'step', by: 'i1', startedAt: at(0), endedAt: at(10), result: 0 },
    { name, kind: 'step', by: 'i1', startedAt: at(1_020), endedAt: at(1_030), result: 1 },
    { name, kind: 'sleep', startedAt: at(1_030), endedAt: at(1_130), wakeAt: at(1_130) },
    { name, kind: 'wait', startedAt: at(1_130) },
  ]);
  expect([t.sent('journal'), t.sent('suspend'), t.sent('resume')]).toEqual([2, 2, 0]);
  expect(await t.queue.size()).toBe(1);
});

it("a replay reuses recorded step results by name when the handler's new code adds and reorders steps", async () => {
  let names = ['a', 'b'];
  const t = await running(async (run, { seen }) => {
    const results: number[] = [];
    for (const name of names) results.push(await run.step(name, () => seen.push(name)));
    await run.sleep('deploy', 10);
    return results;
  });
  names = ['b', 'new', 'a'];
  expect(await t.within(10, t.queue.result('a'))).toEqual([2, 3, 1]);
});

it('waitFor() receives the events of its name in order, and a sleep of that name or a timed-out wait consumes none', async () => {
  const t = await running(async (run) => {
    const expired = await run.waitFor('e', { timeoutMs: 10 });
    await run.sleep('e', 100);
    await run.sleep('f', -5);
    const events = [expired, await run.waitFor('none', { timeoutMs: -1 })];
    for (const name of ['f', 'e', 'e', 'e']) events.push(await run.waitFor(name));
    return events;
  });
  await t.pass(10);
  for (const [at, name] of ['e', 'e', 'f'].entries())
    expect(await t.remote.send('a', name, at)).toBe(true);
  await t.pass(100);
  await t.remote.send('a', 'unrelated');
  await t.pass(0);
  expect(t.sent('suspend')).toBe(3);
  await t.remote.send('a', 'e', 3);
  expect(await t.queue.result('a')).toEqual([null, null, 2, 0, 1, 3]);
  expect([await t.queue.send('a', 'e'), await t.queue.send('unknown', 'e')]).toEqual([
    false,
    false,
  ]);
});

it('waitFor() receives an event that arrives just before the worker suspends the item', async () => {
  const t = await running((run, { inject, remote }) => {
    inject('suspend', (send) => remote.send('a', 'e', 1).then(send));
    return run.waitFor('e');
  });
  expect(await t.item()).toMatchObject({ result: 1, attempts: 1 });
});

it.each([
  [50, 'sleep'],
  [150, 'step'],
])(
  'a replay keeps the winner of a race between a step and a sleep of %i ms',
  async (sleepMs, winner) => {
    const t = await running(async (run, { seen, sleep }) => {
      const step = run.step('slow', () => sleep(100).then(() => 'step'));
      seen.push(await Promise.race([step, run.sleep('limit', sleepMs).then(() => 'sleep')]));
      await run.sleep('replay', sleepMs < 100 ? 100 : 10);
    });
    await t.within(200, t.queue.result('a'));
    expect(t.seen).toEqual([winner, winner]);
  },
);

it('the shorter of two racing sleeps wins when both ended while the queue was paused', async () => {
  const t = await running((run) =>
    Promise.race([200, 100].map((ms) => run.sleep(`${ms}`, ms).then(() => ms))),
  );
  await t.queue.pause();
  await t.pass(300);
  await t.queue.resume();
  expect(await t.queue.result('a')).toBe(100);
});

it.each(['returns', 'steps', 'locks'])(
  'an item completes in one attempt when its handler awaits I/O outside a step after a race (variant: %s)',
  async (then) => {
    forgetWarnings();
    const t = await running(async (run, { sleep, store }) => {
      const race = async () => {
        await Promise.race([run.waitFor('never'), run.sleep('limit', 10)]);
        await sleep(100);
      };
      await (then === 'locks' ? store.lock('l', race) : race());
      if (then === 'steps') await run.step('next', () => sleep(500));
    });
    await t.pass(1_000);
    expect(await t.item()).toMatchObject({ state: 'completed', attempts: 1 });
    expect([t.sent('resume'), t.logged().length]).toEqual([then === 'returns' ? 0 : 1, 1]);
  },
);

it.each([
  [30_000, 300],
  [250, 200],
])(
  'a worker suspends an item before its visibility timeout of %i ms when the handler awaits I/O between starting and awaiting a waitFor()',
  async (visibilityMs, lingerMs) => {
    const t = await running(
      async (run, { sleep }) => {
        const approval = run.waitFor('approval');
        await sleep(100);
        await run.step('ask', () => {});
        await approval;
      },
      { visibilityMs },
    );
    await t.pass(199 + lingerMs);
    expect(await t.item()).toMatchObject({ state: 'running' });
    await t.pass(1);
    expect(await t.item()).toMatchObject({ state: 'sleeping', steps: [{}, { name: 'ask' }] });
  },
);

it('a handler that returns after it was suspended keeps its result and writes, and does not run again', async () => {
  const t = await running(async (run, { sleep, seen }) => {
    seen.push('run');
    await Promise.race([run.sleep('long', 5_000), sleep(100)]);
    run.writes.put('k', 'written');
    return 'late';
  });
  await t.pass(100);
  expect(await t.item()).toMatchObject({ state: 'completed', result: 'late', attempts: 1 });
  expect([t.seen, await t.store.get('k')]).toEqual([['run'], 'written']);
});

it('an item stays asleep, with a warning, when a timeout around its whole handler throws', async () => {
  const t = await running((run, { sleep }) =>
    Promise.race([run.sleep('long', 5_000), sleep(100).then(() => Promise.reject('timeout'))]),
  );
  await t.pass(1_000);
  expect([(await t.item()).state, t.logged()]).toMatchObject(['sleeping', [{ err: 'timeout' }]]);
});

it('a handler releases its locks when it is suspended inside store.lock(), and takes them again when it resumes', async () => {
  const t = await running(async (run, { store, seen, sleep }) => {
    try {
      return await store.lock('l', async () => {
        await store.lock('unrelated', () => sleep(1));
        return store.once('o', () => run.waitFor('e'));
      });
    } finally {
      seen.push('finally');
    }
  });
  await t.pass(1);
  await t.other.lock('l', () => {}, { waitMs: 0 });
  await t.remote.send('a', 'e', 7);
  expect(await t.within(1, t.queue.result('a'))).toBe(7);
  expect(t.seen).toEqual(['finally']);
  await t.within(0, t.store.close());
});

it("a lock held around queue.work() stays held when one of that worker's items is suspended", async () => {
  const t = await running(forever);
  const inner = t.store.queue('inner');
  await inner.push(1);
  void t.store.lock('l', () => inner.work((_, run) => run.sleep('s', 100)));
  await t.pass(10);
  await rejects(
    t.other.lock('l', () => {}, { waitMs: 0 }),
    'lock-taken',
  );
});

it('an item times out, and its worker goes on to the next item, when the handler calls waitFor() inside a step', async () => {
  allowMisplacedCalls();
  const t = await running((run) => run.step('outer', () => run.waitFor('inner')), {
    attempts: 1,
    visibilityMs: 100,
  });
  const next = await t.queue.push(1);
  await t.pass(30_099);
  expect(await t.queue.counts()).toMatchObject({ failed: 1, waiting: 1 });
  await t.within(1, t.queue.result(next));
  expect(t.logged()).toMatchObject([
    { err: { code: 'timeout' } },
    { abandonAfterMs: 60_000 },
    { queue: 'q', id: 'a' },
  ]);
});

it.each(['shutdown', 'cancel'])(
  'a handler runs neither its catch block nor another step when it is interrupted by a %s',
  async (cause) => {
    const t = await running(async (run, { seen, sleep }) => {
      await Promise.all([
        run.step('stops', ({ signal }) => whenAborted(signal)),
        run
          .step('finishes', () => sleep(100))
          .then(() => run.step('next', () => seen.push('next'))),
        run.waitFor('e'),
      ]).catch(() => seen.push('catch'));
    });
    await t.within<unknown>(100, cause === 'cancel' ? t.remote.cancel('a') : t.store.close());
    await t.pass(30_000);
    expect([t.seen, t.logged()]).toEqual([[], []]);
    expect(await t.item()).toMatchObject(
      cause === 'cancel'
        ? {
            state: 'cancelled',
            steps: [{ name: 'e' }, { name: 'stops', attempts: 1 }, { name: 'finishes' }],
          }
        : { state: 'waiting', attempts: 0, steps: [{ name: 'e' }, { name: 'finishes' }] },
    );
  },
);

it('a running step is still recorded when a concurrent step throws, and retry() does not rerun it', async () => {
  const t = await running(
    async (run, { seen, sleep, now }) => {
      await Promise.all([
        run.step('slow', () => sleep(100 * seen.push('slow'))).then(() => run.step('next', now)),
        run.step('bad', ({ writes }) => {
          writes.put(`at ${now()}`, '');
          if (now() === 0) throw new Error('bad');
        }),
      ]);
      return run.waitFor('e');
    },
    { attempts: 1 },
  );
  await t.pass(100);
  expect(await t.item()).toMatchObject({ state: 'failed', steps: [{ name: 'slow' }] });
  await t.queue.send('a', 'e', 1);
  await t.queue.retry('a');
  expect(await t.queue.result('a')).toBe(1);
  expect([t.seen, await t.store.get('at 0'), await t.store.get('at 100')]).toEqual([
    ['slow'],
    undefined,
    '',
  ]);
});

it("each recorded step renews the item's visibility timeout, even when the storage quota is exceeded", async () => {
  const t = await running(
    async (run, { sleep }) => {
      for (const at of numbers(3))
        await run.step('s', ({ writes }) => sleep(80).then(() => writes.put('k', `${at}`)));
    },
    { visibilityMs: 100, attempts: 1 },
  );
  t.cluster.setFull(true);
  await rejects(t.queue.send('a', 'e'), 'no-space');
  await t.within(240, t.queue.result('a'));
});

it("a step's writes are committed once when the request that records the step is sent again", async () => {
  const t = await running(async (run, { inject, store }) => {
    inject('step', losingReply);
    inject('step', failing('outcome-unknown'));
    return run.step('s', ({ writes }) => writes.push(store.queue('mails'), 1));
  });
  expect(await t.within(200, t.queue.result('a'))).toEqual(expect.any(String));
  expect(await t.store.queue('mails').size()).toBe(1);
  expect(t.logged()).toMatchObject([{ queue: 'q', id: 'a' }]);
});

it('step(), sleep(), waitFor() and send() reject invalid arguments, and results or events over the size limits', async () => {
  withoutExactResults();
  const largest = 'x'.repeat(256 * 1024 - 2);
  const t = await running(async (run, { queue }) => {
    await rejects(
      run.step('', () => {}),
      'invalid-name',
    );
    await rejects(run.step('s', 1 as never), 'invalid-config');
    await rejects(run.step('s', oversized), 'step-limit');
    for (const ms of ['1' as never, Number.NaN])
      await rejects(run.sleep('s', ms), 'invalid-config', 'durationMs');
    await rejects(run.waitFor('s', { timeoutMs: Number.NaN }), 'invalid-config', 'timeoutMs');
    await rejects(
      Promise.all([1, 2].map(() => run.step('twin', () => {}))),
      'invalid-name',
      'twin',
    );
    await rejects(queue.send('a', 'big', `${largest}x`), 'step-limit', 'big');
    await queue.send('a', 'big', largest);
    for (const _ of numbers(127)) await run.step('big', () => largest);
  });
  const { state, attempts, error, steps } = await t.item();
  expect([state, attempts, steps.length, error]).toEqual([
    'failed',
    1,
    128, // with the caught failure of "s"
    expect.stringContaining('33554432'),
  ]);
});

it('an item rejects a further step or event with step-limit when it has 10,000 steps or 1,000 events', async () => {
  const t = await running(async (run, { queue, seen }) => {
    await Promise.all(numbers(1_000).map(() => queue.send('a', 'e')));
    await rejects(queue.send('a', 'e'), 'step-limit', '1000 events');
    await Promise.all(numbers(10_000).map((at) => run.step(`${at}`, () => {})));
    await run.step('excess', () => seen.push('ran'));
  });
  await rejects(t.queue.result('a'), 'item-failed', 'excess');
  expect(t.seen).toEqual([]);
});

it('another worker resumes an item after its recorded steps when the first crashes, and suspending it uses no attempt and runs no `finally` block', async () => {
  const store = memoryStore();
  const doomed = store.another();
  const seen: string[] = [];
  const order = async (_: unknown, run: ItemRun): Promise<unknown> => {
    const date = await run.step('charge', ({ writes }) => {
      writes.put('charges', String(seen.push('charge')));
      return new Date(0);
    });
    if (run.attempt === 1) return doomed.crash();
    try {
      const events = [
        await run.waitFor('early'),
        await run.waitFor('late'),
        await run.waitFor('none', { timeoutMs: 1_000 }),
      ];
      await run.sleep('cool-off', 5_000);
      return [date, ...events, run.attempt];
    } finally {
      seen.push('finally');
    }
  };
  const queue = store.queue('q');
  const id = await queue.push(1);
  await queue.send(id, 'early', 'a');
  void doomed.queue('q').work(order);
  await store.advance(0);
  void queue.work(order);
  await store.advance(20_000);
  await queue.send(id, 'late', 'b');
  await store.advance(5_999);
  expect(await queue.get(id)).toMatchObject({ state: 'sleeping' });
  await store.advance(1);
  expect(await queue.result(id)).toEqual([new Date(0).toISOString(), 'a', 'b', null, 2]);
  expect(seen).toEqual(['charge', 'finally']);
  expect(await store.get('charges')).toBe('1');
});

it('a worker records a running step before it suspends the item for a concurrent sleep, and fails the item when a step result is too large', async () => {
  withoutExactResults();
  const cluster = new VirtualCluster('native');
  const queue = cluster.open().queue('q', json<string>());
  const seen: unknown[] = [];
  const id = await queue.push('');
  void queue.work(async (_, run) => {
    await Promise.all([
      run.sleep('nap', 500),
      run.step('slow', () => cluster.sleep(seen.push('slow') * 100)),
    ]);
    await run.step('large', () => 'x'.repeat(300_000));
  });
  await expect(cluster.within(500, queue.result(id))).rejects.toThrow('the limit is 262144');
  expect(seen).toEqual(['slow']);
});

it('an item fails without rerunning the step when a step returns too much', async () => {
  withoutExactResults();
  const cluster = new VirtualCluster('native');
  const queue = cluster.open().queue('q');
  let charges = 0;
  void queue.work((_, run) => run.step('charge', () => ++charges && oversized()));
  const result = queue.result(await queue.push(1));
  await expect(cluster.within(60_000, result)).rejects.toThrow(
    'step "charge" has 300002 characters',
  );
  expect(charges).toBe(1);
});

it('a large run of a plain queue is replayed after each sleep', async () => {
  const t = await running(async (run, { seen }) => {
    seen.push('run');
    for (const _ of numbers(10)) await run.step('s', () => 'x'.repeat(250_000));
    await run.sleep('rest', 10);
  });
  await t.pass(10);
  expect([await t.item(), t.seen]).toMatchObject([
    { state: 'completed', attempts: 1 },
    ['run', 'run'],
  ]);
});
