/** Values that plain JavaScript passes as queue options, and errors from other copies of the package. */
import { expect, it } from 'vitest';
import { json } from '../../../src/store.ts';
import { captureWarnings } from '../../member/warnings.ts';
import { fail, forever, items, rig } from '../support/rig.ts';

it.each([
  [42n, '42'],
  [42, '42'],
  [{ toHexString: () => '65f0c0ffee' }, '65f0c0ffee'],
])('deduplicates and finds an item by the id %o', async (given, text) => {
  const t = rig();
  const id = given as never;
  expect([await t.queue.push(1, { id }), await t.queue.push(2, { id })]).toEqual([text, text]);
  expect(await t.queue.get(id)).toMatchObject({ id: text, value: 1 });
  expect([await t.queue.size(), await t.queue.cancel(id)]).toEqual([1, true]);
});

it.each([
  { concurrency: '2' },
  { rateLimit: { max: 2, duration: 60_000 } },
  { rateLimit: { points: '2', perMs: '60000' } },
])('applies %j', async (options) => {
  const t = rig('native', options as never);
  await t.queue.pushMany(items(5));
  void t.queue.work(forever, { concurrency: 5 });
  await t.pass(1_000);
  expect(await t.queue.counts()).toMatchObject({ running: 2 });
});

it('lifts a stored rate limit with Infinity', async () => {
  const t = rig('native', { rateLimit: { points: 1, perMs: 60_000 } });
  await t.queue.pushMany(items(5));
  void t.other.queue('q', json(), { rateLimit: Infinity as never }).work(() => {});
  await t.pass(1_000);
  expect(await t.queue.size()).toBe(0);
});

it('warns about an invalid option once per queue', () => {
  const t = rig();
  const warnings = captureWarnings();
  for (const name of ['a', 'a', 'b']) t.store.queue(name, json(), { concurrency: '' as never });
  expect(warnings).toEqual([
    expect.stringContaining('queue "a"'),
    expect.stringContaining('queue "b"'),
  ]);
});

it('keeps ignoring converted values on plain etcd, with a warning', async () => {
  const warnings = captureWarnings();
  const t = rig('optimistic', { concurrency: '2' as never });
  for (const value of [1, 2]) await t.queue.push(value, { id: 42n as never });
  expect(await t.queue.size()).toBe(2);
  expect(warnings).toEqual([
    expect.stringContaining('`concurrency`'),
    expect.stringContaining('`id`'),
  ]);
});

it('copies the payload at once when plain etcd ignores a converted value', async () => {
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

it.each(['native', 'optimistic'] as const)('accepts a retention of strings (%s)', async (mode) => {
  const warnings = captureWarnings();
  const t = rig(mode, { keepCompleted: { count: '1' as never } });
  await t.queue.pushMany(items(3));
  void t.queue.work(() => {});
  await t.pass(1);
  const expected = mode === 'native' ? [1, 0] : [0, 1];
  expect([(await t.queue.counts()).completed, warnings.length]).toEqual(expected);
});

it.each(['optimistic', 'native'] as const)(
  'warns about the options that release 0.3 ignored until the cluster has them (%s)',
  async (mode) => {
    const warnings = captureWarnings();
    const t = rig(mode, { attempts: 2, retryMs: 1 });
    const { features } = t.cluster.memory;
    if (mode === 'native') t.cluster.memory.features = new Set(['store-commands', 'store-guards']);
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
    if (mode !== 'native') return t.within(1, t.store.close({ drainMs: 60_000 }));
    t.cluster.memory.features = features;
    await t.pass(10_000);
    await t.queue.push(5, options);
    await t.pass(1_000);
    expect(t.seen.sort()).toEqual(['0:2', '1:2', '2:2', '4:2', '5:1']);
  },
);
