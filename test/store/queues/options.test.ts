/** Each option of queues, items, workers and steps: which values are converted, and which are rejected. */

import { describe, expect, it } from 'vitest';
import { json, type Store, type WorkflowRun } from '../../../src/store.ts';
import { captureWarnings } from '../../member/warnings.ts';
import { fail, forever, items, rejects, rig } from '../support/rig.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';
import { running } from '../support/workflow-rig.ts';

const strictStore = () => new VirtualCluster('native').open(undefined, { strict: true });
const uses = {
  queue: (store: Store, name: string, options: object) => store.queue(name, json(), options),
  push: (store: Store, name: string, options: object) => store.queue(name).push(1, options),
  work: (store: Store, name: string, options: object) =>
    store.queue(name).work(() => {}, { ...options, signal: AbortSignal.abort() }),
};
const count = 'an integer from 1, or Infinity';
const duration = 'a number from 0, or Infinity';
const name = 'a string of 1 to 1,024 bytes';
const retention = '{ count, ageMs, bytes }, each 0 or more';
const noon = '2027-01-01T12:00';

it.each<[keyof typeof uses, string, string, unknown[]]>([
  ['queue', 'concurrency', count, [0, 1.5, '2x', 'x2', '0x2', '1e1', ' ', [2]]],
  ['queue', 'groupConcurrency', count, [0]],
  ['queue', 'jitter', 'a number from 0 to 1', [1.1, -1]],
  ['queue', 'abandonAfterMs', duration, [-1]],
  [
    'queue',
    'rateLimit',
    '{ points, perMs }, both 1 or more, or Infinity',
    [5, { points: 1 }, { perMs: 1 }, { max: 1, duration: 0.5 }],
  ],
  ['queue', 'keepCompleted', retention, [5, '5', { count: 'many' }]],
  ['queue', 'keepFailed', retention, [{ ageMs: -1 }]],
  ['push', 'id', name, ['', 1.5, {}, { toHexString: 1 }]],
  ['push', 'group', name, [true]],
  ['push', 'priority', 'an integer from -2147483647 to 2147483647', [2 ** 31, -(2 ** 31), '1.5']],
  ['push', 'attempts', count, [0]],
  ['push', 'ifExists', 'ignore, replace, replace-finished or throw', ['update']],
  [
    'push',
    'runAt',
    'a valid Date or a time in milliseconds',
    [new Date(Number.NaN), noon, ` ${noon}Z`, `${noon}Z `, true, Object.create(null)],
  ],
  ['work', 'drainMs', duration, [-1]],
  ['work', 'abandonAfterMs', duration, ['long']],
  ['work', 'onFailed', 'a function', [true]],
  ['work', 'onCancelled', 'a function', ['log']],
])(
  'an invalid value for the %s() option `%s` is ignored with a warning, or throws when the store is strict',
  async (use, option, text, values) => {
    const [{ store }, strict, warnings] = [rig(), strictStore(), captureWarnings()];
    for (const [at, value] of values.entries()) {
      const queue = `${use}-${at}`;
      await uses[use](store, queue, { [option]: value });
      expect(warnings.splice(0)).toEqual([
        `invalid option \`${option}\` of queue "${queue}" is ignored: it must be ${text}`,
      ]);
      await rejects(
        () => uses[use](strict, queue, { [option]: value }),
        text === name ? 'invalid-name' : 'invalid-config',
      );
    }
    await uses[use](strict, 'absent', { [option]: null });
  },
);

it.each<[unknown, string]>([
  [`${noon}Z`, `${noon}:00.000Z`],
  [`${noon}:30+02:00`, '2027-01-01T10:00:30.000Z'],
  [`${noon}:30.25-01:30`, '2027-01-01T13:30:30.250Z'],
  [` ${Date.parse(`${noon}Z`)}.00 `, `${noon}:00.000Z`],
  [{ valueOf: () => Date.parse(`${noon}Z`) }, `${noon}:00.000Z`],
])('push() parses the runAt value %j as the time %s', async (runAt, dueAt) => {
  const queue = strictStore().queue('q');
  const id = await queue.push(1, { runAt: runAt as never, ifExists: 'ignore' });
  expect((await queue.get(id))!.dueAt!.toISOString()).toBe(dueAt);
});

it('numeric queue and push options accept the strings "-12" and "Infinity"', async () => {
  const queue = strictStore().queue('q', json(), { rateLimit: 'Infinity' as never });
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
  ])(
    'the queue options %j with the push options %j throw native-store-required, as in release 0.3',
    async (options, item) => {
      await rejects(rig('optimistic', options).queue.push(1, item), 'native-store-required');
    },
  );

  it.each<[string, object, object]>([
    ['rateLimit', { rateLimit: { points: '1', perMs: 1 } }, {}],
    ['rateLimit', { rateLimit: { points: 1, duration: 1 } }, {}],
    ['keepFailed', { keepFailed: { count: '1', bytes: 1 } }, {}],
    ['group', {}, { group: 1n }],
    ['priority', {}, { priority: '1' }],
  ])(
    'the unsupported option `%s` warns instead of throwing when its value needed conversion (such as "1" to 1), unless the store is strict (%#)',
    async (option, options, item) => {
      const [t, warnings] = [rig('optimistic'), captureWarnings()];
      const queue = 'q';
      await t.store.queue(queue, json(), options).push(1, item);
      expect(warnings).toEqual([
        `the option \`${option}\` of queue "${queue}" is ignored: it needs Quorate members, and a finalized store`,
      ]);
      const strict = t.cluster.open(undefined, { strict: true });
      await rejects(strict.queue(queue, json(), options).push(1, item), 'native-store-required');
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
    const store = new VirtualCluster('optimistic').open(undefined, { strict: true });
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

it.each([false, true])(
  'run.step() on a plain queue ignores workflow-only options with a warning, or throws when the store is strict (strict: %s)',
  async (strict) => {
    captureWarnings();
    const cluster = new VirtualCluster('native');
    const queue = cluster.open(undefined, { strict }).queue('q');
    const id = await queue.push(1);
    void queue.work((_, run) =>
      (run as WorkflowRun).step('s', () => 'ran', { attempts: 2 }).catch(({ message }) => message),
    );
    expect(await queue.result(id)).toContain(strict ? 'only the steps of store.workflow()' : 'ran');
    expect(cluster.lines.map(({ text }) => text)).toEqual(
      strict ? [] : [expect.stringContaining('passes options to run.step(), which are ignored')],
    );
  },
);

it.each<[unknown, number | undefined, boolean]>([
  [{ ttlMs: 1 }, 1_000, false],
  [{ ttlMs: '1001' }, 2_000, false],
  [{ ttlMs: null }, undefined, false],
  [null, undefined, false],
  [{ ttlMs: 0 }, undefined, true],
  [{ ttlMs: Number.POSITIVE_INFINITY }, undefined, true],
])(
  'a key that a transaction puts with the options %j expires after %s ms (undefined means never)',
  async (options, ttlMs, isInvalid) => {
    const t = rig();
    const warnings = captureWarnings();
    const put = (store: Store) => store.transaction((txn) => txn.put('k', 'v', options as never));
    if (isInvalid)
      await rejects(put(strictStore()), 'invalid-config', 'ttlMs', 'a number from 1 to');
    else await put(strictStore());
    await put(t.store);
    expect(warnings).toEqual(
      isInvalid ? [expect.stringContaining('`ttlMs` of a put is ignored')] : [],
    );
    await t.pass((ttlMs ?? 9_000) - 1);
    expect(await t.store.get('k')).toBe('v');
    await t.pass(1);
    expect(await t.store.get('k')).toBe(ttlMs === undefined ? 'v' : undefined);
  },
);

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

it('store.queue() warns once per queue name when it is repeatedly given an invalid option', () => {
  const t = rig();
  const warnings = captureWarnings();
  for (const name of ['a', 'a', 'b']) t.store.queue(name, json(), { concurrency: '' as never });
  expect(warnings).toEqual([
    expect.stringContaining('queue "a"'),
    expect.stringContaining('queue "b"'),
  ]);
});

it('a store on plain etcd ignores a string `concurrency` and a bigint item id, with a warning', async () => {
  const warnings = captureWarnings();
  const t = rig('optimistic', { concurrency: '2' as never });
  for (const value of [1, 2]) await t.queue.push(value, { id: 42n as never });
  expect(await t.queue.size()).toBe(2);
  expect(warnings).toEqual([
    expect.stringContaining('`concurrency`'),
    expect.stringContaining('`id`'),
  ]);
});

it('push() copies its payload before it returns, even on plain etcd with a bigint id that is ignored', async () => {
  captureWarnings();
  const t = rig('optimistic');
  const value = { at: 1 };
  const pushing = t.queue.push(value, { id: 42n as never });
  value.at = 2;
  await pushing;
  void t.queue.work((given) => t.seen.push(given));
  await t.pass(1);
  expect(t.seen).toEqual([{ at: 1 }]);
});

it.each(['native', 'optimistic'] as const)(
  'keepCompleted.count given as a string is applied in native mode, and ignored with a warning otherwise (%s mode)',
  async (mode) => {
    const warnings = captureWarnings();
    const t = rig(mode, { keepCompleted: { count: '1' as never } });
    await t.queue.pushMany(items(3));
    void t.queue.work(() => {});
    await t.pass(1);
    const expected = mode === 'native' ? [1, 0] : [0, 1];
    expect([(await t.queue.counts()).completed, warnings.length]).toEqual(expected);
  },
);

it('on plain etcd, a queue ignores per-item `attempts` and `onFailed`, with a warning', async () => {
  const warnings = captureWarnings();
  const t = rig('optimistic', { attempts: 2, retryMs: 1 });
  const options = { attempts: 1, ifExists: 'replace' } as const;
  await t.queue.push(0, options);
  await t.queue.pushMany([{ value: 1, ...options }]);
  await t.store.transaction((txn) => txn.push(t.queue, 2, options));
  await t.queue.push(3);
  void t.queue.work(
    (value, { writes }) => (value === 3 ? writes.push(t.queue, 4, options) : fail()),
    { onFailed: ({ value, attempts }) => t.seen.push(`${value}:${attempts}`) },
  );
  await t.pass(1_000);
  expect(await t.queue.counts()).toMatchObject({ failed: 4 });
  expect(warnings).toEqual([
    expect.stringContaining('`attempts`'),
    expect.stringContaining('`onFailed`'),
  ]);
  await t.within(1, t.store.close({ drainMs: 60_000 }));
});
