import { expect, it } from 'vitest';
import { reportLostClaim } from '../../../src/primitives/queue/lost-claims.ts';
import { json, type WorkflowOptions, type WorkflowRun } from '../../../src/store.ts';
import { forever, items, numbers, rig, whenAborted } from '../support/rig.ts';
import { policy, RuleRig } from '../support/rule-rig.ts';

type Handler = (
  run: WorkflowRun,
  crash: () => Promise<never>,
  t: ReturnType<typeof rig>,
) => unknown;

/** Runs one item on a worker that restarts after each crash. */
async function supervised(kind: 'queue' | 'workflow', options: WorkflowOptions, handler: Handler) {
  const t = rig();
  let crashes = 0;
  const start = (): void => {
    const store = t.cluster.open();
    const crash = () => {
      crashes++;
      t.cluster.crash(store);
      start();
      return forever();
    };
    void store[kind as 'workflow']('q', json(), options).work((_, run) => handler(run, crash, t));
  };
  start();
  await t.queue.push(0, { id: 'a' });
  await t.pass(60_000);
  return { ...(await t.queue.get('a'))!, crashes };
}

it.each([
  [1, 0],
  [1, 1],
  [2, 3],
])(
  'with %i attempts and %i forgiven crashes, a poison item or step fails after their sum',
  async (attempts, crashes) => {
    const outcomes = [
      await supervised('queue', { attempts, crashes, visibilityMs: 1_000 }, (_, crash) => crash()),
      await supervised('workflow', { attempts, crashes }, (run, crash) => run.step('s', crash)),
      await supervised('workflow', {}, (run, crash) => run.step('s', crash, { attempts, crashes })),
    ];
    expect(outcomes).toMatchObject(Array(3).fill({ state: 'failed', crashes: attempts + crashes }));
  },
);

it.each([{ attempts: 2 }, { attempts: 3 }, { attempts: 1, crashes: 1 }])(
  'a poison step fails no sibling (%j)',
  async (options) => {
    const { result } = await supervised('workflow', options, (run, crash, t) =>
      run.map('m', numbers(3), (at) =>
        run
          .step('s', () => (at === 1 ? t.sleep(10).then(crash) : t.sleep(100)))
          .then(
            () => 'done',
            () => 'failed',
          ),
      ),
    );
    expect(result).toEqual(['done', 'failed', 'done']);
  },
);

it('forgiven crashes still halve the company of an item', () => {
  const t = new RuleRig();
  for (const at of numbers(8)) t.push(`${at}`);
  const sizes = numbers(3).map(() => {
    const { grants } = t.claim({
      max: 8,
      takesTurns: true,
      longRunning: 0,
      policy: { ...policy, attempts: 1, crashes: 5 },
    });
    t.crash();
    return grants.length;
  });
  expect(sizes).toEqual([8, 8, 4]);
});

it.each([0, 1, 2])(
  'the report of a lost claim clears the suspicion and refunds nothing, whenever it arrives (%i)',
  (at) => {
    const t = new RuleRig();
    t.push('a');
    const lost = t.hold();
    const events = [() => t.crash(), () => t.hold({ takesTurns: true, longRunning: 0 })];
    for (const event of events.toSpliced(at, 0, () => void t.run(reportLostClaim, lost))) event();
    expect([t.item('a')!.crashes, t.item('a')!.attempts]).toEqual([undefined, 2]);
    t.crash();
    t.run(reportLostClaim, lost);
    expect(t.item('a')!.crashes).toBe(1);
  },
);

it.each(['queue', 'workflow'])(
  'after an outage, the last attempts of a %s use all slots',
  async (kind) => {
    const t = rig();
    const queue = t.store[kind as 'workflow']('q', json(), { attempts: 2 });
    await queue.pushMany(items(5));
    void queue.work(
      (_, run) =>
        Promise.all(
          [...'ab'].map((name) =>
            run.step(name, ({ signal, attempt }) => t.seen.push(attempt) && whenAborted(signal)),
          ),
        ),
      { concurrency: 5 },
    );
    for (const isConnected of [true, false, true]) {
      t.cluster.setConnected(t.store, isConnected);
      await t.pass(10_000);
    }
    expect(t.seen).toEqual([...Array(10).fill(1), ...Array(10).fill(2)]);
  },
);

it('a worker whose event loop was blocked reports nothing, because an item may be the cause', async () => {
  const t = rig();
  await t.queue.push(0);
  void t.queue.work((_, { signal }) => whenAborted(signal).catch(() => t.seen.push('lost')));
  await t.pass(10);
  const { clock } = t.cluster;
  const now = clock.monotonicMs.bind(clock);
  t.cluster.revokeLeases();
  clock.monotonicMs = () => now() + 10_000;
  await t.pass(4_000);
  expect([t.seen, t.sent('claim-lost')]).toEqual([['lost'], 0]);
});

it('a new item starts beside the last attempt of a spare worker, whose crash then fails neither', async () => {
  const t = rig();
  const start = () => {
    const store = t.cluster.open();
    const work = (value: unknown) => t.seen.push(value === 'new' ? store : value) && forever();
    void store
      .queue('q', json(), { attempts: 2, visibilityMs: Infinity })
      .work(work, { concurrency: 2 });
    return store;
  };
  await t.queue.pushMany(items(2));
  const first = start();
  await t.pass(10);
  t.cluster.crash(first);
  const workers = [start(), start()];
  await t.pass(30_000);
  expect(t.seen.splice(0)).toEqual([0, 1, 0, 1]);
  await t.queue.push('new');
  await t.pass(10);
  expect(t.seen.length).toBe(1);
  t.cluster.crash(workers.find((store) => store === t.seen[0])!);
  start();
  await t.pass(30_000);
  expect(await t.queue.counts()).toMatchObject({ failed: 0 });
});
