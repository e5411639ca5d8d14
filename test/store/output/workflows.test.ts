/** The output of a workflow's steps. */
import { expect, it } from 'vitest';
import type { StepRun, WorkflowRun } from '../../../src/store.ts';
import { outputRig } from '../support/output-rig.ts';
import { failing, forever, numbers } from '../support/rig.ts';

type Rig = Awaited<ReturnType<typeof outputRig>>;

/** A step that writes the word, and ends a moment later. */
const say =
  (t: Rig, word: string, then: (step: StepRun) => unknown = () => {}, delayMs = 10) =>
  async (step: StepRun) => {
    await step.output.write(word);
    await t.sleep(delayMs);
    return then(step);
  };
const bad = (): never => {
  throw new Error('bad');
};

async function running(handler: (run: WorkflowRun, t: Rig) => unknown, options = {}) {
  const t = await outputRig({ attempts: 1, retryMs: 100, ...options });
  void t.flow.work((_, run) => handler(run, t));
  await t.pass(5_000);
  return t;
}

it('writes nothing in a replay, and tells the steps of one name apart', async () => {
  const t = await running(async (run, t) => {
    for (const name of ['handler', '__proto__', '__proto__']) {
      await run.step(name, say(t, name));
      await run.sleep('nap', 100);
    }
  });
  expect(t.live.chunks.map(({ writer }) => writer)).toEqual([
    'handler/0',
    '__proto__/0',
    '__proto__/1',
  ]);
  expect([t.live.events.length, t.sent('output-append')]).toEqual([4, 3]);
});

it.each([
  ['fails', bad],
  ['postpones', (step: StepRun) => step.postpone(100)],
  ['times out', forever],
])('voids only the attempt that %s, while another step keeps the claim', async (_, end) => {
  let isFirst = true;
  const t = await running(async (run, t) => {
    await Promise.all([
      run.step('other', (step) => t.sleep(1).then(() => say(t, 'other', undefined, 1_000)(step))),
      run.step(
        's',
        (step) => {
          const ended = isFirst ? say(t, 'old', end)(step) : undefined;
          isFirst = false;
          return ended;
        },
        { attempts: 2, timeoutMs: 50 },
      ),
    ]);
  });
  expect(t.live.log).toEqual(['old', 'other', 'reset s/0', 'end completed']);
  expect((await t.read()).log).toEqual(['other', 'end completed']);
});

it('voids the step that a crash has cut off', async () => {
  const t = await running(
    async (run, t) => {
      await run.step('a', say(t, 'a'));
      await run.step('b', say(t, 'old', forever));
    },
    { attempts: 2 },
  );
  t.cluster.crash(t.store);
  void t.other.workflow('q').work(async (_, run) => {
    for (const name of ['a', 'b']) await run.step(name, say(t, 'new'));
  });
  await t.pass(10_000);
  expect(t.live.log).toEqual(['a', 'old', 'reset b/0', 'new', 'end completed']);
});

it.each([
  ['another step', (run: WorkflowRun, t: Rig) => run.step('b', say(t, 'b')), ['b']],
  ['its end', () => {}, []],
])('voids a caught failure before %s', async (_, next, words) => {
  const t = await running((run, t) => run.step('a', say(t, 'a', bad)).catch(() => next(run, t)));
  expect(t.live.log).toEqual(['a', 'reset a/0', ...words, 'end completed']);
});

it('keeps the text of the step that fails the run, and retry() voids what it runs again', async () => {
  let failures = 2;
  const t = await running(async (run, t) => {
    for (const name of ['a', 'b']) await run.step(name, say(t, name));
    await run.step(
      'c',
      say(t, 'c', () => failures-- > 0 && bad()),
    );
  });
  expect(t.live.log).toEqual(['a', 'b', 'c', 'end failed']);
  await t.flow.retry('a');
  await t.within(100, t.live.follow(t.remote, 'a'));
  expect(t.live.log.slice(4)).toEqual(['reset c/0', 'c', 'end failed']);
  await t.flow.retry('a', { from: 'b' });
  await t.within(100, t.live.follow(t.remote, 'a'));
  expect(t.live.log.slice(7)).toEqual(['reset c/0', 'reset b/0', 'b', 'c', 'end completed']);
});

it.each([10, 20])('voids the loser of a race that ends after %i ms', async (delayMs) => {
  const t = await running((run, t) =>
    run.race('r', {
      'a/%': () => run.step('s', say(t, 'winner')),
      b: () => run.step('s', say(t, 'loser', undefined, delayMs)),
    }),
  );
  expect(t.live.log).toEqual(['winner', 'loser', 'reset r/0/b/s/0', 'end completed']);
});

it('keeps a step whose branch had its result before it lost', async () => {
  const t = await running((run, t) =>
    run.race('r', {
      ask: () => run.step('s', say(t, 'approve?')).then(() => run.waitFor('yes')),
      timeout: () => run.sleep('nap', 100),
    }),
  );
  expect(t.live.log).toEqual(['approve?', 'end completed']);
});

it.each([10, 20])('has the text of a loser (%i ms) that wins after a retry', async (delayMs) => {
  let runs = 0;
  const t = await running((run, t) =>
    run.race('r', {
      a: () => run.step('s', say(t, 'a', bad, runs++ === 0 ? 10 : 1_000)),
      b: () => run.step('s', say(t, 'b', undefined, delayMs)),
    }),
  );
  await t.flow.retry('a');
  await t.pass(2_000);
  expect((await t.read()).log).toEqual(['b', 'end completed']);
});

/** A race whose winner fails the first time. Meanwhile `b` has ended, but is still sending its chunk. */
function closeRace(run: WorkflowRun, t: Rig) {
  const isFirst = t.seen.push(0) === 1;
  if (isFirst) {
    t.inject('step-fail', (send) => t.sleep(20).then(send));
    t.inject('output-append', (send) => send().finally(() => t.sleep(50)));
  }
  return run.race('r', {
    a: () => run.step('s', () => t.sleep(isFirst ? 10 : 1_000).then(bad)),
    b: () => run.step('s', ({ output }) => t.sleep(15).then(() => output.write(t.seen.length))),
    c: () => run.step('s', () => t.sleep(isFirst ? 200 : 1_000)),
  });
}

it('keeps the text of a loser that a retry makes win with its recorded result', async () => {
  const t = await running(closeRace);
  await t.flow.retry('a');
  await t.pass(5_000);
  expect((await t.read()).log).toEqual([1, 'end completed']);
});

it('voids that text if the run completes instead', async () => {
  const t = await running((run, t) => closeRace(run, t).catch(() => {}));
  expect(t.live.log).toEqual([1, 'reset r/0/b/s/0', 'end completed']);
});

it('voids everything with continueAsNew()', async () => {
  let runs = 0;
  const t = await running(async (run, t) => {
    await run.step('s', say(t, `run ${runs}`));
    if (runs++ === 0) await run.continueAsNew(1);
  });
  expect(t.live.log).toEqual(['run 0', 'reset all', 'run 1', 'end completed']);
});

it('records a step only after its chunks, and repeats it if they are refused', async () => {
  const t = await running((run, t) => {
    t.inject('output-append', failing('no-space'), t.seen.length === 0 ? 1 : 0);
    const work = ({ output, attempt }: StepRun) => void output.write(t.seen.push(attempt));
    return run.step('s', work, { attempts: 2 });
  });
  expect(t.live.log).toEqual([2, 'end completed']);
});

it("counts writing as a step's progress", async () => {
  const t = await running(
    (run, t) =>
      run.step('s', async ({ output }) => {
        for (const at of numbers(20)) await output.write(at).then(() => t.sleep(60));
      }),
    { visibilityMs: 100 },
  );
  expect(t.live.log).toEqual([...numbers(20), 'end completed']);
});

it('keeps the order of parallel steps across pages, when some of them are voided', async () => {
  const words = (item: number) => numbers(60).map((at) => `${item}.${at}`.padEnd(400));
  const t = await running((run, t) =>
    run.map('m', numbers(4), (item) =>
      run.step(
        's',
        async ({ output, attempt }) => {
          for (const word of words(item)) await output.write(word).then(() => t.sleep(1 + item));
          if (item % 2 === 1 && attempt === 1) bad();
        },
        { attempts: 2 },
      ),
    ),
  );
  const { chunks } = await t.remote.outputSoFar('a');
  expect(chunks.map(({ value }) => value)).toEqual(t.live.values);
  for (const item of numbers(4)) {
    const own = chunks.filter(({ writer }) => writer === `m/0/${item}/s/0`);
    expect(own.map(({ value }) => value)).toEqual(words(item));
  }
});

it('keeps the chunks of a step that ended after a cancellation, when its parent resumes the child', async () => {
  const t = await outputRig({ attempts: 1 });
  const child = t.store.workflow('child');
  void child.work((_, run) =>
    run.step(
      's',
      say(t, 'word', () => t.seen.push(1), 100),
    ),
  );
  let failures = 1;
  void t.flow.work((_, run) =>
    run.race('r', {
      child: () => run.invoke('c', child, 0, { id: 'c' }),
      check: () =>
        run.step('check', () => t.sleep(50).then(() => failures-- > 0 && bad())).then(forever),
    }),
  );
  await t.pass(1_000);
  await t.flow.retry('a');
  await t.pass(1_000);
  const { chunks, state } = await child.outputSoFar('c');
  expect([chunks.map(({ value }) => value), state, t.seen]).toEqual([['word'], 'completed', [1]]);
});
