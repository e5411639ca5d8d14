/** Keys that have expired, and still wait for their removal behind many others. */
import { describe, expect, it } from 'vitest';
import { allFeatures } from '../../../src/base/features.ts';
import { featuresBefore } from '../../compat/features.ts';
import { numbers, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

const oldLevel = featuresBefore('release-0.9');
const backlog = 3_000;

async function open(features = allFeatures) {
  const t = rig();
  const { memory } = t.cluster;
  memory.features = features;
  await Promise.all(numbers(backlog).map((at) => t.store.put(`visit/${at}`, '', { ttlMs: 1_000 })));
  return {
    ...t,
    memory,
    stored: () => memory.machine.model.keyCount,
    restart: () => memory.service.resume(memory.service.nowMs + 60_000),
  };
}

describe.each([
  ['with its own timers', allFeatures],
  ['at the level of 0.8', oldLevel],
])('an expired key, %s,', (_, features) => {
  type Rig = Awaited<ReturnType<typeof open>>;
  it.each<[string, (t: Rig, revision: number) => Promise<unknown>, unknown]>([
    ['get()', ({ store }) => store.get('code'), undefined],
    ['entries()', ({ store }) => all(store.entries({ prefix: 'co' })), []],
    ['entries() with a limit', ({ store }) => all(store.entries({ limit: 1 })), [{ key: 'z' }]],
    ['delete()', ({ store }) => store.delete('code'), false],
    ['a claim', (t) => t.store.compareAndSet('code', { expected: undefined, value: '' }), true],
    ['a revision', (t, revision) => t.store.compareAndSet('code', { revision, value: '' }), false],
    ['a transaction', ({ store }) => store.transaction((txn) => txn.get('code')), undefined],
    [
      'the second read of a transaction',
      ({ store }) => store.transaction(async (txn) => [await txn.get('z'), await txn.get('code')]),
      ['kept', undefined],
    ],
  ])('is gone for %s', async (_, call, expected) => {
    const t = await open(features);
    const revision = await t.store.put('code', '4711', { ttlMs: 2_000 });
    await t.store.put('z', 'expires', { ttlMs: 2_000 });
    await t.store.put('z', 'kept');
    await t.restart();
    expect({ result: await call(t, revision) }).toMatchObject({ result: expected });
  });

  it('stays in the snapshot of a transaction that began in its lifetime', async () => {
    const t = await open(features);
    await t.store.put('code', '4711', { ttlMs: 2_000 });
    const code = await t.store.transaction(async (txn) => {
      await txn.get('other');
      await t.restart();
      return txn.get('code');
    });
    expect(code).toBe('4711');
  });
});

it('a put creates an expired key again, after a deletion that watches see', async () => {
  const t = await open();
  const after = await t.store.put('code', 'old', { ttlMs: 2_000 });
  await t.restart();
  const revision = await t.store.put('code', 'new', { ttlMs: 1_000 });
  expect(await t.store.entry('code')).toMatchObject({ createRevision: revision });
  await t.pass(1_000);
  const changes = t.store.watch({ prefix: 'code', after });
  for (const type of ['delete', 'put', 'delete'])
    expect((await changes.next()).value).toMatchObject({ type });
});

it('neither a read nor a job waits for the removal of other keys', async () => {
  const t = await open();
  await t.store.put('code', '4711', { ttlMs: 2_000 });
  const id = await t.queue.push(1, { delayMs: 3_000 });
  await t.restart();
  const [code, item] = await Promise.all([t.store.get('code'), t.queue.get(id)]);
  expect([code, item?.state]).toEqual([undefined, 'waiting']);
  expect(t.stored()).toBeGreaterThan(backlog / 3);
  await t.pass(0);
  expect(t.stored()).toBe(0);
});

it('timers from before the level move without traffic, and can be changed meanwhile', async () => {
  const t = await open(oldLevel);
  const long = 'x'.repeat(2_000);
  for (const key of [long, 'shortened', 'deleted']) await t.store.put(key, '', { ttlMs: 9_000 });
  t.memory.features = allFeatures;
  await Promise.all([t.store.put('shortened', '', { ttlMs: 1_000 }), t.store.delete('deleted')]);
  await t.pass(0);
  expect(JSON.stringify(t.memory.machine.store.records.get('#timers') ?? '')).not.toMatch(
    /children|visit/,
  );
  await t.pass(1_000);
  expect(t.stored()).toBe(1);
  await t.pass(8_000);
  expect([t.stored(), t.records().filter((key) => /ttl|alias\//.test(key))]).toEqual([0, []]);
});
