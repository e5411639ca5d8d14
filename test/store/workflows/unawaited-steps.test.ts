/** A step that lost a race, or whose `Promise.all` was rejected, through backoffs, crashes and retries. */
import { describe, expect, it } from 'vitest';
import type { WorkflowRun } from '../../../src/store.ts';
import { fail, whenAborted } from '../support/rig.ts';
import { running, type workflowRig } from '../support/workflow-rig.ts';

type Rig = ReturnType<typeof workflowRig>;
type Contest = (run: WorkflowRun, shipping: Promise<unknown>) => Promise<unknown>;

const once = { attempts: 1 };
const minuteMs = 60_000;
const raced: Contest = (run, shipping) => Promise.race([shipping, run.sleep('deadline', 200)]);
const joined: Contest = (run, shipping) =>
  Promise.all([shipping, run.step('bill', fail, once)]).catch(() => {});

async function refund(run: WorkflowRun, t: Rig): Promise<void> {
  await run.step('refund', () => t.seen.push('refund'));
  await run.sleep('notify', 40_000);
}

const failingFirst = (run: WorkflowRun, t: Rig, options = {}) =>
  run.step('ship', () => (t.seen.push('try') === 1 ? fail() : 'shipped'), options);

describe.each(['crash', 'shutdown'])('a step that a %s interrupts does not run again', (how) => {
  it.each<[string, Contest, number]>([
    ['after its Promise.all was rejected', joined, 300],
    ['after it lost a race', raced, 300],
    ['if its deadline passes before the run resumes', raced, 100],
  ])('%s', async (_, contest, interruptMs) => {
    const handler = async (run: WorkflowRun, t: Rig) => {
      await run.step('charge', () => {});
      const shipping = run.step('ship', ({ signal }) => t.seen.push('try') && whenAborted(signal));
      await contest(run, shipping);
      await t.sleep(10);
      await refund(run, t);
    };
    const t = await running(handler);
    await t.pass(interruptMs);
    if (how === 'crash') t.cluster.crash(t.store);
    else await t.within(10_000, t.store.close());
    await t.pass(1_000);
    const next = t.other.workflow('w');
    void next.work((_, run) => handler(run, t));
    await t.within(2 * minuteMs, next.result('a'));
    expect(t.seen).toEqual(['try', 'refund']);
  });
});

describe('a step that loses a race during its backoff', () => {
  it('starts no further attempt, and does not keep waking the item', async () => {
    let runs = 0;
    const t = await running(async (run, t) => {
      runs++;
      await raced(run, failingFirst(run, t));
      await refund(run, t);
    });
    await t.within(minuteMs, t.flow.result('a'));
    expect([t.seen, runs]).toEqual([['try', 'refund'], 4]);
  });

  it.each([
    ['awaits', 10],
    ['awaits', 3_000],
    ['returns', 3_000],
  ])('goes on when the handler %s it after %i ms', async (how, delayMs) => {
    const t = await running(async (run, t) => {
      const shipping = failingFirst(run, t);
      await raced(run, shipping);
      await run.step('remind', () => t.sleep(delayMs));
      return how === 'awaits' ? await shipping : shipping;
    });
    expect(await t.within(3_500, t.flow.result('a'))).toBe('shipped');
  });

  it.each<[string, Contest]>([
    ['in two races', (run, step) => raced(run, step).then(() => raced(run, step.then(String)))],
    ['with a finally()', (run, step) => raced(run, step.finally(String))],
  ])('starts no further attempt after losing %s', async (_, contest) => {
    const t = await running(async (run, t) => {
      await contest(run, failingFirst(run, t));
      await refund(run, t);
    });
    await t.within(minuteMs, t.flow.result('a'));
    expect(t.seen).toEqual(['try', 'refund']);
  });

  it('goes on when the handler gives it a callback, although another loser still waits', async () => {
    const t = await running(async (run, t) => {
      const shipping = failingFirst(run, t);
      await Promise.race([shipping, run.sleep('reminder', 200), run.waitFor('cancel')]);
      return new Promise((done) => void shipping.then((value) => done(value)));
    });
    expect(await t.within(2_000, t.flow.result('a'))).toBe('shipped');
  });

  it('without a callback starts no attempt while the handler is idle', async () => {
    const t = await running(async (run, t) => {
      await raced(run, failingFirst(run, t));
      await run.step('refund', () => t.sleep(2_000));
      await t.sleep(10_000);
    });
    await t.within(minuteMs, t.flow.result('a'));
    expect(t.seen).toEqual(['try']);
  });

  it('with a callback goes on before a short visibility timeout, if only other losers wait', async () => {
    const t = await running(
      (run, t) =>
        new Promise((done) => {
          const shipping = failingFirst(run, t).then((value) => done(value));
          void Promise.race([shipping, run.sleep('reminder', 200), run.waitFor('cancel')]);
        }),
      { visibilityMs: 1_000 },
    );
    expect(await t.within(1_900, t.flow.result('a'))).toBe('shipped');
  });

  it('goes on if an idle handler waits for it through a callback', async () => {
    const t = await running(
      (run, t) =>
        new Promise(
          (done) =>
            void raced(
              run,
              failingFirst(run, t).then((v) => done(v)),
            ),
        ),
    );
    expect(await t.within(10_000, t.flow.result('a'))).toBe('shipped');
  });
});

describe('a retry after a deadline has passed', () => {
  let dateMs = 0;

  it.each([{}, { from: 'ship' }])('gives the failed step a new deadline, with %j', async (from) => {
    const t = await running(
      async (run, t) => (await raced(run, failingFirst(run, t, once))) ?? refund(run, t),
    );
    await t.pass(minuteMs);
    // An event makes the store end the sleep.
    await t.flow.send('a', 'other', 0);
    await t.flow.retry('a', from);
    expect(await t.within(100, t.flow.result('a'))).toBe('shipped');
  });

  it.each<[string, Contest, unknown[]]>([
    [
      'restarts a sleep that raced a Promise.all',
      (run, step) => raced(run, Promise.all([step])),
      ['try', 'try'],
    ],
    [
      'does not rerun a step whose date has passed',
      (run, step) => Promise.race([step, run.sleepUntil('date', dateMs)]),
      ['try', 'refund'],
    ],
  ])('%s', async (_, contest, seen) => {
    const t = await running(async (run, t) => {
      dateMs = await run.step('date', () => t.cluster.clock.wallMs() + 200);
      return (await contest(run, failingFirst(run, t, once))) ?? refund(run, t);
    });
    await t.pass(minuteMs);
    await t.flow.retry('a');
    await t.pass(minuteMs);
    expect(t.seen).toEqual(seen);
  });

  it.each([
    ['restarts the timeout of a wait that raced the step', false, 'shipped'],
    ['keeps an event that such a wait received in time', true, 'cancelled'],
  ])('%s', async (_, isSent, result) => {
    const t = await running((run, t) =>
      Promise.race([failingFirst(run, t, once), run.waitFor('cancel', { timeoutMs: 200 })]),
    );
    await t.pass(100);
    if (isSent) await t.flow.send('a', 'cancel', 'cancelled');
    await t.pass(minuteMs);
    await t.flow.retry('a');
    expect(await t.within(100, t.flow.result('a'))).toBe(result);
  });

  it('from a step that had won its race gives it a new deadline', async () => {
    const t = await running(async (run, t) => {
      const quote = await raced(
        run,
        run.step('quote', () => t.sleep(10).then(() => 'quoted')),
      );
      await failingFirst(run, t, once);
      return quote;
    });
    await t.pass(minuteMs);
    await t.flow.retry('a', { from: 'quote' });
    expect(await t.within(100, t.flow.result('a'))).toBe('quoted');
  });

  it('does not reopen a wait that lost to an earlier step', async () => {
    const t = await running(async (run, t) => {
      const approval = run.waitFor('approval', { timeoutMs: 200 });
      await Promise.race([run.step('quote', () => 1), approval]);
      await failingFirst(run, t, once);
      return (await approval) ?? 'expired';
    });
    await t.pass(minuteMs);
    await t.flow.send('a', 'approval', 'late');
    await t.flow.retry('a');
    expect(await t.within(100, t.flow.result('a'))).toBe('expired');
  });

  it('does not repeat a sleep that only ran beside the failed step', async () => {
    const t = await running((run, t) =>
      Promise.all([failingFirst(run, t, once), run.sleep('rest', 10_000)]),
    );
    await t.pass(minuteMs);
    await t.flow.retry('a');
    expect(await t.within(100, t.flow.result('a'))).toEqual(['shipped', null]);
  });

  it('keeps a deadline on which the handler has acted', async () => {
    let audits = 0;
    const t = await running(async (run, t) => {
      const audit = run.step('audit', () => audits++ || fail(), once);
      if ((await raced(run, failingFirst(run, t))) === undefined) await refund(run, t);
      await audit;
    });
    await t.pass(minuteMs);
    await t.flow.retry('a');
    await t.within(minuteMs, t.flow.result('a'));
    expect([t.seen, audits]).toEqual([['try', 'refund'], 2]);
  });
});
