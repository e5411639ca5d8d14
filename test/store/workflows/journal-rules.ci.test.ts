/**
 * What the store operations for steps record: attempts, crashes, waits, suspensions, and the limits
 * of a run's step journal.
 */
import { describe, expect, it } from 'vitest';
import { write } from '../../../src/primitives/keys.ts';
import { claimStatus } from '../../../src/primitives/queue/inspect.ts';
import { crashMessage } from '../../../src/primitives/queue/lifecycle.ts';
import { discardItem } from '../../../src/primitives/queue/manage.ts';
import { releaseItem } from '../../../src/primitives/queue/work.ts';
import { eventsSizeMax, journalSizeMax } from '../../../src/primitives/workflow/journal.ts';
import { recordResult, resumeItem, whenStepEnds } from '../../../src/primitives/workflow/steps.ts';
import { numbers } from '../support/rig.ts';
import { throws } from '../support/rule-rig.ts';
import { ref, StepRig } from '../support/step-rig.ts';

describe('a workflow step', () => {
  it('records its failure and retry time when an attempt fails, and replaces the failure with the result when a later attempt succeeds', () => {
    const t = new StepRig();
    const { nowMs, held } = t;
    const first = { ...ref('s'), by: 'host', startedMs: nowMs - 7, failures: 1 };
    const failed = { ...first, failure: '"bad"', retryAtMs: nowMs + 750 };
    const failure = { failure: '"bad"', durationMs: 7, retryMs: 1_000, jitter: 0.25 };
    expect([t.failStep('s', failure), t.failStep('s'), t.a().bytes]).toEqual([failed, failed, 7]);
    t.pass(749);
    expect(t.start('s')).toEqual(failed);
    t.pass(1);
    expect(t.start('s')).toEqual({ ...first, failure: '"bad"', token: held.claim.token });
    const second = t.failStep('s', { attempt: 2, retryMs: 1_000 });
    expect(second).toEqual({ ...first, failure: '{}', failures: 2, retryAtMs: nowMs + 2_750 });
    const ended = { ...first, failures: 2, endedMs: nowMs + 750, order: 1 };
    expect([t.step('s', { result: '123' }), t.a().bytes]).toEqual([ended, 5]);
    const repeats = [t.step('s'), t.start('s'), t.failStep('s', { attempt: 3 }), t.invoke('s')];
    expect(repeats).toEqual(Array(4).fill({ ...ended, result: '123' }));
  });

  it('fails permanently when it is waiting for a retry and is started with a lower attempt limit that it has already reached', () => {
    const t = new StepRig();
    t.failStep('s', { retryMs: 1_000 });
    const step = t.start('s', { attempts: 1 });
    expect([step.order, step.retryAtMs, step.token]).toEqual([1, undefined, undefined]);
  });

  it.each([
    [{ isSuspect: true, attempts: 2 }, 1],
    [{ isSuspect: true, attempts: 1 }, undefined],
    [{ isSuspect: false, attempts: 2 }, undefined],
  ])(
    'that may have been running in a worker crash counts it as a failure only if it allows several attempts (%j: %s failures)',
    (args, failures) => {
      const t = new StepRig();
      const step = t.start('s', args);
      expect([step.failures, step.token]).toEqual([failures, t.held.claim.token]);
    },
  );

  it('counts one failure when its worker crashes, and none when its worker shuts down', () => {
    const t = new StepRig();
    t.start('s');
    t.crash();
    t.next();
    expect(t.read().hasCrashed).toBe(true);
    const failure = JSON.stringify({ name: 'Error', message: crashMessage, fields: {} });
    for (const _ of numbers(2)) expect(t.start('s')).toMatchObject({ failures: 1, failure });
    t.run(releaseItem, { ...t.held, delayMs: 0 });
    t.next();
    expect([t.read().hasCrashed, t.start('s').failures, t.a().attempts]).toEqual([false, 1, 1]);
  });

  it('that failed is left out of the step list when a worker of release 0.3 reads the list', () => {
    const t = new StepRig();
    t.step('done');
    t.failStep('failed');
    t.wait('pending');
    const names = (after?: number) => t.read(after).steps.map(({ name }) => name);
    expect([undefined, 0, 1, 2].map(names).join(' ')).toBe(
      'done,pending done,failed,pending failed,pending pending',
    );
  });

  it.each(['step', 'start', 'failStep', 'invoke'] as const)(
    "renews its item's visibility timeout in the %s request, which is accepted slightly over the storage quota but not far over",
    (call) => {
      const t = new StepRig();
      t.pass(10_000);
      t.space = 2;
      throws(() => t[call]('s'), 'no-space');
      t.space = 1;
      t[call]('s');
      t.pass(29_999);
      expect(t.a()).toMatchObject({ state: 'running', steps: [{ name: 's', by: 'host' }] });
      t.pass(1);
      expect(t.a().errorDetails).toBe('{"name":"QuorateError","code":"timeout"}');
      expect(t.run(claimStatus, t.held)).toBe('lost');
      throws(() => t[call]('s'), 'lock-lost', 'no longer holds item "a"');
    },
  );

  it("restarts its item's visibility timeout when it is recorded, without rewriting the timer index for the first step", () => {
    const t = new StepRig();
    const timers = () => JSON.stringify(t.machine.store.records.get('#timers'));
    const before = timers();
    t.pass(20_000);
    t.step('first');
    expect(timers()).toBe(before);
    t.pass(20_000);
    t.step('second');
    t.pass(29_999);
    expect(t.a().state).toBe('running');
    t.pass(1);
    expect(t.run(claimStatus, t.held)).toBe('lost');
  });

  it('is stored identically by the compact and the full form of the record command, and keeps its first result when recorded twice', () => {
    const [short, long] = [new StepRig(), new StepRig()];
    const { id, token } = short.held.claim;
    const end = (name: string, json: string) =>
      short.run(recordResult, ['q', id, token, name, 0, 7, json]);
    expect([end('a', '1'), end('b', ''), end('a', '2')]).toEqual([1, 2, 1]);
    long.step('a', { durationMs: 7, result: '1' });
    long.step('b', { durationMs: 7 });
    expect(short.a()).toEqual(long.a());
    const failed = short.failStep('c');
    expect(failed.order).toBe(3);
    expect(end('c', '1')).toEqual(failed);
    short.crash();
    throws(() => end('d', '1'), 'lock-lost');
  });

  it('cannot be started when the start request names a sleep instead of a step', () => {
    const t = new StepRig();
    throws(() => t.start('s', { step: ref('s', 'sleep') }), 'malformed-message');
  });
});

describe("an item's journal of recorded steps", () => {
  it.each([
    [[], 30],
    [['release-0.5'], 31],
  ] as const)(
    'without the features %j, moves steps into overflow records of 32 each, and still finds and lists them in order',
    (off, first) => {
      const t = new StepRig(...off);
      t.wait('first');
      const names = numbers(70).map((at) => `s${at}`);
      const pages = names.map((name) => {
        t.step(name, { result: '1' });
        return t.records('#step-page/').length;
      });
      expect([pages.indexOf(1), pages.indexOf(2), t.names()]).toEqual([
        first,
        first + 32,
        ['first', ...names],
      ]);
      for (const at of [0, 31, 32, 63, 64]) expect(t.step(`s${at}`).order).toBe(at + 1);
      for (const after of [31, 32, 63, 64]) expect(t.read(after).steps).toHaveLength(71 - after);
      expect([t.step('s0', { step: ref('s0', 'step', 1) }).order, t.sleep('s0', 0).order]).toEqual([
        71, 72,
      ]);
      t.cancel('a');
      t.run(discardItem, { queue: 'q', id: 'a' });
      expect(t.records('#step')).toEqual([]);
    },
  );

  it.each([
    [32 * 1024 - 2, [], 0],
    [32 * 1024 - 1, [], 1],
    [32 * 1024, ['release-0.4'], 0],
  ] as const)(
    'given a step result of %i characters, with the cluster features %j disabled, uses %i overflow records',
    (size, off, pages) => {
      const t = new StepRig(...off);
      t.step('s', { result: 'x'.repeat(size) });
      expect(t.records('#step-page/')).toHaveLength(pages);
    },
  );

  it("holds exactly 32 MiB, and a step's result reuses the space of its earlier failure", () => {
    const t = new StepRig();
    t.failStep('s', { failure: '12345', retryMs: 0 });
    t.step('big', { result: 'x'.repeat(journalSizeMax - 9) });
    for (const call of [
      () => t.step('s', { result: '123456' }),
      () => t.failStep('s', { attempt: 2, failure: '123456' }),
      () => t.step('n'),
      () => t.start('n'),
      () => t.failStep('n', { failure: '' }),
      () => t.invoke('n'),
      () => t.send('e', ''),
    ])
      throws(call, 'step-limit', 'of item "a" would exceed 33554432 characters of JSON');
    t.failStep('s', { attempt: 2, failure: '54321', retryMs: 0 });
    t.start('s');
    expect([t.step('s', { result: '12345' }).order, t.a().bytes]).toEqual([2, journalSizeMax + 1]);
  });

  it.each([
    [10_000, []],
    [1_000, ['release-0.5']],
  ] as const)(
    'rejects a new step beyond %i without the features %j, but lets an existing one finish',
    (max, off) => {
      const t = new StepRig(...off);
      t.start('known');
      t.keepsCaches = true;
      for (let from = 0; from < max - 1; from += 333)
        t.batch(
          numbers(Math.min(333, max - 1 - from)).map((at) => [
            'step',
            { ...t.held, step: ref(`${from + at}`) },
            0,
          ]),
        );
      for (const call of [t.step, t.start, t.failStep, t.invoke])
        throws(() => call('new'), 'step-limit', `item "a" already has the maximum of ${max} steps`);
      t.failStep('known', { retryMs: 0 });
      expect([t.step('known').order, t.send('event')]).toEqual([max, true]);
    },
  );

  it('rejects a failure above 16 KiB', () => {
    const t = new StepRig();
    const failure = 'x'.repeat(16 * 1024);
    for (const call of [t.fail, (more: object) => t.failStep('s', more)])
      throws(() => call({ failure: `${failure}x` }), 'request-too-large', 'the limit is 16384');
    throws(() => t.fail({ errorDetails: `${failure}x` }), 'malformed-message');
    expect(t.fail({ failure, errorDetails: failure })).toBe(true);
  });
});

describe('a suspended item', () => {
  it.each([0, 9])(
    'is scheduled to wake when the earliest of its sleeps ends, with %i waitFor() calls also pending',
    (count) => {
      const t = new StepRig();
      const waits = numbers(count).map((at) => ref('w', 'wait', at));
      for (const { occurrence } of waits) t.wait('w', occurrence);
      t.sleep('long', 900);
      t.sleep('short', 500);
      t.suspend(ref('unknown'), ref('long', 'sleep'), ref('short', 'sleep'), ...waits);
      expect(t.a()).toMatchObject({ state: 'sleeping', attempts: 0, timerMs: t.nowMs + 500 });
    },
  );

  it('is requeued at once when a sleep or wait that it awaits has already ended, unless that is an abandoned waitFor()', () => {
    const t = new StepRig();
    t.sleep('s', 0);
    t.suspend(ref('s', 'sleep'));
    expect(t.a().state).toBe('waiting');
    t.next();
    t.wait('w');
    t.wait('w', 1, { supersedes: [0] });
    t.suspend(ref('w', 'wait'), ref('w', 'wait', 1));
    expect([t.a().state, t.a().timerMs]).toEqual(['sleeping', undefined]);
  });

  it('is woken by an event while one of its steps waits for a retry, but not while the whole item waits for a retry', () => {
    const t = new StepRig();
    for (const name of 'vw') t.wait(name);
    t.failStep('s', { retryMs: 5_000 });
    t.suspend(ref('s'), ref('v', 'wait'));
    expect(t.a()).toMatchObject({ state: 'delayed', timerMs: t.nowMs + 5_000 });
    t.send('v');
    t.next();
    t.fail({ permanent: false });
    t.send('w');
    expect(t.a().state).toBe('delayed');
  });

  it('keeps the larger value when `lingerMs`, the delay before it is suspended again, is requested twice', () => {
    const t = new StepRig();
    t.suspend();
    for (const lingerMs of [500, 100]) t.run(resumeItem, { queue: 'q', id: 'a', lingerMs });
    t.next();
    expect(t.read().lingerMs).toBe(500);
  });
});

describe('an event sent to an item', () => {
  it('ends the long poll of the worker that runs the item, and so does cancelling the item', () => {
    const t = new StepRig();
    const ended = (after: number) => t.run(whenStepEnds, { ...t.held, after });
    expect(ended(0)).toBeNull();
    t.wait('w');
    t.send('w');
    expect(t.notified).toEqual([whenStepEnds.channel!({ ...t.held, after: 0 })]);
    expect([ended(0), ended(1)]).toEqual([true, null]);
    t.cancel('a');
    expect(ended(1)).toBe(true);
  });

  it('that reached a waitFor() call which lost a race is redelivered in order to later calls, even 32 steps later', () => {
    const t = new StepRig();
    for (const at of numbers(2)) t.wait('w', at);
    for (const value of '123') t.send('w', value);
    const { endedMs } = t.a().steps![0]!;
    for (const at of numbers(32)) t.step(`s${at}`);
    t.pass(10);
    expect(t.wait('w', 2, { supersedes: [0, 1, 1, 2, 5] }).result).toBe('1');
    expect([t.wait('w', 3, { supersedes: [0] }).result, t.wait('w', 4).result]).toEqual(['2', '3']);
    const first = { ...ref('w', 'wait'), startedMs: endedMs, endedMs, position: 0, page: 0 };
    expect(t.a().steps![0]).toEqual({ ...first, superseded: true, arrival: expect.any(Number) });
  });

  it('that reached one waitFor() call moves to a later, pending call when a replay of the handler finds that the first lost a race', () => {
    const t = new StepRig();
    for (const at of [1, 2, 3]) t.wait('w', at);
    t.send('w');
    expect(t.wait('w', 2).result).toBeUndefined();
    expect(t.wait('w', 2, { supersedes: [0, 1, 2, 3] }).result).toBe('1');
    t.wait('w', 2, { supersedes: [1] });
    expect(t.a().steps!.map(({ superseded }) => superseded)).toEqual([true, undefined, undefined]);
  });

  it("adds to the item's stored size, unless an event with the same name and idempotency key was already sent", () => {
    const t = new StepRig();
    const sizes = [
      ['n', 'key'],
      ['n', 'key'],
      ['n', 'other'],
      ['nn', 'key'],
      ['n', undefined],
    ].map(([name, idempotencyKey]) => {
      const before = t.a().bytes!;
      expect(t.send(name!, '12', { idempotencyKey })).toBe(true);
      return t.a().bytes! - before;
    });
    expect(sizes).toEqual([7, 0, 9, 9, 3]);
    t.space = 1;
    throws(() => t.send('n'), 'no-space');
    expect(t.send('n', '1', { idempotencyKey: 'key' })).toBe(true);
  });

  it("in a transaction is rejected when the transaction's events together would exceed the item's limits", () => {
    const t = new StepRig();
    const event = { queue: 'q', id: 'a', name: 'e', value: '1' };
    const send = (...events: (typeof event)[]) => t.run(write, { changes: { events } });
    const keyed = { ...event, idempotencyKey: 'k' };
    const limit = 'can hold 1000 events and 2097152 characters of JSON';
    send(keyed, ...Array(998).fill(event));
    throws(() => send(event, event), 'step-limit', `item "a" ${limit}`);
    expect(send(keyed, event, { ...event, id: 'b' }, { ...event, queue: 'r' })).toBe(true);
    const half = { ...event, id: 'b', value: 'x'.repeat(eventsSizeMax / 2 - 1) };
    expect(send(half, half)).toBe(true);
    throws(() => send(half, { ...half, name: 'ee' }), 'step-limit', `item "b" ${limit}`);
    t.push('b');
    send(half);
    throws(() => send({ ...half, name: 'ee' }), 'step-limit', 'would exceed');
    t.space = 1;
    throws(() => send({ ...event, id: 'b' }), 'no-space');
  });
});

describe('retry()', () => {
  it('with `from` forgets the latest step of that name and all later ones, and frees their space', () => {
    const t = new StepRig();
    t.step('s', { result: '1' });
    t.step('t', { result: '22' });
    t.step('s', { step: ref('s', 'step', 1), result: '333' });
    t.failStep('u');
    t.fail({ step: 'u', failure: '{}' });
    throws(() => t.retry('x'), 'invalid-name', 'item "a" has no step "x" to retry from');
    expect(t.a()).toMatchObject({ state: 'failed', failedStep: 'u', bytes: 13 });
    t.retry('s');
    expect([t.names(), t.a().bytes, t.a().failedStep]).toEqual([['s', 't'], 6, undefined]);
  });

  it.each([
    ['s', ['s', 't']],
    ['t', ['s']],
  ])(
    'on a plain queue, after steps "s" and "t" succeeded and a second "s" failed, with `from: "%s"` keeps the steps %j',
    (from, kept) => {
      const t = new StepRig();
      for (const name of 'st') t.step(name);
      t.fail({ step: 's', failure: '{}' });
      t.retry(from);
      expect(t.names()).toEqual(kept);
    },
  );

  it('accepts the failed step as `from` even if the item has recorded no steps', () => {
    const t = new StepRig();
    t.fail({ step: 's', failure: '{}', permanent: false });
    expect([t.a().failedStep, t.a().failure]).toEqual([undefined, undefined]);
    t.pass(1_000);
    t.next();
    t.fail({ step: 's', failure: '{}' });
    expect([t.retry('s'), t.names()]).toEqual([true, []]);
  });

  it('keeps the step failures that the handler caught and continued from, and reruns the others', () => {
    const t = new StepRig();
    t.failStep('caught');
    t.step('refund', { caught: 99 });
    t.failStep('beside');
    t.failStep('after', { caught: 1 });
    t.failStep('pending', { retryMs: 1_000 });
    t.failStep('fatal');
    t.step('late', { caught: 0 });
    t.fail({ step: 'fatal', failure: '{}' });
    t.retry();
    expect(t.names()).toEqual(['caught', 'refund', 'beside', 'late']);
  });

  it("with `from` set to a workflow's failed step also forgets the steps that ran after that step", () => {
    const t = new StepRig();
    t.step('before');
    t.failStep('s');
    t.step('refund', { caught: 2 });
    t.fail({ step: 's', failure: '{}' });
    t.retry('s');
    expect(t.names()).toEqual(['before']);
  });
});
