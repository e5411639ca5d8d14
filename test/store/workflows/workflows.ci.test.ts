/** Workflows: each step's own attempts, recorded failures and retry(). */
import { describe, expect, expectTypeOf, it } from 'vitest';
import {
  json,
  memoryStore,
  PermanentError,
  QuorateError,
  type WorkflowOptions,
  type WorkflowRun,
} from '../../../src/store.ts';
import { withoutExactResults } from '../support/lenient-runs.ts';
import {
  fail,
  failing,
  forever,
  losingReply,
  numbers,
  oversized,
  rejects,
  rig,
  whenAborted,
} from '../support/rig.ts';
import { running, workflowRig } from '../support/workflow-rig.ts';

describe('a workflow worker', () => {
  it("retries a failing step with the step's own backoff, runs other items meanwhile, and does not throw those failures to the handler", async () => {
    const t = await running(
      async (run, { seen, now }) => {
        const work = () => (seen.push(now()) < 4 ? fail() : 'done');
        return run.step('s', work, { attempts: 4, retryMs: 100 }).catch(() => 'caught');
      },
      { attempts: 1 },
    );
    expect(await t.item()).toMatchObject({
      state: 'delayed',
      steps: [{ error: 'bad', attempts: 1, retryAt: expect.any(Date) }],
    });
    expect(await t.flow.result(await t.flow.push(1))).toBe('other');
    expect(await t.within(700, t.flow.result('a'))).toBe('done');
    expect(t.seen).toEqual([0, 100, 300, 700]);
    expect((await t.item()).steps[0]).not.toHaveProperty('error');
  });

  it("allows each step the workflow's `attempts` separately, and sends only one request for a step that succeeds at once", async () => {
    const t = await running(
      async (run, { seen }) => {
        for (const at of numbers(6))
          await run.step('s', () => (seen.push(at) % 2 === 1 ? fail() : at));
        await run.step('smooth', () => {});
      },
      { attempts: 2, retryMs: 10 },
    );
    await t.within(60, t.flow.result('a'));
    expect([t.sent('step-start'), t.sent('step-result')]).toEqual([6, 7]);
  });

  it('does not start the next item of a group while a step of the current item waits for a retry', async () => {
    const t = workflowRig({ groupConcurrency: 1 });
    await t.flow.pushMany([1, 2].map((value) => ({ value, group: 'g' })));
    void t.flow.work((value, run) => run.step('s', () => t.seen.push(value) > 1 || fail()));
    await t.pass(1_000);
    expect(t.seen).toEqual([1, 1, 2]);
  });

  it('retries a step on time while a concurrent slow step is still running', async () => {
    const t = await running((run, { seen, now, sleep }) =>
      Promise.all([
        run.step('slow', () => sleep(5_000)),
        run.step('flaky', () => seen.push(now()) > 1 || fail()),
      ]),
    );
    await t.within(5_000, t.flow.result('a'));
    expect(t.seen).toEqual([0, 1_000]);
  });

  it.each([
    [{ timeoutMs: 50 }, { timeoutMs: 70 }, 50],
    [{ timeoutMs: 450 }, {}, 450],
    [{}, { timeoutMs: 70 }, 70],
    [{}, {}, 100],
  ])(
    "times out a step by its own timeoutMs, else the workflow's, else the visibility timeout (step: %j, workflow: %j)",
    async (options, defaults, ms) => {
      const t = await running(
        (run, { seen, now }) =>
          run
            .step(
              's',
              ({ signal }) => {
                signal.addEventListener('abort', () => seen.push(now()));
                return forever();
              },
              options,
            )
            .catch((error) => error instanceof QuorateError && error.code),
        { ...defaults, visibilityMs: 100, attempts: 2, retryMs: 10 },
      );
      expect(await t.within(2 * ms + 10, t.flow.result('a'))).toBe('timeout');
      expect(t.seen).toEqual([ms, 2 * ms + 10]);
    },
  );

  it("restarts a step's default timeout when the step calls progress(), and still times out a handler that hangs outside a step", async () => {
    const t = await running(
      async (run, { sleep }) => {
        await run.step('s', async () => {
          for (const _ of numbers(3)) await sleep(80).then(() => run.progress());
        });
        await whenAborted(run.signal);
      },
      { visibilityMs: 100, attempts: 1 },
    );
    await t.pass(340);
    const { state, steps, error } = await t.item();
    expect([state, steps[0]!.error]).toEqual(['failed', undefined]);
    expect(error).toContain('visibility');
  });

  it("counts a step's failed attempt once when the request that records the failure is sent again", async () => {
    const t = await running(
      (run, { seen, inject }) => {
        for (const name of seen.length === 0 ? ['step-fail', 'step-start'] : []) {
          inject(name, losingReply);
          inject(name, failing('outcome-unknown'));
        }
        return run.step('s', () => seen.push(0) && fail());
      },
      { attempts: 3 },
    );
    await t.pass(10_000);
    expect([t.seen.length, (await t.item()).state]).toEqual([3, 'failed']);
  });

  /** Runs the handler on one instance after another. Each crashes, or closes, if the handler hangs. */
  async function throughRestarts(
    options: WorkflowOptions,
    handler: (run: WorkflowRun) => unknown,
    stop: 'crash' | 'close' = 'crash',
  ) {
    const store = memoryStore();
    const flow = store.workflow('w');
    const id = await flow.push(0);
    for (let left = 12; left > 0 && (await flow.size()) > 0; left--) {
      const instance = store.another();
      void instance.workflow('w', json(), options).work((_, run) => handler(run));
      await store.advance(100);
      await instance[stop]();
      await store.advance(20_000);
    }
    const item = (await flow.get(id))!;
    await store.close();
    return item;
  }

  it.each([1, 2, 4])(
    "fails a step when the worker process has crashed during each of the step's %i attempts",
    async (attempts) => {
      let starts = 0;
      const { result } = await throughRestarts({ attempts: 1 }, async (run) => {
        await run.step('before', () => {});
        return run
          .step('poison', () => ++starts && forever(), { attempts })
          .catch(({ message }) => run.step('undo', () => message));
      });
      expect([starts, result]).toEqual([attempts, expect.stringContaining('died')]);
    },
  );

  it('counts a process crash only against the attempts of the step that was running', async () => {
    let starts = 0;
    const { state } = await throughRestarts({ attempts: 2 }, async (run) => {
      for (const _ of numbers(5)) await run.step('s', () => ++starts % 2 === 0 || forever());
    });
    expect([state, starts]).toEqual(['completed', 10]);
  });

  it('fails an item when the worker process keeps crashing while the handler is outside any step', async () => {
    expect(await throughRestarts({ attempts: 2 }, forever)).toMatchObject({ state: 'failed' });
  });

  it('does not count an attempt when a graceful shutdown interrupts a step', async () => {
    let starts = 0;
    const { state } = await throughRestarts(
      { attempts: 1 },
      (run) => run.step('s', ({ signal }) => ++starts > 3 || whenAborted(signal)),
      'close',
    );
    expect(state).toBe('completed');
  });
});

describe('a step that has failed with no retries left', () => {
  class CardError extends Error {
    override name = 'CardError';
    status = 402;
  }
  const refused = Object.assign(new Error('refused'), { code: 'ECONNREFUSED' });
  const circular = new Error('x'.repeat(100_000));
  circular.cause = circular;
  const many = new AggregateError(numbers(100).map(() => new Error('\u0001'.repeat(5_000))));

  it.each<[unknown, unknown]>([
    [new CardError('declined'), { name: 'CardError', message: 'declined', status: 402 }],
    [new TypeError('fetch', { cause: refused }), { cause: { code: 'ECONNREFUSED' } }],
    [new AggregateError([refused], 'all'), { errors: [{ message: 'refused' }] }],
    [new RangeError('range'), expect.any(RangeError)],
    [new PermanentError('no'), expect.any(PermanentError)],
    [{ reason: ['plain'] }, { reason: ['plain'] }],
    ['text', 'text'],
    [undefined, undefined],
    [1n, { message: '1' }],
    [circular, { name: 'Error' }],
    [many, { name: 'AggregateError' }],
  ])(
    'throws the same error to the handler on the first run and on a replay (%#)',
    async (thrown, expected) => {
      let calls = 0;
      const t = await running(
        async (run, { seen }) => {
          await run.step('s', () => ++calls && Promise.reject(thrown)).catch((e) => seen.push(e));
          await run.sleep('replay', 10);
        },
        { attempts: 1 },
      );
      await t.within(10, t.flow.result('a'));
      expect(t.seen).toMatchObject([expected, expected]);
      expect([t.seen[0], calls]).toEqual([t.seen[1], 1]);
    },
  );

  it('has run only once when it threw a PermanentError or returned a result that cannot be stored', async () => {
    withoutExactResults();
    const t = await running(async (run, { seen }) => {
      const permanent = () => Promise.reject(new PermanentError(`${seen.push('p')}`));
      await run.step('permanent', permanent).catch(() => {});
      await run.sleep('replay', 10);
      await run.step('json', () => seen.push('json') && oversized());
    });
    await t.pass(60_000);
    expect(t.seen).toEqual(['p', 'json']);
    expect(await t.item()).toMatchObject({ state: 'failed', failedStep: 'json' });
  });

  it('causes no unhandled rejection when the handler awaits it only later', async () => {
    const t = await running(async (run) => {
      const early = run.step('early', fail, { attempts: 1 });
      await run.sleep('s', 10);
      return early.catch(() => 'caught');
    });
    expect(await t.within(10, t.flow.result('a'))).toBe('caught');
  });

  async function order(broken: Set<string>) {
    const t = await running(
      async (run, { seen }) => {
        const step = (name: string) =>
          run.step(name, () => (seen.push(name) && broken.has(name) ? fail() : name));
        await step('charge');
        try {
          return await step('ship');
        } catch (cause) {
          await step('refund');
          throw new Error('not shipped', { cause });
        }
      },
      { attempts: 2, retryMs: 10 },
    );
    const retry = async (from?: string, keys?: 'new') => {
      t.seen.length = 0;
      expect(
        await t.flow.retry('a', from === undefined ? {} : { from, ...(keys && { keys }) }),
      ).toBe(true);
      await t.pass(100);
      return [(await t.item()).state, ...t.seen];
    };
    await t.pass(100);
    return { ...t, retry };
  }

  it('fails its item, and gets all its attempts again when retry() is called', async () => {
    const broken = new Set(['charge']);
    const t = await order(broken);
    expect(await t.item()).toMatchObject({ state: 'failed', error: 'bad', failedStep: 'charge' });
    expect(await t.retry()).toEqual(['failed', 'charge', 'charge']);
    broken.clear();
    expect(await t.retry()).toEqual(['completed', 'charge', 'ship']);
    expect(await t.item()).not.toHaveProperty('failedStep');
  });

  it('is not rerun by retry() when the handler caught its error, unless `from` names it or an earlier step', async () => {
    const broken = new Set(['ship', 'refund']);
    const t = await order(broken);
    broken.clear();
    expect(await t.retry()).toEqual(['failed', 'refund']);
    expect(await t.retry()).toEqual(['failed']);
    expect(await t.retry('refund')).toEqual(['failed', 'refund']);
    await rejects(t.flow.retry('a', { from: 'typo' }), 'invalid-name', 'typo');
    expect(await t.item()).toMatchObject({ state: 'failed', failedStep: 'ship' });
    expect(await t.retry('charge', 'new')).toEqual(['completed', 'charge', 'ship']);
  });

  it('is rerun by retry() when the handler ran other steps before awaiting it, and did not catch its error', async () => {
    const t = await running(async (run, { seen, sleep }) => {
      const early = run.step('early', () => seen.push(0) > 1 || fail(), { attempts: 1 });
      for (const _ of numbers(2)) await run.step('other', () => sleep(10));
      return early;
    });
    await t.pass(100);
    await t.flow.retry('a');
    expect(await t.flow.result('a')).toBe(true);
  });

  it.each([
    ['caught', ['refund']],
    ['not caught', ['reserve', 'ship']],
  ])(
    'is rerun by retry() with the other failed step of its Promise.all, unless the handler caught the error and went on (error %s, rerun: %j)',
    async (how, expected) => {
      const t = await running(
        async (run, { seen, sleep }) => {
          const step = (name: string, ms: number) =>
            run.step(name, () => sleep(ms).then(() => seen.push(name) && fail()));
          try {
            await Promise.all([step('reserve', 1), step('ship', 10)]);
          } catch (error) {
            if (how === 'caught') await step('refund', 20);
            throw error;
          }
        },
        { attempts: 1 },
      );
      await t.pass(100);
      t.seen.length = 0;
      await t.flow.retry('a');
      await t.pass(100);
      expect(t.seen).toEqual(expected);
    },
  );

  it('retry() with `from` also works when no step failed: the handler threw after 100 steps, and they rerun from the named one', async () => {
    const t = await running(
      async (run, { seen }) => {
        for (const at of numbers(100)) await run.step(`s${at}`, () => seen.push(at));
        if (seen.length === 100) throw new PermanentError('once');
      },
      { keepCompleted: { ageMs: 1_000 } },
    );
    await t.flow.retry('a', { from: 's40' });
    await t.flow.result('a');
    expect(t.seen.slice(100)).toEqual(numbers(100).slice(40));
    expect((await t.item()).steps.map(({ name }) => name)).toEqual(
      numbers(100).map((n) => `s${n}`),
    );
    await t.pass(2_000);
    expect(t.records().filter((key) => key.startsWith('#step'))).toEqual([]);
  });
});

it("a step uses the `attempts` option of its item's push, and onFailed receives all 40 steps of the failed item", async () => {
  const { flow, seen, pass } = workflowRig({ retryMs: 1 });
  await flow.push(0, { attempts: 2 });
  void flow.work(
    async (_, run) => {
      for (const at of numbers(40)) await run.step('s', () => at < 39 || fail());
    },
    { onFailed: ({ failedStep, steps }) => seen.push(failedStep, steps[39]!.attempts) },
  );
  await pass(100);
  expect(seen).toEqual(['s', 2]);
});

it('run.sleepUntil() resumes the handler at the given date, or at once when the date is in the past', async () => {
  const t = await running(async (run, { store, seen, now }) => {
    const due = await run.step('due', () => new Date(store.now().getTime() + 500));
    await run.sleepUntil('past', new Date(0));
    await run.sleepUntil('due', due);
    seen.push(now());
  });
  await t.pass(1_000);
  expect(t.seen).toEqual([500]);
});

it('send() delivers an event once per idempotency key, even when waitFor() has already consumed the first copy', async () => {
  const t = await running(async (run) => [await run.waitFor('e'), await run.waitFor('e')]);
  for (const [event, idempotencyKey] of ['k', 'k', 'l'].entries()) {
    expect(await t.flow.send('a', 'e', event, { idempotencyKey })).toBe(true);
    await t.pass(0);
  }
  expect(await t.flow.result('a')).toEqual([0, 2]);
});

it('the type parameters of store.workflow() determine the TypeScript types of its results and events', async () => {
  const { store } = rig();
  const typed = store.workflow<number, { at: Date }, { paid: { cents: number } }>('typed');
  void typed.work(async (_, run) => {
    expectTypeOf(await run.waitFor('paid')).toEqualTypeOf<{ cents: number } | undefined>();
    return { at: new Date(0) };
  });
  const parent = store.workflow<null, string>('parent');
  void parent.work(async (_, run) => (await run.invoke('child', typed, 1, { id: 'c' })).at);
  const id = await parent.push(null);
  while (!(await typed.send('c', 'paid', { cents: 1 })));
  expectTypeOf(typed.send).parameter(1).toEqualTypeOf<'paid'>();
  const result: string = await parent.result(id);
  expect(result).toBe(new Date(0).toISOString());
});
