/** `run.race()`: what happens to its losers, and what it reports about them. */

import { describe, expect, expectTypeOf, it } from 'vitest';
import { forgetWarnings } from '../../../src/base/warnings.ts';
import { PermanentError, type WorkflowRun } from '../../../src/store.ts';
import { allowMisplacedCalls } from '../support/lenient-runs.ts';
import { fail, forever, oversized, rejects, whenAborted } from '../support/rig.ts';
import { running, type workflowRig } from '../support/workflow-rig.ts';

type Rig = ReturnType<typeof workflowRig>;
type Contender = (run: WorkflowRun, t: Rig) => unknown;

/** Races a branch against a deadline of 100 ms, and replays the race once. */
const against = (contender: Contender) => async (run: WorkflowRun, t: Rig) => {
  const { winner, succeeded, unknown } = await run.race('r', {
    work: () => contender(run, t),
    late: () => run.sleep('deadline', 100),
  });
  const returnedMs = await run.step('returned', t.now);
  await run.sleep('replay', 10_000);
  return { winner, succeeded, unknown, returnedMs };
};
const late = { winner: 'late', succeeded: [], unknown: [], returnedMs: 100 };

describe('a loser', () => {
  it.each<[string, Contender, object]>([
    [
      'that backs off gets no further attempt',
      (run, t) => run.step('s', () => (t.seen.push(0) > 1 ? 1 : fail())),
      {},
    ],
    [
      'that rejects after its signal is unknown',
      (run) => run.step('s', ({ signal }) => whenAborted(signal)),
      { unknown: ['s'] },
    ],
    [
      'that ignores its signal is awaited, and starts nothing more',
      async (run, t) => {
        await run.step('pack', () => {});
        await run.step('ship', () => t.sleep(500));
        await run.step('mail', () => t.seen.push(0, 0));
      },
      { succeeded: ['pack', 'ship'], returnedMs: 500 },
    ],
    [
      'that times out is unknown',
      (run) => run.step('s', forever, { timeoutMs: 300 }),
      { unknown: ['s'], returnedMs: 300 },
    ],
    [
      'that timed out before its backoff is unknown',
      (run) => run.step('s', forever, { timeoutMs: 50 }),
      { unknown: ['s'] },
    ],
    [
      'whose result cannot be stored has succeeded',
      (run, t) => run.step('s', () => t.sleep(200).then(oversized)),
      { succeeded: ['s'], returnedMs: 200 },
    ],
    [
      'is stopped inside a map',
      (run, t) =>
        run.map('m', [50, 500], (ms) =>
          run.step('s', ({ signal }) => Promise.race([t.sleep(ms), whenAborted(signal)])),
        ),
      { succeeded: ['s'], unknown: ['s'] },
    ],
  ])('%s', async (_, contender, outcome) => {
    const t = await running(against(contender));
    expect(await t.within(20_000, t.flow.result('a'))).toEqual({ ...late, ...outcome });
    expect(t.seen.length).toBeLessThanOrEqual(1);
  });

  it('that a crash cut off is unknown, and does not run again', async () => {
    const handler = against((run, t) => run.step('ship', () => t.seen.push(0) && forever()));
    const t = await running(handler);
    t.cluster.crash(t.store);
    const next = t.other.workflow('w');
    void next.work((_, run) => handler(run, t));
    expect(await t.within(20_000, next.result('a'))).toMatchObject({
      winner: 'late',
      unknown: ['ship'],
    });
    expect(t.seen).toEqual([0]);
  });

  it.each<[string, (signal: AbortSignal, t: Rig) => unknown, object]>([
    ['obeys its signal', (signal) => whenAborted(signal), { unknown: ['c'] }],
    ['finishes anyway', (_, t) => t.sleep(700), { succeeded: ['c'], returnedMs: 700 }],
    ['hangs', forever, { unknown: ['c'], returnedMs: 30_100 }],
  ])('waits for its cancelled child, whose handler %s', async (_, handle, outcome) => {
    const t = await running(against((run, t) => run.invoke('c', t.queue, 0, { id: 'c' })));
    void t.remote.work((_, { signal }) => handle(signal, t));
    expect(await t.within(60_000, t.flow.result('a'))).toEqual({ ...late, ...outcome });
    expect(await t.remote.get('c')).toMatchObject({ state: 'cancelled' });
  });

  it("keeps the parent's claim while a grandchild's long step ends", async () => {
    const t = await running(
      against((run, t) => run.invoke('c', t.child, 1)),
      { visibilityMs: 1_000, attempts: 1 },
    );
    void t.child.work((depth, run) =>
      depth
        ? run.invoke('c', t.child, 0)
        : run.step('s', () => t.sleep(100_000), { timeoutMs: 200_000 }),
    );
    expect(await t.within(120_000, t.flow.result('a'))).toEqual({
      ...late,
      unknown: ['c'],
      returnedMs: 100_000,
    });
  });

  it('releases the lock that it took, but not one around the race', async () => {
    allowMisplacedCalls();
    const t = await running((run, t) =>
      t.store.lock('outer', async () => {
        await run.race('r', {
          locked: () => t.store.lock('inner', () => run.waitFor('never')),
          work: () => run.step('s', () => t.sleep(50)),
        });
        await run.step('long', () => t.sleep(1_000));
      }),
    );
    await t.pass(100);
    await t.other.lock('inner', () => {}, { waitMs: 0 });
    await rejects(
      t.other.lock('outer', () => {}, { waitMs: 0 }),
      'lock-taken',
    );
  });

  it.each([
    [false, [1, 2, 3]],
    [true, [2, 3, null]],
  ])(
    'returns the events that no step has followed (a step after the first: %s)',
    async (hasStep, events) => {
      const t = await running(async (run, t) => {
        await against(async () => {
          await run.waitFor('e');
          if (hasStep) await run.step('use', () => {});
          await run.waitFor('e');
          await run.sleep('think', 1_000);
        })(run, t);
        const next = () => run.waitFor('e', { timeoutMs: 1 });
        return [await next(), await next(), await next()];
      });
      for (const event of [1, 2, 3]) await t.flow.send('a', 'e', event);
      expect(await t.within(20_000, t.flow.result('a'))).toEqual(events);
    },
  );
});

describe('a race that throws', () => {
  const order = (ship: () => unknown) => (run: WorkflowRun, t: Rig) =>
    run.race('r', {
      ship: () => run.step('ship', () => t.sleep(10).then(ship), { attempts: 1 }),
      late: async () => {
        await run.step('note', () => void t.seen.push('note'));
        await run.sleep('deadline', 100);
      },
    });

  it('reports the losses on the error, also those of a race inside the winner', async () => {
    const t = await running((run, t) =>
      run
        .race('outer', {
          inner: () => order(fail)(run, t),
          other: () => run.step('other', () => {}).then(() => run.waitFor('e')),
        })
        .catch(({ message, succeeded, unknown }) => [message, succeeded, unknown]),
    );
    expect(await t.within(100, t.flow.result('a'))).toEqual(['bad', ['note', 'other'], []]);
  });

  it('runs again on retry(), with a new deadline and without the steps that succeeded', async () => {
    let tries = 0;
    const t = await running(order(() => (tries++ ? 'shipped' : fail())));
    await t.pass(60_000);
    expect(await t.item()).toMatchObject({ state: 'failed', failedStep: 'ship' });
    await t.flow.retry('a');
    expect(await t.within(50, t.flow.result('a'))).toMatchObject({
      winner: 'ship',
      value: 'shipped',
    });
    expect(t.seen).toEqual(['note']);
  });

  it('can have another winner on retry(), and then still reports the step that was cut off', async () => {
    const t = await running((run, t) =>
      run.race('r', {
        ship: () =>
          run.step('ship', ({ signal }) => (t.now() ? whenAborted(signal) : forever()), {
            attempts: 1,
            timeoutMs: 50,
          }),
        cancel: () => run.waitFor('cancel'),
      }),
    );
    await t.pass(100);
    await t.flow.send('a', 'cancel');
    await t.flow.retry('a');
    expect(await t.within(100, t.flow.result('a'))).toMatchObject({
      winner: 'cancel',
      unknown: ['ship'],
    });
  });

  it.each([
    [true, 'refunded'],
    [false, 'late'],
  ])(
    "for an error in the winner's own code, which does not recur (caught: %s)",
    async (isCaught, result) => {
      const t = await running(async (run, t) => {
        const race = run.race('r', {
          ship: () => (t.seen.push(0) === 1 ? Promise.reject('once') : run.waitFor('never')),
          late: () => run.sleep('deadline', 100),
        });
        if (!isCaught) return (await race).winner;
        const cause = await race.then(String, (error) => error.cause);
        await run.sleep('replay', 10);
        return cause === 'once' && 'refunded';
      });
      expect(await t.within(2_000, t.flow.result('a'))).toBe(result);
    },
  );
});

it.each([
  [['approve', 'cancel'], 'approve'],
  [['cancel', 'approve'], 'cancel'],
])(
  'of the stored events %j, the oldest wins a race, and the other stays',
  async (events, winner) => {
    const t = await running(async (run, t) => {
      await run.step('busy', () => t.sleep(10));
      const outcome = await run.race('r', {
        none: () => run.sleep('poll', 0),
        approve: () => run.waitFor('approve'),
        cancel: () => run.waitFor('cancel'),
      });
      return [outcome.winner, await run.waitFor(events[1]!)];
    });
    for (const name of events) await t.flow.send('a', name, name);
    expect(await t.within(10, t.flow.result('a'))).toEqual([winner, events[1]]);
  },
);

it.each([
  ['call', 'has lost its race'],
  ['branch', 'has lost its race'],
  ['helper', "no promise of a race's loser"],
])("awaiting the promise of a loser's %s fails with an error that says why", async (what, text) => {
  const t = await running(
    async (run) => {
      const kept = new Map<string, Promise<void>>();
      const keep = (name: string, promise: Promise<void>) => kept.set(name, promise).get(name);
      const helper = async () => await keep('call', run.sleep('long', 1e9));
      const branch = async () => await keep('helper', helper());
      await run.race('r', {
        slow: () => keep('branch', branch()),
        fast: () => run.step('s', () => {}),
      });
      void kept.get(what)!.then(() => {});
      await kept.get(what);
    },
    { attempts: 1, visibilityMs: 30_000 },
  );
  await rejects(t.within(30_000, t.flow.result('a')), 'item-failed', text);
});

it('retry() from the name of a race repeats the whole race', async () => {
  const t = await running(
    async (run, t) => {
      await run.step('before', () => t.seen.push('before'));
      await run.race('r', {
        a: () => run.step('s', () => t.seen.push('s')),
        b: () => run.waitFor('e'),
      });
      throw new Error('bad');
    },
    { attempts: 1 },
  );
  await t.flow.retry('a', { from: 'r' });
  await t.pass(0);
  expect(t.seen).toEqual(['before', 's', 's']);
});

it('the outcome of a race is typed by its winner, and a race without branches fails the run', async () => {
  const t = await running(
    async (run) => {
      const outcome = await run.race('r', { a: async () => 1, b: () => run.sleep('s', 10) });
      if (outcome.winner === 'a') expectTypeOf(outcome.value).toEqualTypeOf<number>();
      await run.race('empty', {}).catch(() => {});
    },
    { attempts: 1 },
  );
  await rejects(t.flow.result('a'), 'item-failed', 'branches');
});

it.each<[string, number, Contender]>([
  ['Promise.race', 1, (run) => Promise.race([run.sleep('a', 1), run.sleep('b', 2)])],
  ['Promise.race with one call', 1, (run) => Promise.race([run.sleep('a', 1), forever()])],
  ['Promise.any', 1, (run) => Promise.any([run.step('a', () => 1), forever()])],
  ['Promise.all', 0, (run) => Promise.all([run.sleep('a', 1), run.sleep('b', 2)])],
  ['Promise.allSettled', 0, (run) => Promise.allSettled([run.sleep('a', 1), run.sleep('b', 2)])],
  ['run.race', 0, against((run) => run.sleep('a', 1))],
])('%s on calls of a run logs %i warning that points to run.race()', async (_, count, handler) => {
  forgetWarnings();
  const t = await running(handler);
  await t.pass(100);
  expect(t.cluster.lines.map(({ text }) => text.includes('use run.race()'))).toEqual(
    Array(count).fill(true),
  );
});

it('a native race has the same winner on replay when its step is recorded just after the deadline', async () => {
  const t = await running(async (run, t) => {
    const pay = () =>
      t.sleep(90).then(() => t.inject('step-result', (send) => t.sleep(20).then(send)));
    const winner = await Promise.race([
      run
        .step('pay', () => pay().then(() => t.inject('step', (send) => t.sleep(50).then(send))))
        .then(() => 'pay'),
      run.sleep('deadline', 100).then(() => 'deadline'),
    ]);
    t.seen.push(winner);
    await run.sleep('replay', 1_000);
  });
  await t.within(2_000, t.flow.result('a'));
  expect(new Set(t.seen)).toEqual(new Set(['deadline']));
});

it('a race that is given a promise names the branch and the fix', async () => {
  const t = await running((run) => run.race('r', { late: run.sleep('s', 10) as never }), {
    attempts: 1,
  });
  expect((await t.item()).error).toMatch(/branch "late" .* write late: \(\) =>/);
});

it('a loop of races handles stored events of several names in the order in which they were sent', async () => {
  const names = [...'baabaabaa'];
  const t = await running(async (run, t) => {
    await run.sleep('busy', 10);
    for (const _ of names)
      t.seen.push(
        (await run.race('r', { a: () => run.waitFor('a'), b: () => run.waitFor('b') })).value,
      );
  });
  for (const [at, name] of names.entries()) await t.flow.send('a', name, at);
  await t.within(10, t.flow.result('a'));
  expect(t.seen).toEqual([...names.keys()]);
});

it('a promise from before the race still settles after a loser has returned it', async () => {
  const t = await running(async (run) => {
    const shared = run.sleep('long', 1_000).then(() => 'done');
    await run.race('r', {
      shared: () => [run.waitFor('never'), shared][1],
      soon: () => run.sleep('s', 10),
    });
    return await shared;
  });
  expect(await t.within(1_000, t.flow.result('a'))).toBe('done');
});

it('a frozen PermanentError from a branch stays permanent', async () => {
  const error = Object.freeze(new PermanentError('no'));
  const t = await running((run) => run.race('r', { a: () => Promise.reject(error) }));
  expect(await t.item()).toMatchObject({ state: 'failed', attempts: 1 });
});
