/** Keys, ranges, formats and transactions. */
import * as v from 'valibot';
import { beforeEach, describe, expect, it } from 'vitest';
import { bytes, type EntriesOptions, json, type Store, text } from '../../../src/store.ts';
import { failing, forever, numbers, rejects, rig } from '../support/rig.ts';
import { all, modes, VirtualCluster } from '../support/virtual-cluster.ts';

const keysOf = async (store: Store, options: EntriesOptions = {}) =>
  (await all(store.entries(options))).map(({ key }) => key);
const fill = (store: Store, keys: readonly unknown[], value = '') =>
  store.transaction((txn) => {
    for (const key of keys) txn.put(`${key}`, value);
  });

describe.each(modes)('in %s mode', (mode) => {
  it.each([
    [{}, 'a ab b y z'],
    [{ key: 'a' }, 'a'],
    [{ prefix: 'a' }, 'a ab'],
    [{ from: 'b' }, 'b y z'],
    [{ to: 'b' }, 'a ab'],
    [{ from: 'b', to: 'z' }, 'b y'],
    [{ from: 'z' }, 'z'],
  ])('lists and deletes exactly the keys in the range %j', async (range, expected) => {
    const { store } = rig(mode);
    const keys = ['a', 'ab', 'b', 'y', 'z'];
    await Promise.all([fill(store, keys), store.once('o', () => 1)]);
    expect(await keysOf(store, range)).toEqual(expected.split(' '));
    await store.deleteAll(range);
    expect(await keysOf(store)).toEqual(keys.filter((key) => !expected.split(' ').includes(key)));
    expect(await keysOf(store, { prefix: 'quorate/' })).toContain('quorate/once/o');
  });

  it('rejects every kind of write with lock-lost if its `holding` lock was released', async () => {
    const { store } = rig(mode);
    const setting = await store.setting('s', text, { initial: '' });
    const options = { holding: await store.lock('l', (held) => held) };
    await store.put('k', '');
    for (const call of [
      () => store.delete('k', options),
      () => store.deleteAll(options),
      () => store.compareAndSet('k', { expected: '', value: 'x' }, options),
      () => store.transaction(() => {}, options),
      () => setting.set('x', options),
    ])
      expect(await rejects(call, 'lock-lost', options.holding.key)).toMatchObject({
        maybeApplied: false,
        details: { fencingToken: options.holding.fencingToken },
      });
  });

  it('reads a snapshot and its own writes in a transaction, and reruns it on a conflict', async () => {
    const { store, other, seen, sent } = rig(mode);
    await fill(store, ['a', 'b'], 'old');
    await store.transaction(async (txn) => {
      await txn.get('a');
      if (seen.length === 0) await fill(other, ['b'], 'new');
      seen.push(await txn.get('b'));
      txn.delete('a');
      txn.put('c', 'mine');
      expect([await txn.get('a'), await txn.get('c'), await txn.get('d')]).toEqual([
        undefined,
        'mine',
        undefined,
      ]);
    });
    expect([seen, await keysOf(store)]).toEqual([
      ['old', 'new'],
      ['b', 'c'],
    ]);
    const writes = sent('write');
    expect(await store.transaction((txn) => txn.get('b'))).toBe('new');
    expect(sent('write')).toBe(writes);
  });

  it('rounds TTLs up to whole seconds, and lets later writes shorten or clear them', async () => {
    const t = rig(mode);
    await t.store.put('a', '', { ttlMs: 90_000 });
    await t.store.compareAndSet('a', { expected: '', value: 'x' }, { ttlMs: 1_001 });
    await t.store.put('b', '', { ttlMs: 90_000 });
    await t.store.delete('b');
    await t.store.once('o', ({ writes }) => writes.in(t.store.keyspace('c', json())).put('', 1), {
      keepMs: 5_000,
    });
    await t.pass(1_999);
    expect(await keysOf(t.store)).toEqual(['a', 'c']);
    await t.pass(1);
    expect(await keysOf(t.store)).toEqual(['c']);
    await t.pass(2_999);
    expect(await t.store.once('o', () => 'again')).toBeUndefined();
    await t.pass(15_000);
    expect(await t.store.once('o', () => 'again')).toBe('again');
    expect([await keysOf(t.store), t.records(), t.logged()]).toEqual([['c'], [], []]);
  });

  it("a watch opened during an outage sees the store's next write, because that write waits for the watch to start", async () => {
    const t = rig(mode);
    await t.store.put('before', '');
    t.cluster.setConnected(t.store, false);
    const changes = t.store.watch();
    t.cluster.setConnected(t.store, true);
    await t.within(100, t.store.put('k', ''));
    expect(await t.within(0, changes.next())).toMatchObject({ done: false, value: { key: 'k' } });
  });
});

it.each([
  [{ a: 1, b: [2] }, { b: [2], a: 1, c: undefined }, true],
  [{ a: 1 }, { a: 1, b: 2 }, false],
  [{ a: 1, b: 1 }, { a: 1, b: 2 }, false],
  [[], {}, false],
  [null, {}, false],
  [{}, null, false],
  [1, 2, false],
  [new Date(1), new Date(1), true],
  [new Date(1), new Date(2), false],
  [new Set([1, [2], [3]]), new Set([[3], [2], 1]), true],
  [new Set([1]), new Set([1, 2]), false],
  [new Set([[1], [1]]), new Set([[1], [2]]), false],
  [new Map([['a', [1]]]), new Map([['a', [1]]]), true],
  [new Map([['a', 1]]), new Map([['a', 2]]), false],
  [new URL('file:///a'), new URL('file:///a'), true],
  [new URL('file:///a'), new URL('file:///b'), false],
  [/a/, /b/, false],
  [Uint8Array.of(1).buffer, Uint8Array.of(2).buffer, false],
])(
  'compareAndSet() compares the stored %o with the expected %o by deep equality',
  async (stored, expected, isSame) => {
    const space = rig().store.keyspace<unknown>('', {
      encode: () => new Uint8Array(),
      decode: () => stored,
    });
    expect(await space.compareAndSet('k', { expected, value: 1 })).toBe(false);
    await space.put('k', 0);
    expect(await space.compareAndSet('k', { expected, value: 1 })).toBe(isSame);
  },
);

it('compareAndSet() retries after a concurrent write of the same value, within one overall timeout', async () => {
  const t = rig();
  const createRevision = await t.store.put('k', 'a');
  await t.pass(1_000);
  t.inject(
    'write',
    (send) =>
      t
        .sleep(60)
        .then(() => t.other.put('k', 'a'))
        .then(send),
    3,
  );
  const swap = () => t.store.compareAndSet('k', { expected: 'a', value: 'b' }, { timeoutMs: 100 });
  await rejects(t.within(120, swap()), 'timeout');
  expect(await t.within(60, swap())).toBe(true);
  const revision = createRevision + 4;
  expect(await t.store.entry('k')).toEqual({ key: 'k', value: 'b', createRevision, revision });
  expect(await t.store.compareAndSet('k', { revision, value: 'c' })).toBe(true);
});

it('lists all pages at one revision, and shrinks a page whose response is too large', async () => {
  const t = rig();
  const keys = numbers(40).map((at) => `${at + 10}`);
  await fill(t.store, keys, 'value');
  expect(await keysOf(t.store, { reverse: true })).toEqual(keys.toReversed());
  expect(t.sent('range')).toBe(2);
  t.inject('range', failing('message-too-large'));
  t.inject('range', failing('request-too-large'));
  t.inject('range', (send) => send().finally(() => t.other.deleteAll()));
  expect(await keysOf(t.store)).toEqual(keys);
  expect(await keysOf(t.store, { revision: 2, limit: 33 })).toEqual(keys.slice(0, 33));
  t.inject('range', failing('access-denied'));
  await rejects(keysOf(t.store), 'access-denied');
  t.inject('range', failing('message-too-large'), 3);
  await rejects(keysOf(t.store), 'message-too-large');
});

it('lists very long keys in smaller pages, and deleteAll() still deletes them in one request', async () => {
  const t = rig();
  const keys = numbers(50).map((at) => `${at + 10}`.padEnd(2 ** 18, 'k'));
  for (const key of keys) await t.store.put(key, '');
  expect((await keysOf(t.store)).length).toBe(50);
  expect(t.sent('range')).toBe(3);
  t.inject('range', failing('message-too-large'));
  await t.store.deleteAll({ to: '9' });
  expect(t.sent('delete-range')).toBe(1);
  expect(await keysOf(t.store)).toEqual([]);
});

it('a deleteAll() that fails halfway reports maybeApplied, and a slow watcher still gets its deletions', async () => {
  const t = rig();
  const changes = t.store.watch();
  await fill(t.store, numbers(1_001));
  t.inject('delete-range', (send) => send());
  t.inject('delete-range', failing('access-denied'));
  expect(await rejects(t.store.deleteAll(), 'access-denied')).toMatchObject({ maybeApplied: true });
  expect(await keysOf(t.store)).toEqual(['999']);
  for (const _ of numbers(1_001)) await changes.next();
  expect(await t.within(100, changes.next())).toEqual({
    done: false,
    value: { type: 'delete', key: '0', revision: 3 },
  });
  expect(await changes.return!()).toEqual({ done: true });
  expect(await changes.next()).toEqual({ done: true });
});

it('a keyspace validates values with an asynchronous schema, and round-trips binary keys and values', async () => {
  const { store } = rig();
  const space = store.keyspace('é/', v.unionAsync([v.number(), v.date()]));
  await space.put('a😀a', 1);
  await space.transaction((txn) => txn.put('b', 2));
  await rejects(space.put('k', new Date()), 'unsupported-value');
  await rejects(
    space.transaction((txn) => txn.put('k', '' as never)),
    'invalid-input',
  );
  expect(await all(space.entries())).toMatchObject([{ key: 'a😀a', value: 1 }, { value: 2 }]);
  const binary = Uint8Array.of(255, 0);
  await store.keyspace('', bytes).put(binary, binary);
  expect(await store.keyspace(binary, bytes).get('')).toEqual(binary);
  await rejects(store.get(binary), 'invalid-input');
});

it('a transaction throws at the write that exceeds the request size, counting a rewritten key once', async () => {
  const { store } = rig();
  await store.get('connect');
  const half = new Uint8Array(3 * 2 ** 20);
  await store.keyspace('', bytes).transaction(async (txn) => {
    for (const _ of [1, 2]) txn.put('a', half);
    await rejects(() => txn.put('b', half), 'request-too-large');
    await rejects(() => txn.push(store.queue('q', bytes), half), 'request-too-large');
    txn.delete('a');
    txn.put('b', half);
    txn.delete('b');
  });
});

describe.each(modes)('in %s mode', (mode) => {
  let cluster: VirtualCluster;
  let store: Store;
  beforeEach(() => {
    cluster = new VirtualCluster(mode);
    store = cluster.open();
  });

  it('applies timeoutMs to a whole transaction, and pushes its items only if it commits', async () => {
    const queue = store.queue('q');
    const slow = store.transaction(
      (txn) => {
        txn.push(queue, 1);
        return forever();
      },
      { timeoutMs: 500 },
    );
    await expect(cluster.within(500, slow)).rejects.toMatchObject({
      code: 'timeout',
      maybeApplied: false,
    });
    await store.transaction((txn) => txn.push(queue, 2));
    expect(await queue.size()).toBe(1);
  });

  it('round-trips non-ASCII keys and values, and rejects unsupported values and options', async () => {
    await store.put('\uFEFFé', '\uFEFFa');
    await expect(store.keyspace('d/', v.date()).put('k', new Date())).rejects.toMatchObject({
      code: 'unsupported-value',
    });
    await expect(store.deleteAll({ match: 'x' } as never)).rejects.toMatchObject({
      code: 'invalid-config',
    });
    expect(await all(store.entries())).toMatchObject([{ key: '\uFEFFé', value: '\uFEFFa' }]);
    await store.counter('é').add(3);
    expect(await store.get('quorate/counter/é')).toBe('3');
  });
});
