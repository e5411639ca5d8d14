/** One idempotency key never covers two effects, whatever a retry cuts. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { readJournal } from '../../../src/primitives/workflow/journal-reads.ts';
import { MapSlots } from '../../../src/store/workflows/map-slots.ts';
import {
  json,
  PermanentError,
  type RetryOptions,
  type Store,
  type WorkflowRun,
} from '../../../src/store.ts';
import { forever, rejects, rig } from '../support/rig.ts';

const ways = ['step', 'child', 'child with an id', 'push'] as const;

interface Tools {
  pay(who: unknown): Promise<unknown>;
  fail(): Promise<unknown>;
  load(): Promise<unknown[]>;
}

async function failed(
  way: (typeof ways)[number],
  handler: (run: WorkflowRun, tools: Tools) => Promise<unknown>,
  list: unknown[] = [],
) {
  const t = rig();
  const [flow, payments] = [t.store.workflow('w', json(), { attempts: 1 }), t.store.workflow('p')];
  const state = { list, isBroken: true };
  const requests: [who: unknown, key: string][] = [];
  const charge = (who: unknown, run: WorkflowRun) =>
    run.step('pay', ({ id }) => {
      requests.push([who, id]);
      if (state.isBroken && who === 'broken') throw new PermanentError('bad');
    });
  void payments.work(charge);
  void flow.work((_, run) =>
    handler(run, {
      pay(who) {
        if (way === 'step') return charge(who, run);
        if (way === 'push')
          return run.step('pay', ({ writes }) => writes.push(payments, who as never));
        return run.invoke('pay', payments, who as never, way === 'child' ? {} : { id: 'chosen' });
      },
      fail: () => run.step('ship', () => Promise.reject(new PermanentError('bad'))),
      load: () => run.step('load', () => state.list),
    }),
  );
  await flow.push(null, { id: 'a' });
  await t.pass(100);
  const retry = async (options: RetryOptions) => {
    expect(await flow.retry('a', options)).toBe(true);
    await t.pass(100);
  };
  const keysOf = (who: unknown) =>
    new Set(
      requests
        .filter(([each]) => JSON.stringify(each) === JSON.stringify(who))
        .map(([, key]) => key),
    );
  return { ...t, flow, state, requests, retry, keysOf };
}

async function saga(run: WorkflowRun, { pay, fail }: Tools): Promise<void> {
  await pay('order');
  await fail().catch(async (error) => {
    await run.step('refund', () => {});
    throw error;
  });
}

it.each(ways)('a refunded %s needs `keys`, and only `new` pays again', async (way) => {
  const t = await failed(way, saga);
  const error = await rejects(
    t.flow.retry('a', { from: 'pay' }),
    'invalid-config',
    '"pay", "refund"',
  );
  expect(error.details.steps).toEqual(['pay', 'refund']);
  const counts = [];
  await t.retry({ from: 'ship' });
  for (const keys of ['same', 'new', 'same', 'new'] as const) {
    await t.retry({ from: 'pay', keys });
    counts.push(t.keysOf('order').size);
  }
  expect(counts).toEqual([1, 2, 2, 3]);
});

it('`keys` without `from` is rejected, because it would renew nothing', async () => {
  const flow = rig().store.workflow('w');
  await rejects(flow.retry('a', { keys: 'new' }), 'invalid-config', 'come with `from`');
});

it('a failed step keeps its key, since its effect may have happened', async () => {
  const t = await failed('step', (_, { load, pay }) => load().then(() => pay('broken')));
  await t.retry({ from: 'load', keys: 'new' });
  expect([t.requests.length, t.keysOf('broken').size]).toEqual([2, 1]);
});

const undo = (run: WorkflowRun) => () => run.step('refund', () => {});

it.each<[string, boolean, (run: WorkflowRun, tools: Tools) => Promise<unknown>]>([
  ['nothing was caught', false, (_, { pay, fail }) => pay(0).then(fail)],
  ['it starts after the failure', false, (run, { pay, fail }) => fail().catch(pay).then(undo(run))],
  [
    'no step followed',
    false,
    (run, { pay, fail }) =>
      pay(0)
        .then(fail)
        .catch(() => run.sleep('z', 1)),
  ],
  [
    'only other branches went on',
    false,
    (run, { pay, fail }) => run.map('m', [0, 1], (at) => pay(at).then(at ? undo(run) : fail)),
  ],
  ['a branch has compensated', true, (run, tools) => run.map('m', [0], () => saga(run, tools))],
  [
    'a sibling was undone',
    true,
    (run, { pay, fail }) => Promise.allSettled([fail(), pay(0)]).then(undo(run)),
  ],
  [
    'a branch threw by itself',
    true,
    (run, { pay }) =>
      run.map('m', [0], () => pay(0).then(() => Promise.reject(new Error('bad')))).catch(undo(run)),
  ],
])('if %s, a retry is rejected: %s', async (_, isRejected, handler) => {
  const t = await failed('step', async (run, tools) => {
    await handler(run, tools);
    throw new PermanentError('bad');
  });
  const outcome = await t.flow.retry('a', { from: 'pay' }).catch(({ code }) => code);
  expect(outcome).toBe(isRejected ? 'invalid-config' : true);
});

it.each(['step', 'child'] as const)("the keys of a map's %s follow its items", async (way) => {
  const t = await failed(
    way,
    async (run, { load, pay }) => void (await run.map('m', await load(), (who) => pay(who))),
    ['gone', 'twice', { a: 1, b: 2 }, 'broken', 'twice'],
  );
  t.state.list = ['broken', 'new', 'twice', 'twice', 'twice'];
  await t.retry({ from: 'load', keys: 'same' });
  await t.retry({});
  t.state.list = ['newer', { b: 2, a: 1 }, 'new', 'broken'];
  t.state.isBroken = false;
  await t.retry({ from: 'load', keys: 'same' });
  expect(['gone', 'broken', 'new', 'newer', 'twice'].map((who) => t.keysOf(who).size)).toEqual([
    1, 1, 1, 1, 3,
  ]);
  expect((await t.flow.get('a'))?.state).toBe('completed');
  if (way === 'child') return expect(new Set(t.requests.map(([, key]) => key)).size).toBe(8);
  expect(t.keysOf({ b: 2, a: 1 })).toEqual(t.keysOf({ a: 1, b: 2 }));
  expect(new Set(t.requests.map(([, key]) => key)).size).toBe(8);
});

it('they follow their items if the run has failed without a live worker', async () => {
  const t = rig();
  const keys = new Map<string, string>();
  const flow = t.other.workflow('w');
  const work = (store: Store, list: string[], crashes?: 'in a step' | 'at once') =>
    void store.workflow('w', json(), { attempts: 1, crashes: 0 }).work(async (_, run) => {
      if (crashes === 'at once') return t.cluster.crash(store) ?? forever();
      const pay = (who: string, key: string) => {
        expect(keys.get(key) ?? who).toBe(who);
        keys.set(key, who);
        if (crashes) t.cluster.crash(store);
      };
      return run.map('m', await run.step('load', () => list), (who) =>
        run.step('pay', ({ id }) => pay(who, id), { attempts: 3 }),
      );
    });
  await flow.push(null, { id: 'a' });
  for (const crashes of ['in a step', 'at once', 'at once', 'at once', 'at once'] as const) {
    const store = t.cluster.open();
    work(store, ['ada'], crashes);
    await t.pass(10_000);
    t.cluster.crash(store);
  }
  expect(await flow.retry('a', { from: 'load' })).toBe(true);
  work(t.store, ['bob', 'ada']);
  await t.within(10_000, flow.result('a'));
  expect([...keys.values()]).toEqual(['ada', 'bob']);
});

it('items that differ on each replay keep their keys in a partial retry', async () => {
  let executions = 0;
  const t = await failed('step', (run, { pay }) =>
    run.map(
      'm',
      ['ok', 'broken'].map((who) => ({ who, at: executions++ })),
      ({ who }) => pay(who),
    ),
  );
  await t.retry({ from: 'pay' });
  expect(t.requests.map(([, key]) => key)).toEqual([
    'w/a/m/0/0/pay/0',
    'w/a/m/0/1/pay/0',
    'w/a/m/0/1/pay/0',
  ]);
});

it("the keys of a child's map follow its items when the parent's retry changes its payload", async () => {
  const t = rig();
  const [flow, batches] = [t.store.workflow('w'), t.store.workflow<string[]>('b')];
  const owners = new Map<string, Set<string>>();
  let list = ['paid', 'broken'];
  void batches.work((customers, run) =>
    run.map('m', customers, (who) =>
      run.step('pay', ({ id }) => {
        owners.set(id, (owners.get(id) ?? new Set<string>()).add(who));
        if (who === 'broken' && list.includes('paid')) throw new PermanentError('bad');
      }),
    ),
  );
  void flow.work(async (_, run) => run.invoke('bill', batches, await run.step('load', () => list)));
  await flow.push(null, { id: 'a' });
  await t.pass(100);
  list = ['broken', 'new'];
  await flow.retry('a', { from: 'load' });
  await t.within(100, flow.result('a'));
  expect([...owners.values()].map((each) => [...each])).toEqual([['paid'], ['broken'], ['new']]);
});

it('a child with a chosen id starts over only for the retry that asks for new keys', async () => {
  const t = await failed('child with an id', (_, { pay, fail }) => pay('order').then(fail));
  await t.retry({ from: 'pay', keys: 'new' });
  await t.retry({ from: 'pay' });
  expect(t.keysOf('order').size).toBe(2);
});

it('a worker that knows no `keys` fails the run instead of paying with the old key', async () => {
  const t = await failed('step', saga);
  const { run } = readJournal;
  const olderWorker = vi
    .spyOn(readJournal, 'run')
    .mockImplementation((view, args, blobs) => run(view, { ...args, readsKeys: undefined }, blobs));
  onTestFinished(() => olderWorker.mockRestore());
  await t.retry({ from: 'ship' });
  expect((await t.flow.get('a'))?.error).toBe('bad');
  await t.retry({ from: 'pay', keys: 'new' });
  await t.pass(60_000);
  expect([t.requests.length, (await t.flow.get('a'))?.error]).toEqual([
    1,
    expect.stringContaining('upgrade it'),
  ]);
  olderWorker.mockRestore();
  await t.retry({});
  expect(t.keysOf('order').size).toBe(2);
});

it('a map copies only so much of its items, and still tells the others apart', async () => {
  const large = 'x'.repeat(2 ** 25);
  const toJSON = vi.fn(() => 'late');
  const slots = new MapSlots('m/0', [large, { toJSON }], undefined);
  expect(toJSON).not.toHaveBeenCalled();
  const retried = new MapSlots('m/0', ['late', 'new'], {
    ...(await slots.list(async () => {})),
    isOpen: true,
  });
  expect([retried.slotOf(0), retried.slotOf(1)]).toEqual([1, 2]);
});

function circular(id: number) {
  const order = { id, lines: [] as unknown[] };
  for (let at = 0; at < 30; at++) order.lines.push({ order, siblings: order.lines });
  return order;
}

it.each<[string, (id: number) => unknown]>([
  ['bigint field', (id) => ({ id: BigInt(id) })],
  ['Map', (id) => new Map([['id', id]])],
  ['Set in an array', (id) => [new Set([id])]],
  ['Date', (id) => ({ at: new Date(id) })],
  ['Buffer field', (id) => ({ id: Buffer.of(id) })],
  ['cycle', circular],
])('keys follow items that have a %s', async (_, itemOf) => {
  const list = await new MapSlots('m/0', [1, 2].map(itemOf), undefined).list(async () => {});
  const retried = new MapSlots('m/0', [2, 3, 1].map(itemOf), { ...list, isOpen: true });
  expect([0, 1, 2].map((index) => retried.slotOf(index))).toEqual([1, 2, 0]);
});
