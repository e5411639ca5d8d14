/** What workers and workflows log, word for word, when something goes wrong. */

import { describe, expect, it } from 'vitest';
import type { ErrorCode } from '../../../src/base/errors.ts';
import type { QueueOptions, WorkflowRun } from '../../../src/store.ts';
import { captureWarnings } from '../../member/warnings.ts';
import { fail, failing, forever, rig, whenAborted } from '../support/rig.ts';
import { workflowRig } from '../support/workflow-rig.ts';

type Rig = ReturnType<typeof rig>;
type Handler = (run: WorkflowRun, t: ReturnType<typeof workflowRig>) => unknown;

/** Records the lines of every level, with the virtual time. */
function linesOf({ cluster, now }: Rig) {
  const lines: { level: string; text: string; fields: object; atMs: number }[] = [];
  for (const level of ['debug', 'info', 'warn', 'error'])
    Object.assign(cluster.memory.logger, {
      [level]: (fields: object, text: string) => lines.push({ level, text, fields, atMs: now() }),
    });
  return lines;
}

async function workflow(handler: Handler, options: QueueOptions = {}, before = (_: Rig) => {}) {
  captureWarnings();
  const t = workflowRig(options);
  const lines = linesOf(t);
  const stop = new AbortController();
  await t.flow.push(0, { id: 'a' });
  before(t);
  void t.flow.work((_, run) => handler(run, t), { signal: stop.signal });
  await t.pass(0);
  return { ...t, lines, stop };
}

const item = { queue: 'w', id: 'a' };
const err = expect.any(Error);
const waitBesideStep: Handler = (run) => Promise.race([run.waitFor('e'), run.step('s', forever)]);

it.each<[string, string, Handler]>([
  ['claim', 'claim queue items', () => {}],
  ['workflows', 'store the options of a queue', () => {}],
  ['run-complete', 'complete a queue item', () => {}],
  ['fail', 'record a failed attempt', fail],
  ['release', 'return an item to its queue', (run) => run.postpone(60_000)],
  ['step-result', 'record a step', (run) => run.step('s', () => 1)],
  ['step', 'record a step', (run) => run.sleep('s', 1)],
  ['step-start', 'start a step', (run) => run.step('s', () => 1, { attempts: 1 })],
  ['step-fail', 'record a failed step', (run) => run.step('s', fail)],
  ['step-fail', 'record a failed step', (run, t) => run.invoke('c', t.child, 1, { id: '' })],
  ['invoke', 'push a child', (run, t) => run.invoke('c', t.child, 1)],
  ['suspend', 'suspend a queue item', (run) => run.sleep('s', 1)],
  ['journal', 'load the steps of a queue item', (run) => run.sleep('s', 1)],
  [
    'resume',
    'resume a queue item',
    (run, t) => Promise.all([run.waitFor('e'), t.sleep(5).then(() => run.step('s', () => 1))]),
  ],
  ['progress', 'renew the claim of a running step', (run) => run.step('s', forever)],
  ['extend', 'extend the claim of a step', (run) => run.step('s', forever, { timeoutMs: 9_000 })],
  ['queue-finished', 'watch for cancelled items', forever],
])(
  'a worker retries a failed %s request, and logs that it could not %s',
  async (rule, action, handler) => {
    const t = workflowRig({ visibilityMs: 1_000, retryMs: 9_000 });
    captureWarnings();
    await t.other.queue('w').push(0, { id: 'a' });
    t.inject(rule, failing('no-space'));
    void t.flow.work((_, run) => handler(run, t));
    await t.pass(900);
    const line = t.cluster.lines.find(({ text }) => text.startsWith('could not'));
    const isAboutItem = !['claim', 'workflows', 'queue-finished'].includes(rule);
    expect(line).toMatchObject({
      text: `could not ${action}; retrying`,
      fields: { ...(isAboutItem ? item : { queue: 'w' }), err: { code: 'no-space' } },
    });
    expect(t.sent(rule)).toBeGreaterThan(1);
  },
);

describe('a workflow', () => {
  it("logs each failed attempt of a step and then the item's failure, which the failed-attempts metric does not count again", async () => {
    const t = await workflow((run) => run.step('s', fail), { attempts: 2 });
    await t.pass(1_000);
    const fields = { ...item, step: 's', attempt: 1, err };
    expect(t.lines).toEqual([
      { level: 'warn', text: 'a step failed and will be retried', fields, atMs: 0 },
      { level: 'warn', text: 'a step failed', fields: { ...fields, attempt: 2 }, atMs: 1_000 },
      { level: 'error', text: 'a queue item failed and was dead-lettered', fields, atMs: 1_000 },
    ]);
    expect(await t.store.metrics()).toContain('quorate_queue_failed_attempts_total{queue="w"} 2');
  });

  it('logs a failure without a step name when the handler throws outside any step', async () => {
    const t = await workflow(fail);
    expect(t.lines).toStrictEqual([
      {
        level: 'warn',
        text: 'a queue item failed and will be retried',
        fields: { ...item, attempt: 1, err },
        atMs: 0,
      },
    ]);
  });

  it.each([
    [8, 's'],
    [9, undefined],
  ])(
    'finds the failed step through at most eight levels of `cause` (step error wrapped %i times, failedStep: %s)',
    async (depth, step) => {
      const wrap = (cause: unknown, left: number): unknown =>
        left === 0 ? cause : wrap(new Error('wrapped', { cause }), left - 1);
      const t = await workflow(
        (run) => run.step('s', fail).catch((error) => Promise.reject(wrap(error, depth))),
        { attempts: 1 },
      );
      expect((await t.item()).failedStep).toBe(step);
    },
  );

  it('logs at the info level when a shutdown interrupts a step', async () => {
    const t = await workflow((run) => run.step('s', ({ signal }) => whenAborted(signal)));
    t.stop.abort();
    await t.pass(0);
    expect(t.lines).toMatchObject([
      {
        level: 'info',
        text: 'a step was interrupted by a shutdown and will run again',
        fields: { ...item, step: 's', err },
      },
      {
        level: 'info',
        text: 'a queue item was interrupted by a shutdown and will run again',
        fields: item,
      },
    ]);
  });

  it.each<[string, string, Handler]>([
    ['progress', 'could not renew a claim', (run) => run.step('s', forever)],
    ['step-ended', 'events now reach this run only between steps', waitBesideStep],
  ])(
    'warns once when the %s request fails with access-denied, with the message "%s"',
    async (rule, text, handler) => {
      const t = await workflow(handler, { visibilityMs: 1_000 }, (t) =>
        t.inject(rule, failing('access-denied'), 9),
      );
      await t.pass(900);
      expect(t.lines.filter((line) => line.text === text)).toMatchObject([
        { level: 'warn', fields: { ...item, err: { code: 'access-denied' } } },
      ]);
    },
  );

  it('starts polling for events only after waitFor() has been pending for 20 ms while a step is running', async () => {
    const alone = await workflow((run) =>
      Promise.race([run.sleep('t', 900), run.step('s', forever)]),
    );
    const t = await workflow(waitBesideStep);
    await Promise.all([alone.pass(100), t.pass(19)]);
    expect([alone.sent('step-ended'), t.sent('step-ended')]).toEqual([0, 0]);
    await t.pass(1);
    await t.flow.send('a', 'e', 7);
    expect([
      await t.within(0, t.flow.result('a')),
      t.sent('step-ended'),
      t.lines.filter(({ text }) => !text.includes('run.race()')),
    ]).toEqual([7, 1, []]);
  });

  it.each<[ErrorCode, string, Handler]>([
    ['aborted', 'the handler returned while this step was running', (run) => run.sleep('t', 1)],
    [
      'aborted',
      'step "s" lost a race and was still running',
      (run) => run.sleep('t', 1).then(fail),
    ],
    ['timeout', 'step "s" did not finish within 50 ms: raise its timeoutMs', forever],
    ['item-cancelled', 'item "a" was cancelled', (_, t) => t.flow.cancel('a').then(forever)],
  ])(
    "aborts a step's signal with the code %s and the message: %s",
    async (code, message, rival) => {
      const signals: AbortSignal[] = [];
      const hang = ({ signal }: { signal: AbortSignal }) => {
        signals.push(signal);
        return forever();
      };
      const t = await workflow(
        (run, t) =>
          Promise.race([run.step('s', hang, { timeoutMs: 50, attempts: 2 }), rival(run, t)]),
        { attempts: 1 },
      );
      await t.pass(50);
      expect(signals[0]!.reason).toMatchObject({ code, message });
    },
  );
});

describe('a handler that ignores its signal', () => {
  const warning = {
    level: 'warn',
    text: 'a queue handler ignores its signal and still holds a slot: pass the signal to what it awaits',
  };
  const error = {
    level: 'error',
    text: 'abandoned a queue handler that did not stop: its slot is free, but its code may still run',
  };

  it.each([
    [4_000, [{ ...error, atMs: 4_000 }]],
    [
      4_001,
      [
        { ...warning, atMs: 4_000 },
        { ...error, atMs: 4_001 },
      ],
    ],
  ])(
    'is abandoned after abandonAfterMs (%i), with an earlier warning at 4 s if it is still running then',
    async (abandonAfterMs, lines) => {
      const t = await workflow(forever, { abandonAfterMs });
      t.stop.abort();
      await t.pass(9_000);
      const fields = { ...item, attempt: 1, abandonAfterMs };
      expect(t.lines).toEqual(lines.map((line) => ({ ...line, fields })));
      expect(await t.item()).toMatchObject({ state: 'waiting', attempts: 0 });
    },
  );

  it.each([3_999, 4_500])(
    'is not abandoned if it stops after %i ms, before abandonAfterMs',
    async (tookMs) => {
      const t = await workflow((_, t) => t.sleep(tookMs), { abandonAfterMs: 5_000 });
      t.stop.abort();
      await t.pass(9_000);
      expect(t.lines).toMatchObject(tookMs > 4_000 ? [warning] : []);
    },
  );
});

it('a worker logs a warning when it retries an item whose previous worker died, and an error when that item has no attempts left', async () => {
  const t = rig('native', { attempts: 2 });
  const lines = linesOf(t);
  await t.queue.push(1, { id: 'a' });
  void t.remote.work(() => t.cluster.crash(t.other));
  await t.pass(5_000);
  void t.queue.work(async (_, { signal }) => {
    t.cluster.revokeLeases();
    await whenAborted(signal);
  });
  await t.pass(9_000);
  expect(lines.filter(({ text }) => /alone|no attempts/.test(text))).toMatchObject([
    {
      level: 'warn',
      text: 'a queue item was running when its worker died; retrying it alone',
      fields: { queue: 'q', id: 'a', attempt: 2 },
    },
    {
      level: 'error',
      text: 'a queue item has no attempts left and was dead-lettered',
      fields: { queue: 'q', id: 'a', error: expect.stringContaining('worker process died') },
    },
  ]);
});

describe('an onFailed or onCancelled hook', () => {
  it('is retried and gets 30 s per attempt, even if its queue allows one attempt of 10 ms', async () => {
    const t = rig('native', { attempts: 1, visibilityMs: 10, retryMs: 0 });
    await t.queue.push(1);
    void t.queue.work(fail, {
      onFailed: (_, { attempt, signal }) => {
        t.seen.push(t.now());
        return attempt === 1 ? whenAborted(signal) : fail();
      },
    });
    await t.pass(33_000);
    expect(t.seen).toEqual([0, 31_000, 33_000]);
    expect(t.logged().at(-1)).toMatchObject({ queue: 'q:onFailed', attempt: 3 });
  });
});

describe('result()', () => {
  it('returns the result even when its request to protect the result from retention fails, and logs that failure', async () => {
    const t = rig();
    const lines = linesOf(t);
    await t.queue.push(1, { id: 'a' });
    t.inject('await', failing('no-space'));
    const result = t.queue.result('a');
    await t.pass(0);
    void t.remote.work(() => 7);
    expect([await result, t.sent('unawait')]).toEqual([7, 0]);
    t.inject('await', failing('no-leader'), 90);
    t.inject('unawait', failing('no-space'));
    expect(await t.within(30_000, t.queue.result('a'))).toBe(7);
    expect([...new Set(lines.map(({ text }) => text))]).toEqual([
      'could not protect a result from retention',
      'could not wait for the result of an item; retrying',
      'could not release an awaited result',
    ]);
    for (const { fields } of lines) expect(fields).toEqual({ queue: 'q', err });
  });

  it('cancels its request to retain the result if that request succeeds only after result() has timed out', async () => {
    const t = rig();
    await t.queue.push(1, { id: 'a' });
    t.inject('await', (send) => t.sleep(100).then(send));
    await expect(t.within(100, t.queue.result('a', { timeoutMs: 50 }))).rejects.toThrow(
      'item "a" of queue "q" did not finish within 50 ms',
    );
    expect([t.sent('unawait'), t.records().filter((key) => key.startsWith('#ticket'))]).toEqual([
      1,
      [],
    ]);
  });
});
