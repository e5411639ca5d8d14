/** What a handler may do after one of its calls has failed, and results that cannot be stored. */
import { describe, expect, it } from 'vitest';
import { type ItemRun, PermanentError, type WorkflowRun } from '../../../src/store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { fail, rejects, rig } from '../support/rig.ts';

type Rig = ReturnType<typeof rig>;
type Code = (run: WorkflowRun, t: Rig) => unknown;

async function outcomeOf(code: Code, t = rig()) {
  const flow = t.store.workflow('w');
  void flow.work((_, run) => code(run, t));
  await flow.push(null, { id: 'a' });
  await t.pass(120_000);
  return (await flow.get('a'))!;
}

const soldOut = () => Promise.reject(new PermanentError('sold out'));
const reserve = async (run: WorkflowRun, t: Rig, item: string) => {
  await run.step(`reserve ${item}`, () =>
    item === 'tea' ? t.sleep(10).then(soldOut) : t.sleep(100),
  );
  await run.step(`label ${item}`, () => t.sleep(100));
};
const items = ['tea', 'coffee', 'milk', 'cocoa', 'juice'];

/** Like p-limit: it starts the next task when one settles, also after a failure. */
function limited(width: number, task: (item: string) => Promise<unknown>): Promise<unknown> {
  const left = [...items];
  return new Promise((_, reject) => {
    const next = (): unknown => left.length > 0 && task(left.shift()!).catch(reject).then(next);
    for (let lane = 0; lane < width; lane++) next();
  });
}

const orders: Record<string, Code> = {
  'async functions': (run, t) => Promise.all(items.map((item) => reserve(run, t, item))),
  'a limiter': (run, t) => limited(2, (item) => reserve(run, t, item)),
  'maps in async functions': (run, t) =>
    Promise.all(
      items.map(async (item) => void (await run.map(item, [item], () => reserve(run, t, item)))),
    ),
};

describe.each(Object.entries(orders))('after a failure among %s', (_, order) => {
  it.each([undefined, 0, 150, 350])(
    'the handler may leave the rest, after %s ms',
    async (waitMs) => {
      const item = await outcomeOf(async (run, t) => {
        await Promise.resolve(order(run, t)).catch(
          () => waitMs !== undefined && run.step('apologize', () => t.sleep(waitMs)),
        );
      });
      expect(item.state).toBe('completed');
    },
  );

  it.each<[string, Code]>([
    ['a step', (run, t) => void run.step('refund', () => t.sleep(100))],
    [
      'forEach() after a step',
      async (run, t) => {
        await run.step('apologize', () => {});
        items.forEach(async (item) => void (await run.step(`refund ${item}`, () => t.sleep(100))));
      },
    ],
  ])('it still fails for forgetting %s', async (_, forget) => {
    const item = await outcomeOf((run, t) =>
      Promise.resolve(order(run, t)).catch(() => forget(run, t)),
    );
    expect(item.error).toContain('returned before "refund');
  });
});

it('a forgotten call fails the run once the calls beside a failure have ended', async () => {
  const item = await outcomeOf(async (run, t) => {
    await Promise.allSettled(items.map((item) => reserve(run, t, item)));
    items.forEach(async (item) => void (await run.step(`mail ${item}`, () => t.sleep(100))));
  });
  expect(item.error).toContain('returned before "mail');
});

describe('a race of async functions', () => {
  const race: Code = (run) =>
    Promise.race([
      (async () => await run.sleep('soon', 10))(),
      (async () => await run.sleep('late', 600_000))(),
    ]);

  it('fails with advice', async () => {
    expect((await outcomeOf(race)).error).toContain('run.race()');
  });

  it('completes in a run that began below level 0.9', async () => {
    const t = rig();
    t.cluster.memory.features = featuresBefore('release-0.9');
    expect((await outcomeOf(race, t)).state).toBe('completed');
  });
});

it('the late writes of a failed attempt are dropped', async () => {
  const t = rig();
  const item = await outcomeOf(
    (run) =>
      Promise.all([
        run.step('prices', ({ writes, attempt }) =>
          Promise.all([
            attempt === 1 && fail(),
            t.sleep(20).then(() => writes.put(`${attempt}`, '')),
          ]),
        ),
        run.step('images', () => t.sleep(200)),
      ]),
    t,
  );
  expect([item.state, await t.store.get('1'), await t.store.get('2')]).toEqual([
    'completed',
    undefined,
    '',
  ]);
});

describe("a plain queue's caught step", () => {
  it.each(['release-0.10', 'release-0.9', undefined] as const)(
    'does not run again on resume, below %s',
    async (level) => {
      const t = rig();
      if (level) t.cluster.memory.features = featuresBefore(level);
      void t.queue.work(async (_, run) => {
        await run
          .step('card', () => (t.seen.push('card') === 1 ? fail() : undefined))
          .catch(({ message }) => run.step('invoice', () => t.seen.push(`invoice: ${message}`)));
        await run.sleep('pack', 1_000);
      });
      await t.within(2_000, t.queue.result(await t.queue.push(1)));
      expect(t.seen).toEqual(['card', 'invoice: bad']);
    },
  );

  it('stays failed through retry()', async () => {
    const t = rig('native', { attempts: 1 });
    void t.queue.work(async (_, run) => {
      await run
        .step('card', () => (t.seen.push('card') === 1 ? fail() : undefined))
        .catch(() => {});
      await run.sleep('pack', 1_000);
      await run.step('ship', () => (t.seen.push('ship') === 2 ? fail() : undefined));
    });
    const id = await t.queue.push(1);
    await t.pass(2_000);
    expect(await t.queue.retry(id)).toBe(true);
    await t.within(100, t.queue.result(id));
    expect(t.seen).toEqual(['card', 'ship', 'ship']);
  });

  describe.each([undefined, 'release-0.10'] as const)('after a sleep, below %s', (level) => {
    const rethrow = (error: unknown) => Promise.reject(error);

    function started(end: (error: unknown) => unknown, attempts = 2) {
      const t = rig('native', { attempts });
      if (level) t.cluster.memory.features = featuresBefore(level);
      void t.queue.work((_, run) =>
        run
          .step('call', () => (t.seen.push('call') === 1 ? fail() : undefined))
          .catch((error) => run.sleep('back off', 1_000).then(() => end(error))),
      );
      return t;
    }

    it.each([
      ['rethrows', rethrow],
      ['throws another error', () => rethrow(new Error('gave up'))],
    ])('runs again in the next attempt if the handler %s', async (_, end) => {
      const t = started(end);
      await t.within(10_000, t.queue.result(await t.queue.push(1)));
      expect(t.seen).toEqual(['call', 'call']);
    });

    it.each(['sleep', 'step'])('runs again if the handler postpones after a %s', async (kind) => {
      const t = rig('native', { attempts: 1 });
      if (level) t.cluster.memory.features = featuresBefore(level);
      void t.queue.work((_, run) =>
        run
          .step('call', () => (t.seen.push('call') < 3 ? fail() : undefined))
          .catch(async () => {
            await (kind === 'sleep' ? run.sleep('back off', 1_000) : run.step('log', () => {}));
            run.postpone(1_000);
          }),
      );
      await t.within(10_000, t.queue.result(await t.queue.push(1)));
      expect(t.seen).toEqual(['call', 'call', 'call']);
    });

    it('stays failed if the replay throws before it reaches the fallback', async () => {
      const t = rig('native', { attempts: 2 });
      if (level) t.cluster.memory.features = featuresBefore(level);
      let lookups = 0;
      void t.queue.work(async (_, run) => {
        await run
          .step('card', () => (t.seen.push('card') === 1 ? fail() : undefined))
          .catch(() =>
            ++lookups === 2 ? fail() : run.step('invoice', () => t.seen.push('invoice')),
          );
        await run.sleep('pack', 1_000);
      });
      await t.within(10_000, t.queue.result(await t.queue.push(1)));
      expect(t.seen).toEqual(['card', 'invoice']);
    });

    it('runs again in a retry()', async () => {
      const t = started(rethrow, 1);
      const id = await t.queue.push(1);
      await t.pass(2_000);
      expect(await t.queue.get(id)).toMatchObject({ state: 'failed', failedStep: 'call' });
      await t.queue.retry(id);
      await t.within(100, t.queue.result(id));
    });

    it.each(['rethrows', 'throws'])('stays failed beside one that the handler %s', async (how) => {
      const t = rig('native', { attempts: 2 });
      if (level) t.cluster.memory.features = featuresBefore(level);
      void t.queue.work(async (_, run) => {
        await run
          .step('card', () => (t.seen.push('card') === 1 ? fail() : undefined))
          .catch(() => run.step('invoice', () => t.seen.push('invoice')));
        await run
          .step('ship', () => (t.seen.push('ship') === 3 ? fail() : undefined))
          .catch(async (error) => {
            await run.sleep('back off', 1_000);
            throw how === 'rethrows' ? error : new Error('gave up');
          });
      });
      await t.queue.push(1);
      await t.pass(10_000);
      expect(t.seen).toEqual(['card', 'invoice', 'ship', ...(level ? [] : ['ship'])]);
    });
  });

  describe('without a sleep', () => {
    /** Each step fails at its first call. */
    const flaky = (run: ItemRun, t: Rig, name: string) =>
      run.step(name, () => (t.seen.push(name) === t.seen.indexOf(name) + 1 ? fail() : undefined));
    const pay = (run: ItemRun, t: Rig) =>
      flaky(run, t, 'card').catch(() => run.step('invoice', () => t.seen.push('invoice')));

    /** Stops the first worker after `code`, and lets a second one go on with `end`. */
    async function stoppedAfter(code: typeof pay, end: (outcome: unknown) => unknown) {
      const t = rig();
      const stop = new AbortController();
      const handler = async (_: unknown, run: ItemRun) => {
        const outcome = await code(run, t);
        await run.step('ship', async ({ signal }) => {
          while (!signal.aborted && !stop.signal.aborted) await t.sleep(10);
        });
        return end(outcome);
      };
      void t.queue.work(handler, { signal: stop.signal, drainMs: 0 });
      const id = await t.queue.push(1);
      await t.pass(100);
      stop.abort();
      await t.pass(100);
      void t.queue.work(handler);
      await t.within(10_000, t.queue.result(id));
      return t.seen;
    }

    it('stays failed after a stop', async () => {
      expect(await stoppedAfter(pay, () => {})).toEqual(['card', 'invoice']);
    });

    it('runs again after a stop if the handler then throws an error of its own', async () => {
      const send = (run: ItemRun, t: Rig) => flaky(run, t, 'mail').catch(() => -1);
      const seen = await stoppedAfter(send as typeof pay, (outcome) => outcome === -1 && fail());
      expect(seen).toEqual(['mail', 'mail']);
    });

    it('stays failed if a step after its fallback fails', async () => {
      const t = rig();
      void t.queue.work((_, run) => pay(run, t).then(() => flaky(run, t, 'ship')));
      await t.within(5_000, t.queue.result(await t.queue.push(1)));
      expect(t.seen).toEqual(['card', 'invoice', 'ship', 'ship']);
    });

    it('runs again if its fallback fails too', async () => {
      const t = rig();
      void t.queue.work((_, run) => flaky(run, t, 'card').catch(() => flaky(run, t, 'invoice')));
      await t.within(5_000, t.queue.result(await t.queue.push(1)));
      expect(t.seen).toEqual(['card', 'invoice', 'card']);
    });

    it.each<[string, number, (errors: unknown[]) => unknown]>([
      ['the first error', 2, (errors) => errors[0]],
      ['an error of its own', 2, (errors) => new AggregateError(errors)],
      ['the last error', 3, (errors) => errors.at(-1)],
    ])('all of a loop run again if it throws %s', async (_, attempts, choose) => {
      const t = rig('native', { attempts });
      void t.queue.work(async (_, run) => {
        const errors: unknown[] = [];
        for (const item of items) {
          await flaky(run, t, item).catch((error) => errors.push(error));
          await run.step(`log ${item}`, () => {});
        }
        if (errors.length > 0) throw choose(errors);
      });
      await t.within(10_000, t.queue.result(await t.queue.push(1)));
      expect(t.seen.toSorted()).toEqual([...items, ...items].sort());
    });
  });

  it('runs again in the next attempt if the handler rethrows without suspending', async () => {
    const t = rig();
    void t.queue.work((_, run) =>
      run
        .step('card', () => (t.seen.push('card') === 1 ? fail() : undefined))
        .catch((error) => run.step('alert', () => {}).then(() => Promise.reject(error))),
    );
    await t.within(5_000, t.queue.result(await t.queue.push(1)));
    expect(t.seen).toEqual(['card', 'card']);
  });
});

it.each([
  [undefined, 'throws'],
  ['release-0.10', 'postpones'],
] as const)('in a step of a run that began below %s, run.postpone() %s', async (level, effect) => {
  const t = rig();
  const { features } = t.cluster.memory;
  if (level) t.cluster.memory.features = featuresBefore(level);
  const item = await outcomeOf(async (run) => {
    await run.sleep('first', 1_000);
    t.cluster.memory.features = features;
    await run.step('call', () => t.seen.push(0) === 1 && run.postpone(500), { attempts: 1 });
  }, t);
  if (effect === 'throws') expect(item.error).toContain("the step's own");
  else expect([item.state, t.seen.length]).toEqual(['completed', 2]);
});

describe.each([undefined, 'release-0.10'] as const)('an unstorable result, below %s', (level) => {
  const sources: Record<string, Code> = {
    'a step': (run) => run.step('s', () => () => {}),
    'a child': (run, t) => run.invoke('c', t.queue, 1),
    'once()': (run, t) => run.step('s', () => t.store.once('o', () => new Map())),
  };

  function prepared(): Rig {
    const t = rig();
    if (level) t.cluster.memory.features = featuresBefore(level);
    void t.queue.work(() => Promise.allSettled([fail()]));
    return t;
  }

  it.each(Object.entries(sources))('of %s may be awaited and returned', async (_, source) => {
    const t = prepared();
    const item = await outcomeOf(async (run) => {
      const result = await source(run, t);
      const passed = await run.step('pass', () => ({ result }));
      await run.step('once', () => t.store.once('again', () => result));
      await run.sleep('resume', 10);
      return passed;
    }, t);
    expect(item.state).toBe('completed');
    await rejects(t.store.workflow('w').result('a'), 'answer-not-kept');
  });

  it.each(Object.entries(sources))('of %s fails the run that uses it', async (_, source) => {
    const use: Code = async (run, t) => JSON.stringify(await source(run, t));
    expect((await outcomeOf(use, prepared())).state).toBe('failed');
  });
});

it("a child's own failure to read a result is a failure", async () => {
  const t = rig('native', { attempts: 1 });
  void t.queue.work(() => t.store.once('o', () => new Map()).then(String));
  expect((await outcomeOf((run) => run.invoke('c', t.queue, 1), t)).state).toBe('failed');
});

it("a race's losers keep their maps", async () => {
  const t = rig();
  await outcomeOf(async (run) => {
    const { losers } = await run.race('r', {
      slow: () => run.step('s', () => new Map([[1, 2]])).then(() => run.waitFor('never')),
      late: () => run.sleep('deadline', 100),
    });
    t.seen.push(losers[0]!.result);
  }, t);
  expect(t.seen).toEqual([new Map([[1, 2]])]);
});

it('a payload with only private fields is rejected', async () => {
  class Money {
    #cents = 500;
    get cents(): number {
      return this.#cents;
    }
  }
  const t = rig();
  await rejects(
    () => t.queue.push({ amount: new Money() } as never),
    'unsupported-value',
    'amount',
  );
  await t.queue.push({ empty: new (class {})() } as never);
});
