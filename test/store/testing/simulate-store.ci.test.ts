/** What `simulateStore()` promises besides finding bugs: virtual time, outcomes, reports and seeds. */
import { execFile } from 'node:child_process';
import { randomInt, randomUUID, scrypt } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { queryObjects } from 'node:v8';
import { gzip, gzipSync } from 'node:zlib';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Refusal, type Store } from '../../../src/store.ts';
import {
  type SimulateStoreOptions,
  SimulationFailure,
  type StoreFailureReport,
  simulateStore,
} from '../../../src/testing.ts';
import { forever } from '../support/rig.ts';
import { plantedBugs } from './planted-bugs.ts';

type Options<App, Value> = Partial<SimulateStoreOptions<App, Value>>;

/** One call on one instance, without faults. */
const simulate = <App = Store, Value = unknown>(options: Options<App, Value>) =>
  simulateStore({
    instances: 1,
    calls: 1,
    faults: [],
    start: (store) => store as App,
    workload: () => undefined as Value,
    ...options,
  });

async function reportOf(simulation: Promise<unknown>): Promise<StoreFailureReport> {
  const failure = await simulation.catch((error: unknown) => error);
  expect(failure).toBeInstanceOf(SimulationFailure);
  return (failure as SimulationFailure<StoreFailureReport>).report;
}

const [charge] = plantedBugs['a charge without a key'];
const [command] = plantedBugs['a command in a step without a key'];
const [confirmation] = plantedBugs['a confirmation without flush()'];

describe('a failure', () => {
  it('names its seed, its fault and the source lines, and the seed repeats it', async () => {
    const crashing = { ...charge(false), faults: ['crash'] } as const;
    const { text } = await reportOf(simulate({ ...crashing, seed: 7, seeds: 3 }));
    expect(text).toMatch(/^seed 7 failed: check\(\) returned false/);
    expect(text).toMatch(/outside: add\('order \d+', undefined\) test.*planted-bugs.ts:\d+/);
    expect(text).toMatch(/^> .* crash after outside: add/m);
    vi.stubEnv('QUORATE_SEED', '7');
    onTestFinished(() => void vi.unstubAllEnvs());
    expect((await reportOf(simulate(crashing))).text).toBe(text);
  });

  it("shows the line of a machine's command", async () => {
    const { text } = await reportOf(simulateStore({ ...command(false), calls: 1 }));
    expect(text).toMatch(
      /store: transaction test.*planted-bugs.ts:\d+.*\n>.* crash after store: transaction/,
    );
  });

  it('says when a fake was not reset', async () => {
    let runs = 0;
    const { text } = await reportOf(simulate({ check: () => ++runs !== 2 }));
    expect(text).toContain('Does beforeRun() reset');
  });

  it('names the queues whose items are due later', async () => {
    const { text } = await reportOf(
      simulate({
        workload: ({ app }) => app.queue('mails').push(1, { delayMs: 3_600_000 }),
        check: () => false,
      }),
    );
    expect(text).toContain('these queues: mails. If they are due later, raise settleMs');
  });

  const fail = (): never => {
    throw new TypeError('a bug');
  };
  const pollForever = async (store: Store) => {
    while (!(await store.get('done'))) await delay(1_000);
  };
  const hangsIn = (work: (store: Store) => unknown): Options<unknown, unknown> => ({
    workload: ({ app }) => void work(app as Store),
  });
  it.each<[StoreFailureReport['rule'], string, Options<unknown, unknown>]>([
    ['check', 'too few', { check: async () => 'too few' }],
    ['check', 'check() threw: TypeError: a bug', { check: fail }],
    ['error', 'start() threw', { start: fail }],
    ['check', 'returned 0', { check: () => 0 }],
    ['check', 'returned Error: lost', { check: () => new Error('lost') }],
    ['check', 'only true passes', { check: () => [{ id: 'charged twice' }] }],
    ['check', 'end it with `return true`', { check: () => {} }],
    [
      'error',
      'workload() threw: TypeError',
      { start: () => null, workload: ({ app }) => (app as Store).get('a') },
    ],
    ['error', 'workload() threw: QuorateError', { workload: ({ app }) => (app as Store).flush() }],
    [
      'error',
      'no workload call was confirmed in any run. The first ended with TypeError',
      { workload: fail },
    ],
    ['real-io', 'thread pool', { workload: () => promisify(gzip)('text') }],
    ['real-io', 'thread pool', { workload: () => promisify(scrypt)('secret', 'salt', 8) }],
    ['error', 'did not handle', { workload: () => void setTimeout(fail, 10) }],
    ['error', 'did not handle', { workload: () => void delay(10).then(fail) }],
    ['real-io', 'simulate-store.ci.test.ts:', { workload: () => readFile(import.meta.filename) }],
    ['never-settles', 'workload call 0', { workload: forever }],
    ['never-settles', 'start()', { start: forever }],
    ['never-settles', 'check()', { check: forever }],
    [
      'never-settles',
      'item a in queue jobs',
      hangsIn((store) => [
        store.queue('jobs').work(forever),
        store.queue('jobs').push(1, { id: 'a' }),
      ]),
    ],
    [
      'never-settles',
      'item a in queue polls',
      hangsIn((store) => [
        store.queue('polls').work(() => pollForever(store)),
        store.queue('polls').push(1, { id: 'a' }),
      ]),
    ],
    [
      'never-settles',
      'item a in queue runs',
      hangsIn((store) => [
        store.workflow('runs').work((_, run) => run.step('hang', forever)),
        store.workflow('runs').push(1, { id: 'a' }),
      ]),
    ],
  ])('has the rule %s for "%s"', async (rule, message, options) => {
    const report = await reportOf(simulate(options));
    expect(report).toMatchObject({ rule, message: expect.stringContaining(message) });
  });
});

describe('time and randomness', () => {
  it('are virtual, and the same for one seed', async () => {
    const early = promisify(setTimeout);
    const draws = async (seed: number) => {
      const drawn: unknown[] = [];
      await simulate({
        seed,
        async workload() {
          const [startedMs, fromMs] = [Date.now(), performance.now()];
          clearTimeout(setTimeout(() => drawn.push('cleared'), 5));
          await delay(3_600_000);
          await early(3_600_000);
          await delay(1e9, 0, { signal: AbortSignal.timeout(3_600_000) }).catch(() => {});
          expect([new Date(new Date()).getTime() - startedMs, performance.now() - fromMs]).toEqual([
            10.8e6, 10.8e6,
          ]);
          drawn.push(Math.random(), randomUUID(), crypto.randomUUID(), randomInt(1e9));
        },
      });
      expect(new Set(drawn).size).toBe(drawn.length);
      return drawn;
    };
    const [first, same, other] = await Promise.all([draws(1), draws(1), draws(2)]);
    expect(same).toEqual(first);
    expect(other).not.toEqual(first);
  });

  it('include the other clocks, and wait for Web Crypto', async () => {
    const clocksMs = () => [
      Temporal.Now.instant().epochMilliseconds,
      Number(process.hrtime.bigint()) / 1e6,
      Math.round(process.uptime() * 1e3),
    ];
    await simulate({
      async workload() {
        const [before, started] = [clocksMs(), process.hrtime()];
        await delay(1_499);
        await crypto.subtle.digest('SHA-256', new Uint8Array(gzipSync('text')));
        expect(clocksMs()).toEqual(before.map((ms) => ms + 1_500));
        expect(process.hrtime(started)).toEqual([1, 5e8]);
        expect(new Date().constructor).toBe(Date);
      },
    });
  });

  it('slow down a polling loop, unless the check depends on its pace', async () => {
    let polls = 0;
    const polling = { beforeRun: () => (polls = 0), start: () => setInterval(() => polls++, 500) };
    await simulate(polling);
    expect(polls).toBeLessThan(50);
    await simulate({ ...polling, check: () => polls > 200 });
  });

  it('stay real for other code, and are restored after a failure', async () => {
    const globals = () => [
      Date,
      Date.now,
      setTimeout,
      Math.random,
      crypto.randomUUID,
      process.emit,
    ];
    const before = globals();
    const startedMs = Date.now();
    const failing = reportOf(simulate({ check: () => false }));
    expect(Date.now() - startedMs).toBeLessThan(3_600_000);
    await failing;
    expect(globals()).toEqual(before);
  });

  it.each<[string, (callback: () => void, delayMs: number) => unknown]>([
    ['that was converted to a number', (...args) => Number(setInterval(...args))],
    ['of a function from before the simulation', setInterval],
  ])('a timer %s does not keep its run in memory', async (_, repeat) => {
    class Marker {}
    let [starts, alive] = [0, 0];
    await simulate({
      start() {
        const marker = new Marker();
        repeat(() => marker, 1e8);
        return ++starts;
      },
      check({ app }) {
        if (app === 5) alive = queryObjects(Marker, { format: 'count' });
        return true;
      },
    });
    expect(alive).toBeGreaterThan(0);
    expect(alive).toBeLessThan(4);
  });

  it('need no real timers', async () => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const { outcomes } = await simulate({
      workload: () => new Promise((wake) => setTimeout(wake, 5)),
    });
    expect(outcomes.confirmed).toBeGreaterThan(0);
  });
});

describe('a crash', () => {
  it('repeats a call elsewhere with the same values, after an unknown outcome', async () => {
    let attempts: [instance: string, value: number][] = [];
    const { outcomes } = await simulate({
      instances: 2,
      faults: ['crash'],
      beforeRun: () => (attempts = []),
      start: (_, { instance }) => instance,
      workload: ({ app, random }) => delay(10, attempts.push([app, random.uint32()])),
      check({ outcomes }) {
        const states = [...attempts.slice(1).map(() => 'unknown'), 'confirmed'];
        expect(outcomes.map(({ state }) => state)).toEqual(states);
        expect(new Set(attempts.map(([instance]) => instance)).size).toBe(attempts.length);
        expect(new Set(attempts.map(([, value]) => value)).size).toBe(1);
        return true;
      },
    });
    expect(outcomes.unknown).toBeGreaterThan(0);
  });

  it("stops the instance's timers and its calls of a returned handle, but not a fake's timers", async () => {
    const counts = { opened: 0, ready: 0, closed: 0, finished: 0 };
    const pool = Object.freeze({
      async open() {
        counts.opened++;
        setTimeout(() => counts.ready++, 5_000);
        return { close: () => counts.closed++ };
      },
    });
    const { outcomes, faults } = await simulate({
      faults: ['crash'],
      start: (_, { outside }) => outside({ pool }),
      async workload({ app }) {
        const connection = await app.pool.open();
        await delay(100).finally(() => connection.close());
        counts.finished++;
      },
    });
    expect(faults.crash).toBeGreaterThan(0);
    expect(counts.ready).toBe(counts.opened);
    expect(counts.closed).toBeLessThan(counts.opened);
    expect(counts.finished).toBeGreaterThanOrEqual(outcomes.confirmed);
  });
});

it.each([new Refusal('sold-out', 'no seats'), new TypeError('seats must be a number')])(
  '%s is a rejected outcome, and is not repeated',
  async (error) => {
    await simulate({
      calls: 2,
      workload: ({ call }) => call > 0 || Promise.reject(error),
      check({ outcomes }) {
        const rejected = { call: 0, state: 'rejected', error };
        expect(outcomes.filter(({ call }) => call === 0)).toEqual([rejected]);
        return true;
      },
    });
  },
);

it('an unhandled error that a fault has caused restarts the instance', async () => {
  const started = new Set<string>();
  await simulate({
    faults: ['lost-reply'],
    start: (_, { outside, instance }) => started.add(instance) && outside(async () => {}),
    workload: ({ app }) => void app(),
  });
  expect(started).toContain('instance 2');
});

it.each([
  [3_600_000, 'sleeping'],
  [2 * 86_400_000, 'completed'],
])('with settleMs: %i, a run that sleeps for a day is %s', async (settleMs, state) => {
  await simulate({
    settleMs,
    start(store) {
      void store.workflow('runs').work((_, run) => run.sleep('day', 86_400_000));
      return store.workflow('runs');
    },
    workload: ({ app }) => app.push(null, { id: 'a' }),
    check: async ({ app }) => (await app.get('a'))?.state === state,
  });
});

it("recover: 'manual' injects a recovery only if faults lists it", async () => {
  const options = { ...confirmation(false), instances: 1, calls: 1, recover: 'manual' } as const;
  expect((await simulateStore(options)).faults.recovery).toBeUndefined();
  const { faults } = await reportOf(simulateStore({ ...options, faults: ['recovery'] }));
  expect(faults).toMatchObject([{ kind: 'recovery' }]);
});

it.each<[object, string]>([
  [{ settle: 1 }, 'did you mean `settleMs`'],
  [{ faults: ['crashes'] }, 'one of crash, lost-reply'],
  [{ faults: ['give-up'] }, "as in ['crash', 'give-up']"],
  [{ recover: true }, 'one of auto, manual'],
  [{ instances: 0 }, 'instances is 0'],
  [{ seeds: 0 }, 'seeds is 0'],
  [{ start: undefined }, 'start is undefined'],
])('rejects the options %o', async (options, text) => {
  const message = expect.stringContaining(text);
  await expect(simulate(options)).rejects.toMatchObject({ code: 'invalid-config', message });
});

it('runs under node:test, from CommonJS', async () => {
  const file = `${import.meta.dirname}/node-test.cjs.txt`;
  const args = ['--input-type=commonjs', '--test-reporter=tap', '-e', await readFile(file, 'utf8')];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  expect(stdout).toMatch(/# pass 1\n# fail 0/);
});
