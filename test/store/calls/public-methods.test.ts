/**
 * What every public method of the store and of its handles must obey. A method that is missing from
 * `classes` fails the first test, and so does a new kind of handle that a method returns.
 */
import { describe, expect, it, vi } from 'vitest';
import { rulesByName } from '../../../src/primitives/native/rule-table.ts';
import { json, machine, type Store } from '../../../src/store.ts';
import { rejects, rig } from '../support/rig.ts';

type Calls<Handle> = Record<string, (handle: Handle, store: Store) => unknown>;

interface Methods<Handle> {
  open(store: Store): Handle | Promise<Handle>;
  /** These fail a machine's command, which may run several times. */
  effects?: Calls<Handle>;
  /** These send no command. */
  reads?: Calls<Handle>;
  /** Repeating these changes nothing, or they are internal. */
  exempt?: string[];
}

const methods = <Handle>(table: Methods<Handle>) => table as Methods<unknown>;
const nothing = () => {};
const first = (iterable: AsyncIterable<unknown>) => iterable[Symbol.asyncIterator]().next();
const cacheOptions = { ttlMs: 1_000, staleMs: 100 };
const rate = { points: 1, perMs: 1_000 };
const empty = machine({ state: {}, commands: {} });
const noRows = { read: () => [], remove: nothing };
const disposal = String(Symbol.asyncDispose);

const classes = {
  Store: methods({
    open: (store) => store,
    effects: {
      lock: (store) => store.lock('l', nothing),
      acquire: (store) => store.acquire('l'),
      lead: (store) => store.lead('l', nothing),
      once: (store) => store.once('o', nothing),
      deleteMachine: (store) => store.deleteMachine('other'),
      limit: (store) => store.limit('a', rate),
      resetLimit: (store) => store.resetLimit('a'),
      finalize: (store) => store.finalize(),
      schedule: (store) => store.schedule('s', '* * * * *', nothing),
      outbox: (store) => store.outbox('o', noRows),
      runSchedule: (store) => store.runSchedule('s'),
      deleteSchedule: (store) => store.deleteSchedule('s'),
      flush: (store) => store.flush(() => {}),
    },
    reads: {
      setting: (store) => store.setting('s', json(), { initial: 1 }),
      counter: (store) => store.counter('c'),
      limiter: (store) => store.limiter('l', rate),
      cache: (store) => store.cache('c', json(), cacheOptions),
      sharedCache: (store) => store.sharedCache('c'),
      channel: (store) => store.channel('c'),
      queue: (store) => store.queue('other'),
      workflow: (store) => store.workflow('w'),
      topic: (store) => store.topic('t'),
      queues: (store) => store.queues(),
      jobs: (store) => store.jobs(),
      scheduleHistory: (store) => store.scheduleHistory('s'),
      metrics: (store) => store.metrics(),
      members: (store) => store.members(),
      health: (store) => store.health(),
      backup: (store) => store.backup(),
      now: (store) => store.now(),
    },
    exempt: ['machine', 'close', disposal, 'replacePredecessor'],
  }),
  Keyspace: methods({
    open: (store) => store.keyspace('k/', json()),
    effects: {
      get: (keys) => keys.get('a'),
      put: (keys) => keys.put('a', 1),
      delete: (keys) => keys.delete('a'),
      deleteAll: (keys) => keys.deleteAll({ prefix: 'a' }),
      compareAndSet: (keys) => keys.compareAndSet('a', { value: 1 } as never),
      transaction: (keys) => keys.transaction(nothing),
    },
    reads: {
      keyspace: (keys) => keys.keyspace('more/', json()),
      entry: (keys) => keys.entry('a'),
      entries: (keys) => first(keys.entries()),
      watch: (keys) => void first(keys.watch()).catch(nothing),
    },
    exempt: ['part'],
  }),
  Queue: methods({
    open: (store) => store.queue('other', json(), { concurrency: 2 }),
    effects: {
      push: (queue) => queue.push(1),
      pushMany: (queue) => queue.pushMany([{ value: 1 }]),
      work: (queue) => queue.work(nothing),
      workBatch: (queue) => queue.workBatch(nothing),
      result: (queue) => queue.result('a'),
      retry: (queue) => queue.retry('a'),
      discard: (queue) => queue.discard('a'),
      cancel: (queue) => queue.cancel('a'),
      reschedule: (queue) => queue.reschedule('a', { delayMs: 1 }),
      send: (queue) => queue.send('a', 'event'),
      purge: (queue) => queue.purge('failed'),
      pause: (queue) => queue.pause(),
      resume: (queue) => queue.resume(),
    },
    reads: {
      tenant: (queue) => queue.tenant('a'),
      size: (queue) => queue.size(),
      counts: (queue) => queue.counts(),
      get: (queue) => queue.get('a'),
      list: (queue) => first(queue.list('waiting')),
      failed: (queue) => first(queue.failed()),
      output: (queue) => first(queue.output('a')).catch(nothing),
      outputSoFar: (queue) => queue.outputSoFar('a').catch(nothing),
    },
    exempt: ['prepare', 'prepareEvent', 'sendOrStartRun'],
  }),
  Tenant: methods({
    open: (store) => store.queue('other', json(), { tenants: { concurrency: 2 } }).tenant('a'),
    effects: {
      set: (tenant) => tenant.set({ concurrency: 1 }),
      pause: (tenant) => tenant.pause(),
      resume: (tenant) => tenant.resume(),
      purge: (tenant) => tenant.purge(),
    },
    reads: {
      get: (tenant) => tenant.get(),
      counts: (tenant) => tenant.counts(),
      list: (tenant) => first(tenant.list('waiting')),
    },
  }),
  Workflow: methods({
    open: (store) => store.workflow('w'),
    effects: {
      work: (flow) => flow.work(nothing),
      result: (flow) => flow.result('a'),
      send: (flow) => flow.send('a', 'event', 1),
      sendOrStart: (flow) => flow.sendOrStart('a', 'event', 1, { start: 1 }),
    },
  }),
  Schedules: methods({
    open: (store) => store.queue('other', json()).schedules,
    effects: {
      put: (schedules) => schedules.put('a', 1, { everyMs: 1_000 }),
      pause: (schedules) => schedules.pause('a'),
      resume: (schedules) => schedules.resume('a'),
      delete: (schedules) => schedules.delete('a'),
    },
    reads: { get: (schedules) => schedules.get('a'), list: (schedules) => first(schedules.list()) },
  }),
  Setting: methods({
    open: (store) => store.setting('s', json(), { initial: 1 }),
    effects: { set: (setting) => setting.set(2) },
    reads: {
      onChange: (setting) => setting.onChange(nothing),
      close: (setting) => setting.close(),
    },
  }),
  Counter: methods({
    open: (store) => store.counter('c'),
    effects: { add: (counter) => counter.add(1), set: (counter) => counter.set(1) },
    reads: { get: (counter) => counter.get() },
  }),
  Limiter: methods({
    open: (store) => store.limiter('l', rate),
    effects: { take: (limiter) => limiter.take('a') },
    exempt: ['countingDenials'],
  }),
  Cache: methods({
    open: (store) => store.cache('c', json(), cacheOptions),
    effects: {
      getOrSet: (cache) => cache.getOrSet('a', () => 1),
      invalidate: (cache) => cache.invalidate({ keys: ['a'] }),
      clear: (cache) => cache.clear(),
    },
  }),
  SharedCache: methods({
    open: (store) => store.sharedCache('c'),
    effects: {
      set: (cache) => cache.set('a', 1),
      delete: (cache) => cache.delete('a'),
      take: (cache) => cache.take(['a'], {}),
      setMany: (cache) => cache.setMany([{ key: 'a', value: 1 }]),
      getOrSet: (cache) => cache.getOrSet('a', () => 1),
      invalidate: (cache) => cache.invalidate({ tags: ['a'] }),
      clear: (cache) => cache.clear(),
    },
    reads: {
      get: (cache) => cache.get('a'),
      getSoon: async (cache) => cache.getSoon('a'),
      getMany: (cache) => cache.getMany(['a']),
    },
    exempt: ['withFormat'],
  }),
  Channel: methods({
    open: (store) => store.channel('c'),
    effects: { publish: (channel) => channel.publish(1) },
    exempt: ['subscribe'],
  }),
  Topic: methods({
    open: (store) => store.topic('t'),
    effects: { publish: (topic) => topic.publish(1) },
    exempt: ['subscribe', 'subscribeWithHistory', 'append', 'prepareMessage'],
  }),
  Schedule: methods({
    open: (store) => store.schedule('s', '* * * * *', nothing),
    exempt: ['stop'],
  }),
  Outbox: methods({
    open: (store) => store.outbox('o', noRows),
    exempt: ['row', 'wake', 'stop'],
  }),
  StoreMachine: methods({
    open: (store) => store.machine('other', empty),
    exempt: ['onChange', 'close', disposal],
  }),
};

const callsOf = (kind: 'effects' | 'reads', tables: Record<string, Methods<unknown>> = classes) =>
  Object.entries(tables).flatMap(([owner, table]) =>
    Object.entries(table[kind] ?? {}).map(([name, call]) => ({
      name: `${owner}.${name}`,
      open: table.open,
      call,
    })),
  );

it.each(Object.entries(classes))('every method of %s is listed here', async (name, table) => {
  const prototype = Object.getPrototypeOf(await table.open(rig().store));
  const isMethod = (key: PropertyKey) =>
    typeof Object.getOwnPropertyDescriptor(prototype, key)!.value === 'function';
  const listed = [...Object.keys({ ...table.effects, ...table.reads }), ...(table.exempt ?? [])];
  expect(prototype.constructor.name).toBe(name);
  expect(Reflect.ownKeys(prototype).filter(isMethod).map(String).sort()).toEqual(
    ['constructor', ...listed].sort(),
  );
});

describe('a method with an effect', () => {
  it.each(callsOf('effects'))('$name fails a command that calls it', async ({ open, call }) => {
    const t = rig();
    const handle = await open(t.store);
    const onSettled = vi.fn();
    const run = () => void Promise.resolve(call(handle, t.store)).then(onSettled, onSettled);
    const { commands } = await t.store.machine('m', machine({ state: {}, commands: { run } }));
    await t.pass(100);
    t.requests.length = 0;
    await rejects(commands.run(), 'read-only', 'cannot call the store');
    await t.pass(1_000);
    expect(onSettled).not.toHaveBeenCalled();
    expect(commandsIn(t.requests)).toEqual([]);
  });

  it.each(callsOf('effects'))(
    '$name has none once the store is closed',
    async ({ name, open, call }) => {
      const t = rig();
      const handle = await open(t.store);
      await t.within(1_000, t.store.close());
      t.requests.length = 0;
      const called = Promise.try(call, handle, t.store);
      // These run until the store closes, so they end at once.
      if (/\.(work|workBatch|schedule|outbox)$/.test(name)) await t.within(1_000, called);
      else await t.within(1_000, rejects(called, 'closing'));
      expect(commandsIn(t.requests)).toEqual([]);
    },
  );

  const { Queue, Workflow } = classes;
  it.each(callsOf('effects', { Queue, Workflow }))(
    '$name does not overtake the push of its item',
    async ({ open, call }) => {
      const t = rig();
      const queue = (await open(t.store)) as typeof t.queue;
      const send = vi.spyOn(t.store.core.executor, 'send');
      // The first push of a queue with settings waits until those are stored.
      const pushed = queue.push(1, { id: 'a' });
      void Promise.resolve(call(queue, t.store)).catch(nothing);
      await t.within(1_000, pushed);
      const [earliest] = send.mock.calls.find(([, args]) => Object(args).id === 'a')!;
      expect(earliest.name).toBe('push');
    },
  );
});

it.each(callsOf('reads'))('$name sends no command', async ({ open, call }) => {
  const t = rig();
  const result = await call(await open(t.store), t.store);
  await t.pass(1_000);
  expect(commandsIn(t.requests)).toEqual([]);
  const known = [
    ...Object.keys(classes),
    'Object',
    'Array',
    'Date',
    'Function',
    'String',
    'Number',
  ];
  expect(known).toContain(Object(result).constructor.name);
});

function commandsIn(requests: string[][]): string[] {
  return requests.flat().filter((name) => rulesByName.has(name) && !rulesByName.get(name)!.query);
}
