/** Postponed, cancelled and drained steps, warnings about misuse, and large runs. */
import { setTimeout as realSleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { forgetWarnings } from '../../../src/base/warnings.ts';
import { memoryStore, PermanentError, type WorkflowRun } from '../../../src/store.ts';
import { allowPostponeInSteps } from '../support/lenient-runs.ts';
import { fail, forever, numbers, whenAborted } from '../support/rig.ts';
import { ref, StepRig } from '../support/step-rig.ts';
import { running, workflowRig } from '../support/workflow-rig.ts';

type Rig = ReturnType<typeof workflowRig>;

it.each(['returns', 'throws'])(
  'a step that calls postpone() and %s runs again without using an attempt',
  async (how) => {
    allowPostponeInSteps();
    const t = workflowRig({ attempts: 1 });
    await t.flow.push(0, { id: 'a' });
    void t.flow.work((_, run) =>
      run.step('s', async ({ attempt, writes }) => {
        await t.sleep(1);
        writes.put(`${t.now()}`, '');
        if (t.now() > 1_000) return [attempt, t.now()];
        run.postpone(600);
        return how === 'throws' ? fail() : 'too early';
      }),
    );
    expect(await t.within(2_000, t.flow.result('a'))).toEqual([1, 1_203]);
    expect([await t.store.get('1'), await t.store.get('1203')]).toEqual([undefined, '']);
  },
);

it('postpone() beside a running step postpones the item, not the step', async () => {
  allowPostponeInSteps();
  const t = await running(async (run, t) => {
    const step = run.step('s', () => t.sleep(10).then(() => t.seen.push('step')));
    if (t.now() === 0) run.postpone(500);
    await step;
    return t.now();
  });
  expect([await t.within(600, t.flow.result('a')), t.seen]).toEqual([510, ['step']]);
});

it('postpone() in a step that has timed out does not postpone the item', async () => {
  allowPostponeInSteps();
  const t = await running(async (run, t) => {
    const hung = () => t.sleep(20).then(() => run.postpone(60_000));
    await run.step('s', hung, { timeoutMs: 10, attempts: 1 }).catch(() => t.sleep(50));
  });
  await t.within(60, t.flow.result('a'));
});

it("a worker warns about a step's writes that come after its run has completed", async () => {
  forgetWarnings();
  const t = await running((run, t) =>
    run.step('s', ({ writes }) => void t.sleep(5).then(() => writes.put('k', ''))),
  );
  await t.within(10, t.flow.result('a'));
  expect(t.cluster.lines).toMatchObject([
    { text: expect.stringContaining('after the step has ended') },
  ]);
});

it('a worker warns about a call that is made after the handler has returned', async () => {
  forgetWarnings();
  const t = await running((run, t) => void t.sleep(5).then(() => run.sleep('s', 1)));
  await t.pass(10);
  expect(t.cluster.lines[0]!.text).toContain('await every call');
});

it.each<[string, (run: WorkflowRun, io: Promise<void>) => unknown]>([
  [
    'before it awaits its call',
    async (run, io) => {
      const approval = run.waitFor('approval');
      await io.then(() => Promise.reject(new Error('invalid')));
      return approval;
    },
  ],
  [
    'a PermanentError',
    (run, io) =>
      Promise.all([
        run.waitFor('approval'),
        io.then(() => Promise.reject(new PermanentError('invalid'))),
      ]),
  ],
])('a suspended handler that throws %s fails its item', async (_, handler) => {
  const t = await running((run, t) => handler(run, t.sleep(100)), { attempts: 1 });
  await t.pass(1_000);
  expect(await t.item()).toMatchObject({ state: 'failed', error: 'invalid' });
});

describe('onCancelled', () => {
  async function cancelled(work: (signal: AbortSignal, t: Rig) => unknown, options = {}) {
    const t = workflowRig({ timeoutMs: 100_000, ...options });
    await t.flow.push(0, { id: 'a' });
    void t.flow.work((_, run) => run.step('charge', ({ signal }) => work(signal, t)));
    const hooked = t.other.workflow('w');
    await t.pass(0);
    void hooked.work(forever, {
      onCancelled: ({ steps }) =>
        void t.seen.push(t.now(), ...steps.map(({ result, error }) => result ?? error)),
    });
    await t.pass(0);
    await hooked.cancel('a');
    return t;
  }

  it.each<[string, Parameters<typeof cancelled>[0], unknown[]]>([
    ['succeeds', (_, t) => t.sleep(80_000).then(() => 'receipt'), [80_000, 'receipt']],
    ['obeys its signal', whenAborted, [0, 'item "a" was cancelled']],
    ['times out', forever, [100_000, expect.stringContaining('did not finish')]],
  ])('runs after a running step that %s, and sees it', async (_, work, seen) => {
    for (const options of [{}, { keepCompleted: { count: 0 } }]) {
      const t = await cancelled(work, options);
      await t.pass(200_000);
      expect(t.seen).toEqual(seen);
      expect(t.records().filter((key) => key.startsWith('#stopping'))).toEqual([]);
    }
  });

  it("runs without the step if the step's worker dies", async () => {
    const t = await cancelled(forever);
    t.cluster.crash(t.store);
    await t.pass(60_000);
    expect(t.seen).toEqual([4_000]);
  });
});

it('a drain interrupts no short step, although other calls are open', async () => {
  const t = await running((run, t) => {
    const lane = async (ms: number) => {
      for (;;)
        await run.step(`${ms}`, ({ signal }) =>
          t.sleep(ms).then(() => signal.aborted && t.seen.push(ms)),
        );
    };
    return Promise.all([run.waitFor('e'), lane(1_000), lane(730)]);
  });
  await t.within(7_000, t.store.close({ drainMs: 10_000 }));
  expect([t.seen, (await t.other.workflow('w').get('a'))!.state]).toEqual([[], 'waiting']);
});

it('advance() lets a step finish its real I/O before any time passes', async () => {
  const store = memoryStore();
  const flow = store.workflow('w');
  void flow.work(async (_, run) => {
    const race = run.race('r', {
      io: () =>
        run.step('s', () =>
          run
            .progress()
            .then(() => store.get('k'))
            .then(() => realSleep(20)),
        ),
      late: () => run.sleep('s', 1),
    });
    return (await race).winner;
  });
  const id = await flow.push(0);
  await store.advance(86_400_000);
  expect(await flow.get(id)).toMatchObject({ result: 'io' });
  await store.close();
});

it('a run of 5 MB is replayed and listed whole', async () => {
  const t = await running(async (run) => {
    let length = 0;
    for (const _ of numbers(50)) length += (await run.step('s', () => 'x'.repeat(100_000))).length;
    await run.sleep('replay', 1);
    return length;
  });
  expect(await t.within(1, t.flow.result('a'))).toBe(5_000_000);
  expect((await t.item()).steps.filter(({ result }) => result !== undefined)).toHaveLength(50);
});

it('a command touches as many records at the end of a wide run as near its start', () => {
  const t = new StepRig();
  t.keepsCaches = true;
  const { records } = t.machine.store;
  const readsAt = (from: number, to: number): number => {
    for (let at = from; at < to; at += 200)
      t.batch(
        numbers(200).map((each) => ['step', { ...t.held, step: ref(`${at + each}`, 'wait') }, 0]),
      );
    const { get } = records;
    let reads = 0;
    records.get = <Value>(key: string) => {
      reads++;
      return get.call(records, key) as Value;
    };
    for (const at of numbers(64)) {
      t.send(`${from + at}`);
      t.step(`s${from + at}`);
    }
    records.get = get;
    return reads;
  };
  const [early, late] = [readsAt(0, 400), readsAt(400, 8_000)];
  expect(late).toBeLessThan(1.5 * early);
});

it('all of 200 parents get the large result of one child', async () => {
  const t = workflowRig({});
  const ids = await t.flow.pushMany(numbers(200).map((value) => ({ value })));
  void t.child.work((_, run) => run.sleep('s', 100).then(() => 'x'.repeat(100_000)));
  void t.flow.work(
    async (_, run) => String(await run.invoke('c', t.child, 0, { id: 'c' })).length,
    { concurrency: 50 },
  );
  const lengths = await t.within(200, Promise.all(ids.map((id) => t.flow.result(id))));
  expect(new Set(lengths)).toEqual(new Set([100_000]));
  expect(t.records().filter((key) => key.startsWith('#unnotified'))).toEqual([]);
});

it('advance() does not time out a plain handler that does real I/O', async () => {
  const store = memoryStore();
  const queue = store.queue('q');
  void queue.work(() => realSleep(20, 'done'));
  const id = await queue.push(0);
  await store.advance(60_000);
  expect(await queue.get(id)).toMatchObject({ result: 'done', attempts: 1 });
  await store.close();
});

it('a handler fails if its I/O throws after it was suspended in a race with that I/O', async () => {
  const t = await running(
    (run, t) => Promise.race([run.waitFor('cancel'), t.sleep(100).then(fail)]),
    { attempts: 1 },
  );
  await t.pass(1_000);
  expect(await t.item()).toMatchObject({ state: 'failed', error: expect.stringContaining('bad') });
});

it('a large run stays in memory between its children', async () => {
  const t = await running(async (run, t) => {
    t.seen.push('replay');
    for (const _ of numbers(40)) await run.invoke('c', t.child, 0);
  });
  void t.child.work(() => 'x'.repeat(200_000));
  await t.within(10, t.flow.result('a'));
  expect(t.seen.length).toBeLessThanOrEqual(12);
});
