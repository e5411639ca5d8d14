/** Scenarios for the waits, retries and children of workflows. */
import { expect } from 'vitest';
import { json, PermanentError, type StepRun } from '../../../../src/store.ts';
import { numbers, whenAborted } from '../rig.ts';
import { all } from '../virtual-cluster.ts';
import { outcomeOf } from './native-workload.ts';
import { patient, type Scenario } from './scenario-world.ts';

const options = { attempts: 100, retryMs: 20 };
const concurrency = 4;
const itemsOf = (count: number) => numbers(count).map((value) => ({ value, id: `${value}` }));

export const datesAndEvents: Scenario = async (w) => {
  const firstMs = w.now();
  const dateOf = (value: number): number => firstMs + 3_000 * value;
  w.deploy((store) => {
    void store.workflow('w', json<number>(), options).work(
      async (value, run) => {
        await run.sleepUntil('date', new Date(dateOf(value)));
        w.require(w.now() >= dateOf(value) - 1, `item ${value} woke before its date`);
        const events: unknown[] = [];
        // When the sleep wins, its `waitFor` is left pending, and must not consume a later event.
        while (events.at(-1) !== 'end') {
          const event = await Promise.race([run.waitFor('event'), run.sleep('tick', 3_000)]);
          if (event !== undefined) events.push(event);
        }
        return events;
      },
      { concurrency },
    );
  });
  const flow = w.operator.workflow('w');
  await flow.pushMany(itemsOf(6));
  const sent = numbers(6).map((): number[] => []);
  for (const [id, events] of sent.entries()) {
    // The sender repeats each event, at least twice, until it knows that one has arrived.
    w.repeat(9_000, async (event) => {
      const send = () => {
        const limits = { idempotencyKey: `${event}`, timeoutMs: 50 + w.random.below(300) };
        return outcomeOf(w.caller.workflow('w').send(`${id}`, 'event', event, limits));
      };
      await send();
      while ((await send()) !== true);
      events.push(event);
    });
  }
  await w.suffer();
  for (const id of sent.keys()) await flow.send(`${id}`, 'event', 'end');
  await w.settle('w');
  for (const [id, events] of sent.entries())
    expect(await flow.result(`${id}`)).toEqual([...events, 'end']);
};

export const stepRetries: Scenario = async (w) => {
  const doomedRuns = numbers(12).map(() => 0);
  const retried = new Set<string>();
  w.deploy((store) => {
    void store.workflow('w', json<number>(), options).work(
      async (value, run) => {
        const effect = (name: string) =>
          run.step(name, async ({ writes }) => {
            await w.linger(600);
            if (w.isFaulty && w.random.below(4) === 0) throw new Error('flaky');
            writes.put(w.key(`effects/${value}`), name);
          });
        const doomed = (): never => {
          doomedRuns[value]!++;
          throw new Error('down');
        };
        await run.step('doomed', doomed, { attempts: 3 }).catch(() => effect('fallback'));
        await effect('first');
        await effect('second');
        await run.step('gate', async () => {
          if (!retried.has(run.id)) throw new PermanentError('closed');
        });
        await effect('last');
      },
      { concurrency },
    );
  });
  const flow = w.operator.workflow('w');
  const retryFailed = async (): Promise<void> => {
    for (const { id, failedStep } of await all(flow.list('failed'))) {
      expect([failedStep, retried.has(id)]).toEqual(['gate', false]);
      retried.add(id);
      const from = Number(id) % 2 === 0 ? {} : { from: 'second' };
      expect(await w.caller.workflow('w').retry(id, { ...from, ...patient })).toBe(true);
    }
  };
  await flow.pushMany(itemsOf(12).map((item) => ({ ...item, delayMs: 2_000 * item.value })));
  w.repeat(2_000, retryFailed);
  await w.suffer();
  await w.settle('w');
  await w.cluster.within(5_000, retryFailed());
  await w.settle('w');
  for (const [value, runs] of doomedRuns.entries()) {
    const again = value % 2 === 0 ? [] : ['second'];
    expect(await w.values(`effects/${value}`)).toEqual([
      ...['fallback', 'first', 'second'],
      ...again,
      'last',
    ]);
    expect(runs, `the runs of the failing step of item ${value}`).toBeLessThanOrEqual(3);
  }
};

export const racingSteps: Scenario = async (w) => {
  const signals: AbortSignal[] = [];
  const slow = ({ signal, writes }: StepRun): Promise<never> => {
    signals.push(signal);
    writes.put(w.key('slow'), '');
    return whenAborted(signal);
  };
  w.deploy((store) => {
    const patience = { ...options, visibilityMs: Number.POSITIVE_INFINITY };
    for (const queue of [store.queue('q', json(), patience), store.workflow('w', json(), patience)])
      void queue.work((_, run) => Promise.race([run.step('slow', slow), run.sleep('limit', 900)]), {
        concurrency,
      });
  });
  const queues = [w.operator.queue('q'), w.operator.queue('w')];
  for (const queue of queues)
    await queue.pushMany(numbers(20).map((value) => ({ value, delayMs: 1_500 * value })));
  await w.suffer();
  await w.settle('q', 'w');
  for (const queue of queues) expect(await queue.counts()).toMatchObject({ completed: 20 });
  expect([signals.filter(({ aborted }) => !aborted), await w.values('slow')]).toEqual([[], []]);
};

export const cancelledChildren: Scenario = async (w) => {
  const levels = ['parents', 'children', 'grandchildren'];
  const cancelled = new Set<number>();
  w.deploy((store) => {
    const flows = levels.map((name) => store.workflow(name, json<number>(), options));
    for (const [level, flow] of flows.entries()) {
      const next = flows[level + 1];
      void flow.work(
        async (value, run) => {
          await run.step('work', () => w.linger(600));
          return next === undefined ? run.waitFor('go') : run.invoke('next', next, value);
        },
        { concurrency },
      );
    }
  });
  const parents = w.operator.workflow('parents');
  let count = 0;
  w.repeat(1_000, async (value) => {
    await parents.push(value, { id: `${value}` });
    count++;
    if (value % 3 === 0) return;
    await w.linger(3_000);
    expect(await w.caller.workflow('parents').cancel(`${value}`, patient)).toBe(true);
    cancelled.add(value);
  });
  await w.suffer();
  await w.cluster.clock.advance(30_000);
  const kept = numbers(count).filter((value) => !cancelled.has(value));
  const leaves = w.operator.workflow<number>('grandchildren');
  const waiting = await all(leaves.list('sleeping'));
  expect(waiting.map(({ value }) => value!).sort((a, b) => a - b)).toEqual(kept);
  for (const { id, value } of waiting) await leaves.send(id, 'go', value);
  await w.settle(...levels);
  for (const value of kept) expect(await parents.result(`${value}`)).toBe(value);
  expect((await leaves.counts()).cancelled).toBeGreaterThan(0);
};

export const stepsLeftBehind: Scenario = async (w) => {
  const refunded = new Set<number>();
  w.deploy((store) => {
    void store.workflow('w', json<number>(), options).work(
      async (order, run) => {
        // An attempt may already be on its way when the refund starts, but none follows that.
        const wasRefunded = refunded.has(order);
        const shipping = run.step('ship', async () => {
          w.require(!wasRefunded, `order ${order} began to ship after its refund`);
          await w.linger(5_000);
          throw new Error('down');
        });
        const declined = () => w.linger(900).then(() => Promise.reject(new PermanentError('no')));
        if (order % 2 === 0) await Promise.race([shipping, run.sleep('deadline', 900)]);
        else await Promise.all([shipping, run.step('bill', declined)]).catch(() => {});
        await run.step('refund', () => void refunded.add(order));
        await run.sleep('notify', 8_000);
      },
      { concurrency },
    );
  });
  const flow = w.operator.workflow('w');
  await flow.pushMany(itemsOf(30).map((item) => ({ ...item, delayMs: 1_000 * item.value })));
  await w.suffer();
  await w.settle('w');
  expect([(await flow.counts()).completed, refunded.size]).toEqual([30, 30]);
};
