/** What a command of `store.machine()` sees, changes and returns. */
import { AsyncLocalStorage } from 'node:async_hooks';
import * as v from 'valibot';
import { expect, it } from 'vitest';
import * as low from '../../../src/index.ts';
import type { StateOf, StateShape } from '../../../src/machine/shape.ts';
import {
  cell,
  json,
  list,
  machine,
  map,
  memoryStore,
  orderedMap,
  Refusal,
  type StoreCommandContext,
  set,
} from '../../../src/store.ts';
import { bank, bankRig, local, outcomesOf } from '../support/machine-rig.ts';
import { numbers, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

/** Opens a machine whose one command and one query run whatever `t.run` and `t.ask` are given. */
async function open<Shape extends StateShape>(state: Shape, t = rig(), store = t.store) {
  type Handler = (fields: StateOf<Shape>, context: StoreCommandContext) => unknown;
  const handlers: Handler[] = [];
  const call = (fields: unknown, at: number, context?: StoreCommandContext) =>
    handlers[at]!(fields as never, context!);
  const opened = await store.machine(
    'm',
    machine({ state: state as StateShape, commands: { call }, queries: { call } }),
  );
  return {
    ...t,
    run: (handler: Handler, options = {}) =>
      opened.commands.call(
        handlers.includes(handler) ? handlers.indexOf(handler) : handlers.push(handler) - 1,
        options,
      ),
    ask: (handler: Handler, options = {}) =>
      opened.queries.call(handlers.push(handler) - 1, options),
  };
}

it('commits the calls of one turn together, in call order', async () => {
  const t = await bankRig();
  const before = t.sent('write');
  const counts = await Promise.all(numbers(100).map(() => t.a.commands.add()));
  expect(counts).toEqual(numbers(100).map((at) => at + 1));
  expect(t.sent('write') - before).toBe(1);
  expect(await t.b.queries.count()).toBe(100);
});

it('rolls back only the command that throws, and passes on its refusal', async () => {
  const { a, b } = await bankRig();
  const [first, refused, last] = await Promise.all([
    a.commands.deposit(['ada', 5]),
    a.commands.withdraw(['ada', 6]).catch((error) => error),
    a.commands.deposit(['ada', 1]),
  ]);
  expect([first, last]).toEqual([5, 6]);
  expect(refused).toBeInstanceOf(Refusal);
  expect(refused).toMatchObject({ code: 'overdrawn', details: { name: 'ada' } });
  expect(await b.queries.cents('ada')).toBe(6);
});

it('answers a local query without a request, with the commands that it has acknowledged', async () => {
  const t = await bankRig();
  await t.a.commands.add();
  t.cluster.setConnected(t.store, false);
  expect(await t.a.queries.count(undefined, local)).toBe(1);
  await rejects(t.within(10_000, t.a.queries.count()), 'timeout');
});

it('stores every collection, with keys in order and values of any supported type', async () => {
  const shape = {
    ranks: orderedMap(),
    tags: set(),
    log: list(),
    one: cell(1),
    plain: { at: [] as unknown[] },
  };
  const t = await open(shape);
  const value = {
    when: new Date(5),
    big: 2n ** 70n,
    bytes: Uint8Array.of(1),
    of: new Map([[1, undefined]]),
  };
  await t.run(({ ranks, tags, log, one, plain }) => {
    for (const key of [
      [10, 'b'],
      [-1, 'c/d'],
      [10, 'ä\0'],
      [2, ''],
    ])
      ranks.set(key, value);
    tags.add(true).add(7n).add(Uint8Array.of(0, 47));
    log.push('b', 'c');
    log.unshift('a');
    one.value++;
    plain.at.push(log.pop());
  });
  const loaded = await open(shape, t, t.other);
  expect(
    await loaded.ask(({ ranks, tags, log, one, plain }) => [
      [...ranks.range({ from: [0], reverse: true, limit: 2 })],
      ranks.first()![0],
      [...tags],
      [...log],
      one.value,
      plain,
    ]),
  ).toEqual([
    [
      [[10, 'ä\0'], value],
      [[10, 'b'], value],
    ],
    [-1, 'c/d'],
    [true, 7n, Uint8Array.of(0, 47)],
    ['a', 'b'],
    2,
    { at: ['c'] },
  ]);
});

it('deletes while it iterates, and enforces entriesMax', async () => {
  const t = await open({ rows: map<number, number>({ entriesMax: 200 }) });
  await t.run(({ rows }) => {
    for (const at of numbers(200)) rows.set(at, at);
  });
  await rejects(
    t.run(({ rows }) => void rows.set(-1, 0)),
    'over-quota',
    '200',
  );
  await t.run(({ rows }) => {
    for (const [at] of rows) if (at > 0) rows.delete(at);
  });
  expect(await t.ask(({ rows }) => [...rows])).toEqual([[0, 0]]);
});

it('finds no entry for a key that cannot be stored, and rejects writing it', async () => {
  const t = await open({ rows: map() });
  const long = 'k'.repeat(2_000);
  expect(
    await t.run(({ rows }) => [rows.has(long), rows.get(undefined as never), rows.delete(long)]),
  ).toEqual([false, undefined, false]);
  await rejects(
    t.run(({ rows }) => void rows.set(long, 1)),
    'value-too-large',
  );
  await rejects(
    t.run(({ rows }) => void rows.set(1, () => {})),
    'unsupported-value',
  );
});

it('shares no object between the caller, a run and the state', async () => {
  const t = rig();
  const definition = machine({
    state: { rows: map<number, number[]>(), count: 0 },
    commands: {
      keep(state, items: number[]) {
        items.push(++state.count);
        state.rows.set(0, items);
        return items;
      },
    },
    queries: { get: ({ rows }) => rows.get(0) },
  });
  const [a, b] = [await t.store.machine('m', definition), await t.other.machine('m', definition)];
  t.inject('write', (send) => b.commands.keep([]).then(send));
  const given = [7];
  const call = a.commands.keep(given);
  given.length = 0;
  (await call).push(0);
  (await a.queries.get())!.push(0);
  expect(await a.queries.get()).toEqual([7, 2]);
});

it('rejects changes by a query, by asynchronous code and by what outlives a command', async () => {
  const t = await open({ rows: map(), count: 0 });
  await rejects(
    t.ask(({ rows }) => void rows.set(1, 1)),
    'read-only',
  );
  await rejects(
    t.ask(({ rows }) => rows.clear()),
    'read-only',
  );
  await rejects(
    t.ask((state) => state.count++),
    'read-only',
  );
  const late = t.run(async ({ rows }) => {
    rows.set(1, 1);
    await null;
    rows.set(2, 2);
  });
  await expect(late).rejects.toThrow('synchronous');
  const later: (() => unknown)[] = [];
  await t.run(({ rows }, { writes }) =>
    later.push(
      () => rows.set(3, 3),
      () => writes.put('k', 'v'),
    ),
  );
  for (const change of later) await rejects(change, 'read-only');
  expect(await t.ask(({ rows, count }) => [rows.size, count])).toEqual([0, 0]);
});

it('fails a command that calls the store, and drops that call', async () => {
  const t = await open({ count: 0 });
  const seen: unknown[] = [];
  const calls = [
    () => t.queue.push(1),
    async () => await t.store.put('key', 'value'),
    () => t.store.counter('runs').add(),
    () => t.store.transaction((txn) => txn.put('key', 'value')),
    () => t.store.lock('lock', () => seen.push('locked')),
    () => t.store.deleteMachine('m'),
    () => t.run((state) => state.count++),
    () => t.ask(({ count }) => seen.push(count), local),
  ];
  for (const call of calls) {
    const outer = t.run((state) => {
      state.count++;
      void call();
    });
    await rejects(outer, 'read-only', 'cannot call the store', '`writes`');
  }
  await t.pass(1_000);
  const stored = [t.queue.size(), t.store.get('key'), t.store.counter('runs').get()];
  expect([seen, ...(await Promise.all(stored))]).toEqual([[], 0, undefined, 0]);
  expect(await t.ask(({ count }) => count)).toBe(0);
});

it('lets a query start another one', async () => {
  const t = await open({ count: 7 });
  let inner: unknown;
  const outer = t.ask((state) => {
    inner = t.ask(({ count }) => count, local);
    return state.count;
  });
  expect([await outer, await inner]).toEqual([7, 7]);
});

it('pushes once for a handler that runs again and passes its key', async () => {
  const t = await open({ count: 0 });
  const mails = t.store.queue('mails', json());
  const push = (_: unknown, { writes }: StoreCommandContext) => writes.push(mails, 1);
  const send = (idempotencyKey: string) => t.run(push, { idempotencyKey });
  void t.queue.work(async (_, { key, attempt }) => {
    t.seen.push(await send(key));
    if (attempt === 1) throw new Error('fails after the command');
  });
  await t.within(5_000, t.queue.result(await t.queue.push(1)));
  expect([t.seen.length, new Set(t.seen).size, await mails.size()]).toEqual([2, 1, 1]);
});

it('survives a command that overflows the stack', async () => {
  const t = await open({ count: 0 });
  const recurse = (): never => recurse();
  const [failed, next] = [t.run(recurse), t.run((state) => ++state.count)];
  await expect(failed).rejects.toThrow('call stack');
  expect(await next).toBe(1);
});

it("gives a command the caller's time, random numbers and ids, and names what it lacks", async () => {
  const t = await open({});
  const [time, timeMs, below, ids] = (await t.run((_, { time, timeMs, random, id }) => [
    time,
    timeMs,
    random.below(3),
    [id(), id()],
  ])) as [Date, number, number, string[]];
  expect([time, timeMs]).toEqual([t.store.now(), t.store.now().getTime()]);
  expect([0, 1, 2]).toContain(below);
  expect(ids[0]).toMatch(/^[0-9A-Z]{26}$/);
  expect(ids[0]).not.toBe(ids[1]);
  await rejects(
    t.run((_, context) => Object(context).index),
    'invalid-config',
    'index',
  );
});

it("runs each command and query in its own caller's async context", async () => {
  const t = await open({ count: 0 });
  const tenant = new AsyncLocalStorage();
  const read = () => tenant.getStore();
  const calls = ['a', 'b'].flatMap((name) => tenant.run(name, () => [t.run(read), t.ask(read)]));
  expect(await Promise.all(calls)).toEqual(['a', 'a', 'b', 'b']);
  tenant.disable();
});

it('validates inputs with synchronous and asynchronous schemas', async () => {
  const slowly = v.pipeAsync(
    v.number(),
    v.checkAsync(async (given) => given > 0, 'must be positive'),
  );
  const { commands } = await memoryStore().machine(
    'm',
    machine({
      state: { total: 0 },
      inputs: { now: v.pipe(v.string(), v.transform(Number)), later: slowly },
      commands: {
        now: (state, by) => (state.total += by),
        later: (state, by) => (state.total += by),
      },
    }),
  );
  expect([await commands.now('2'), await commands.later(3)]).toEqual([2, 5]);
  await rejects(commands.now(2 as never), 'invalid-input');
  await rejects(commands.later(-1), 'invalid-input', 'must be positive');
});

it("does not take one command's push and another's event for a send-or-start", async () => {
  const t = await open({});
  const flow = t.store.workflow('flow');
  const sentBefore = { idempotencyKey: 'k' };
  void flow.work((start, run) => (start === 'first' ? run.waitFor('go') : Promise.resolve(start)));
  await flow.sendOrStart('run', 'go', 'event', { start: 'first', ...sentBefore });
  expect(await t.within(100, flow.result('run'))).toBe('event');
  await Promise.all([
    t.run((_, { writes }) =>
      writes.push(flow, 'second', { id: 'run', ifExists: 'replace-finished' }),
    ),
    t.run((_, { writes }) => writes.send(flow, 'run', 'go', 'event', sentBefore)),
  ]);
  expect(await t.within(100, flow.result('run'))).toBe('second');
});

it('commits keys, jobs, messages and events with the command, and none if it throws', async () => {
  const t = await open({ count: 0 });
  const [news, prices] = [t.store.topic('news'), t.store.keyspace('prices/', json())];
  const flow = t.store.workflow('flow');
  const writeAll =
    (name: string) =>
    (state: { count: number }, { writes }: StoreCommandContext) => {
      writes.put('last', name);
      writes.put(name, 'brief', { ttlMs: 1_000 });
      writes.in(prices).put(name, 4);
      writes.push(t.queue, name);
      writes.publish(news, name);
      if (++state.count === 3) throw new Refusal('third', 'the third command fails');
    };
  await Promise.allSettled(['a', 'b', 'c'].map((name) => t.run(writeAll(name))));
  expect([await t.other.get('last'), await t.other.get('a'), await t.remote.size()]).toEqual([
    'b',
    'brief',
    2,
  ]);
  expect((await all(prices.entries())).map(({ key }) => key)).toEqual(['a', 'b']);
  expect(await news.publish('next')).toBe(3);
  await t.pass(2_000);
  expect(await t.other.get('a')).toBeUndefined();

  await Promise.all([
    t.run((_, { writes }) => writes.send(flow, 'run', 'go', 'too early')),
    t.run((_, { writes }) => writes.push(flow, null, { id: 'run' })),
    t.run((_, { writes }) => writes.send(flow, 'run', 'go', 'in time')),
  ]);
  void flow.work((_, run) => run.waitFor('go'));
  expect(await t.within(100, flow.result('run'))).toBe('in time');
  await rejects(
    t.run((_, { writes }) => writes.put('quorate/machine/m/head', '')),
    'reserved-key',
  );
});

it('fails only the command whose write the store or a format rejects', async () => {
  const t = await open({ count: 0 });
  const checked = t.store.queue(
    'checked',
    v.pipeAsync(
      v.number(),
      v.checkAsync(async (n) => n > 0),
    ),
  );
  await t.queue.push(0, { id: 'taken' });
  const outcomes = await outcomesOf(
    numbers(9).map((at) =>
      t.run((state, { writes }) => {
        if (at === 3) writes.push(t.queue, 0, { id: 'taken', ifExists: 'throw' });
        writes.push(checked, at === 6 ? -1 : 1);
        return ++state.count;
      }),
    ),
  );
  expect(outcomes).toEqual([1, 2, 3, 'item-exists', 4, 5, 'invalid-input', 6, 7]);
  expect(await checked.size()).toBe(7);
});

it('fences each command with its own lock, even one that changes nothing', async () => {
  const t = await open({ count: 0 });
  const lost = await t.store.lock('lost', ({ key, fencingToken }) => ({ key, fencingToken }));
  const add = (state: { count: number }) => ++state.count;
  const outcomes = await t.store.lock('held', (holding) =>
    outcomesOf([
      t.run(add, { holding }),
      t.run(add, { holding: lost }),
      t.run(add),
      t.run(({ count }) => count, { holding: lost }),
      t.run(({ count }) => count, { holding }),
    ]),
  );
  expect(outcomes).toEqual([1, 'lock-lost', 2, 'lock-lost', 2]);
});

it('applies an idempotency key once for ten minutes, on any instance', async () => {
  const { a, b, pass } = await bankRig();
  const once = { idempotencyKey: 'Łukasz/1' };
  const twice = [a, a, b].map((each) => each.commands.add(undefined, once));
  expect(await Promise.all(twice)).toEqual([1, 1, 1]);
  // Each command has its own keys, and a refusal is an outcome too.
  await expect(a.commands.withdraw(['ada', 1], once)).rejects.toThrow('too little');
  await a.commands.deposit(['ada', 5]);
  await expect(b.commands.withdraw(['ada', 1], once)).rejects.toMatchObject({
    code: 'overdrawn',
    details: { name: 'ada' },
  });
  await pass(599_000);
  expect(await b.commands.add(undefined, once)).toBe(1);
  await pass(2_000);
  expect(await b.commands.add(undefined, once)).toBe(2);
});

it('lets a retry succeed after a bug has failed its idempotency key', async () => {
  const t = await open({ count: 0 });
  const once = { idempotencyKey: 'k' };
  await expect(t.run((state) => Object(state).missing.field, once)).rejects.toThrow(TypeError);
  expect(await t.run((state) => ++state.count, once)).toBe(1);
});

it('rejects an oversized command, and commits its neighbours', async () => {
  const { a } = await bankRig();
  const { add, note, fill } = a.commands;
  const outcomes = await outcomesOf([add(), note([0, 7 * 2 ** 20]), add(), fill([0, 1e9]), add()]);
  expect(outcomes).toEqual([1, 'request-too-large', 2, 'too-many-operations', 3]);
  expect(await a.queries.notes()).toBe(0);
});

it('rejects wrong arguments by name', async () => {
  const { store, a } = await bankRig();
  const commands = { none() {} };
  const first = low.machine({ state: {}, commands });
  await rejects(store.machine('', bank), 'invalid-name');
  await rejects(
    store.machine('m', { state: {}, commands } as never),
    'invalid-config',
    'machine()',
  );
  await rejects(
    store.machine('m', low.machine({ state: first.state, commands, version: 2, from: first })),
    'invalid-config',
    '`from`',
  );
  await rejects(
    store.machine('m', machine({ state: { rows: map({ on: 'disk' }) }, commands })),
    'invalid-config',
    'disk',
  );
  await rejects(
    a.commands.add(undefined, { idempotencyKey: {} } as never),
    'invalid-config',
    'idempotencyKey',
  );
  await rejects(
    a.commands.add(undefined, { idempotency: 'k' } as never),
    'invalid-config',
    'idempotency',
  );
  await rejects(
    a.queries.count(undefined, { consistency: 'stale' } as never),
    'invalid-config',
    'consistency',
  );
  await rejects(() => a.onChange(undefined as never), 'invalid-config', 'listener');
});

it('fails at once on plain etcd', async () => {
  const { store } = rig('optimistic');
  await rejects(store.machine('bank', bank), 'native-store-required', 'machines');
  await rejects(store.deleteMachine('bank'), 'native-store-required', 'machines');
});
