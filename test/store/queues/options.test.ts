/** Each option of queues, items, workers and steps: which values are converted, and which are rejected. */

import { describe, expect, it } from 'vitest';
import { json, type Store, type WorkflowRun } from '../../../src/store.ts';
import { forever, items, rejects, rig } from '../support/rig.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';
import { running } from '../support/workflow-rig.ts';

const uses = {
  queue: (store: Store, name: string, options: object) => store.queue(name, json(), options),
  push: (store: Store, name: string, options: object) => store.queue(name).push(1, options),
  work: (store: Store, name: string, options: object) =>
    store.queue(name).work(() => {}, { ...options, signal: AbortSignal.abort() }),
};
const noon = '2027-01-01T12:00';

it.each<[keyof typeof uses, string, unknown[]]>([
  ['queue', 'concurrency', [0, 1.5, '2x', 'x2', '0x2', ' ', [2]]],
  ['queue', 'groupConcurrency', [0]],
  ['queue', 'jitter', [1.1, -1]],
  ['queue', 'abandonAfterMs', [-1]],
  ['queue', 'rateLimit', [5, { points: 1 }, { perMs: 1 }, { max: 1, duration: 0.5 }]],
  ['queue', 'keepCompleted', [5, '5', { count: 'many' }]],
  ['queue', 'keepFailed', [{ ageMs: -1 }]],
  ['push', 'id', [['a'], 1.5, {}, { toHexString: 1 }]],
  ['push', 'keepCompleted', [{ count: 1 }]],
  ['push', 'group', [true]],
  ['push', 'priority', [2 ** 31, -(2 ** 31), '1.5']],
  ['push', 'attempts', [0]],
  ['push', 'ifExists', ['update']],
  [
    'push',
    'runAt',
    [new Date(Number.NaN), noon, ` ${noon}Z`, `${noon}Z `, true, Object.create(null)],
  ],
  ['work', 'drainMs', [-1]],
  ['work', 'abandonAfterMs', ['long']],
  ['work', 'onFailed', [true]],
  ['work', 'onCancelled', ['log']],
])('%s() rejects an invalid `%s`', async (use, option, values) => {
  const { store, queue } = rig();
  for (const value of values)
    await rejects(() => uses[use](store, 'q', { [option]: value }), 'invalid-config', option);
  expect(await queue.size()).toBe(0);
  await uses[use](store, 'absent', { [option]: null });
});

it.each<[unknown, string]>([
  [`${noon}Z`, `${noon}:00.000Z`],
  [`${noon}:30+02:00`, '2027-01-01T10:00:30.000Z'],
  [`${noon}:30.25-01:30`, '2027-01-01T13:30:30.250Z'],
  [` ${Date.parse(`${noon}Z`)}.00 `, `${noon}:00.000Z`],
  [{ valueOf: () => Date.parse(`${noon}Z`) }, `${noon}:00.000Z`],
])('push() parses the runAt value %j as the time %s', async (runAt, dueAt) => {
  const queue = rig().store.queue('q');
  const id = await queue.push(1, { runAt: runAt as never, ifExists: 'ignore' });
  expect((await queue.get(id))!.dueAt!.toISOString()).toBe(dueAt);
});

it('numeric queue and push options accept the strings "-12" and "Infinity"', async () => {
  const queue = rig().store.queue('q', json(), { rateLimit: 'Infinity' as never });
  const id = await queue.push(1, { priority: '-12' as never, attempts: 'Infinity' as never });
  expect((await queue.get(id))!.priority).toBe(-12);
});

describe('on plain etcd', () => {
  it.each<[object, object]>([
    [{ concurrency: 2 }, {}],
    [{ concurrency: '2', groupConcurrency: 1 }, {}],
    [{ rateLimit: { points: 1, perMs: 1 } }, {}],
    [{ keepFailed: { count: 1 } }, {}],
    [{}, { id: 1 }],
    [{}, { group: 'g', id: null }],
    [{}, { priority: 1 }],
    [{}, { group: 1n }],
  ])(
    'the queue options %o with the push options %o throw native-store-required',
    async (options, item) => {
      await rejects(rig('optimistic', options).queue.push(1, item), 'native-store-required');
    },
  );

  it.each<[string, (store: Store) => Promise<unknown>]>([
    ['the push option `ifExists`', (s) => s.queue('q').push(1, { id: 'a', ifExists: 'throw' })],
    ['the retry option `from`', (s) => s.queue('q').retry('a', { from: 's' })],
    ['purge()', (s) => s.queue('q').purge('failed')],
    ['send()', (s) => s.queue('q').send('a', 'e')],
    ['result()', (s) => s.queue('q').result('a')],
    ['workflows', (s) => s.workflow('q').push(1)],
    ['onFailed and onCancelled', (s) => s.queue('q').work(forever, { onFailed: forever })],
    ['the push option `attempts`', (s) => s.queue('q').push(1, { attempts: 1 })],
    ['topics', (s) => s.transaction((txn) => txn.publish(s.topic('t'), 1))],
  ])('using %s fails with a native-store-required error that names it', async (feature, call) => {
    const store = new VirtualCluster('optimistic').open();
    const error = await rejects(call(store), 'native-store-required', `cannot use ${feature} on`);
    expect(error.details).toEqual({ feature });
  });
});

it("work() rejects an onFailed hook when the queue's name is too long to name the hook's internal queue after it", async () => {
  const queue = rig().store.queue('/'.repeat(1_024));
  await rejects(queue.work(forever, { onFailed: forever }), 'invalid-name', 'too long for hooks');
});

it.each<[string, (run: WorkflowRun) => Promise<unknown>]>([
  ['attempts is 0', (run) => run.step('s', forever, { attempts: 0 })],
  ['retryMs is -1', (run) => run.step('s', forever, { retryMs: -1 })],
  ['timeoutMs is 0', (run) => run.step('s', forever, { timeoutMs: 0 })],
  ['timeoutMs is NaN', (run) => run.waitFor('w', { timeoutMs: Number.NaN })],
  ['durationMs is NaN', (run) => run.sleep('s', Number.NaN)],
  ['date is', (run) => run.sleepUntil('s', new Date(Number.NaN))],
  ['date is null', (run) => run.sleepUntil('s', null as never)],
  ['date is true', (run) => run.sleepUntil('s', true as never)],
  ['a valid Date, ISO string or timestamp', (run) => run.sleepUntil('s', 'soon')],
  ['the result of store.queue() or store.workflow()', (run) => run.invoke('c', null as never, 1)],
  [
    'left out: invoke() waits for a known id',
    (run) => run.invoke('c', rig().queue, 1, { ifExists: 'replace' } as never),
  ],
])(
  'a step, sleep, wait or invoke with an invalid argument records no step, and fails the item with a message containing "%s"',
  async (text, call) => {
    const t = await running((run) => call(run).catch(() => 'caught'), { attempts: 1 });
    const { state, error, steps } = await t.item();
    expect([state, steps]).toEqual(['failed', []]);
    expect(error).toContain(text);
    expect(t.logged()).toMatchObject([{ err: { code: 'invalid-config' } }]);
  },
);

it('store.workflow() throws invalid-config when timeoutMs is 0', async () => {
  await rejects(
    () => rig().store.workflow('w', json(), { timeoutMs: 0 }),
    'invalid-config',
    'timeoutMs',
  );
});

it('run.step() on a plain queue rejects options', async () => {
  const { queue, within } = rig();
  const id = await queue.push(1);
  void queue.work((_, run) =>
    (run as WorkflowRun).step('s', () => 'ran', { attempts: 2 }).catch(({ message }) => message),
  );
  expect(await within(1_000, queue.result(id))).toContain('only the steps of store.workflow()');
});

it.each([
  [{ ttlMs: 1 }, 1_000],
  [{ ttlMs: '1001' }, 2_000],
  [{ ttlMs: null }, undefined],
])('a key that a transaction puts with %j expires after %s ms', async (options, ttlMs) => {
  const t = rig();
  await t.store.transaction((txn) => txn.put('k', 'v', options as never));
  await t.pass((ttlMs ?? 9_000) - 1);
  expect(await t.store.get('k')).toBe('v');
  await t.pass(1);
  expect(await t.store.get('k')).toBe(ttlMs === undefined ? 'v' : undefined);
});

it.each([
  [42n, '42'],
  [42, '42'],
  [{ toHexString: () => '65f0c0ffee' }, '65f0c0ffee'],
])(
  'push(), get() and cancel() convert the non-string item id %o to the same string',
  async (given, text) => {
    const t = rig();
    const id = given as never;
    expect([await t.queue.push(1, { id }), await t.queue.push(2, { id })]).toEqual([text, text]);
    expect(await t.queue.get(id)).toMatchObject({ id: text, value: 1 });
    expect([await t.queue.size(), await t.queue.cancel(id)]).toEqual([1, true]);
  },
);

it.each([
  { concurrency: '2' },
  { rateLimit: { max: 2, duration: 60_000 } },
  { rateLimit: { points: '2', perMs: '60000' } },
])(
  'a queue enforces a limit that is given as strings or with alternative field names: %j',
  async (options) => {
    const t = rig('native', options as never);
    await t.queue.pushMany(items(5));
    void t.queue.work(forever, { concurrency: 5 });
    await t.pass(1_000);
    expect(await t.queue.counts()).toMatchObject({ running: 2 });
  },
);

it('opening a queue with `rateLimit: Infinity` removes the rate limit that was stored for it', async () => {
  const t = rig('native', { rateLimit: { points: 1, perMs: 60_000 } });
  await t.queue.pushMany(items(5));
  void t.other.queue('q', json(), { rateLimit: Infinity as never }).work(() => {});
  await t.pass(1_000);
  expect(await t.queue.size()).toBe(0);
});

it('push() copies its payload before it returns', async () => {
  const t = rig();
  const value = { at: 1 };
  const pushing = t.queue.push(value, { id: 42n as never });
  value.at = 2;
  await pushing;
  void t.queue.work((given) => t.seen.push(given));
  await t.pass(1);
  expect(t.seen).toEqual([{ at: 1 }]);
});

it('keepCompleted.count may be a string', async () => {
  const t = rig('native', { keepCompleted: { count: '1' as never } });
  await t.queue.pushMany(items(3));
  void t.queue.work(() => {});
  await t.pass(1);
  expect((await t.queue.counts()).completed).toBe(1);
});

it('deleteAll() and purge() reject a selector without a value, and delete nothing', async () => {
  const { store, queue } = rig();
  await Promise.all([store.put('k', 'v'), queue.push(1)]);
  for (const name of ['key', 'prefix', 'from', 'to'])
    await rejects(store.deleteAll({ [name]: undefined }), 'invalid-config', `${name} is undefined`);
  await rejects(queue.purge('waiting', { olderThanMs: undefined as never }), 'invalid-config');
  expect([await store.get('k'), await queue.size()]).toEqual(['v', 1]);
  await store.deleteAll({ signal: undefined });
  expect(await store.get('k')).toBeUndefined();
});

it("a push replaces no option that a worker has stored, but another push's", async () => {
  const t = rig('native', { concurrency: 2, tenants: { concurrency: 1 } });
  const push = (tenants: { concurrency: number; sizeMax: number }) =>
    t.other.queue('q', json(), { concurrency: 9, tenants }).push(0, { tenant: null });
  const limits = async () => (await t.queue.tenant('a').get()).limits;
  // The same object has stored them for its push already.
  await t.queue.push(0, { tenant: null });
  void t.queue.work(() => t.seen.push(0) && t.sleep(100), { concurrency: 9 });
  await t.pass(1);
  for (const sizeMax of [5, 6, 7]) await push({ concurrency: 9, sizeMax });
  await t.pass(1);
  expect([t.seen.length, await limits()]).toEqual([2, { concurrency: 1, sizeMax: 7 }]);
  void t.other.queue('q', json(), { tenants: { concurrency: 3 } }).work(() => {});
  await t.pass(1);
  expect(await limits()).toEqual({ concurrency: 3, sizeMax: 7 });
});
