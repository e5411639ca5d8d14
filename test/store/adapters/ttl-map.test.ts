/** The expiring values behind the cache and session adapters. */
import { promisify } from 'node:util';
import session from 'express-session';
import { expect, it, vi } from 'vitest';
import { SessionMap } from '../../../src/adapters/express-session/session-map.ts';
import { sessionStore } from '../../../src/express-session.ts';
import { KeyvStorage } from '../../../src/keyv.ts';
import type { Store } from '../../../src/store.ts';
import { belowLevel } from '../shared-cache/caches.ts';
import { failing, losingReply, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

const keysOf = async (store: Store) => (await all(store.entries())).map(({ key }) => key);

function maps(t = rig()) {
  const [map, rival] = [t.store, t.other].map((store) => new SessionMap<string>(store, 'm/', {}));
  /** Lets another instance write just before this one's next conditional write. */
  const overtake = (write: (rival: SessionMap<string>) => Promise<void>) =>
    t.inject('write', (send) => write(rival!).then(send));
  return { ...t, map: map!, overtake };
}

it.each([
  [9_500, 10_000, 'touched'],
  [9_501, 10_000, 'value'],
  [10_100, 10_000, 'value'],
  [10_101, 10_000, 'touched'],
  [undefined, 10_000, 'touched'],
  [10_000, 0, undefined],
  [0, 10_000, undefined],
])(
  'with %s ms of TTL left, touch() with a TTL of %i ms rewrites the value only if the TTLs differ enough (result: %s)',
  async (leftMs, ttlMs, value) => {
    const { map } = maps();
    await map.put('k', 'value', leftMs);
    await map.touch('k', ttlMs, () => 'touched');
    expect(await map.get('k')).toBe(value);
  },
);

it.each([
  [1_000, 'newer touched'],
  [9_000, 'newer'],
])(
  'touch() with a TTL of %i ms is retried after a concurrent write only if it shortens the TTL',
  async (ttlMs, value) => {
    const t = maps();
    await t.map.put('k', 'value', 5_000);
    t.overtake((rival) => rival.put('k', 'newer', 5_000));
    await t.map.touch('k', ttlMs, (each) => `${each} touched`);
    expect(await t.map.get('k')).toBe(value);
  },
);

it('hides a value as soon as its TTL has elapsed, before the cluster deletes it', async () => {
  const t = maps(rig('optimistic'));
  for (const key of 'ab') await t.map.put(key, 'value', 1_500);
  await t.pass(1_500);
  expect(await keysOf(t.store)).toEqual(['m/a', 'm/b']);
  const lists = [await all(t.map.entries()), await all(t.map.unowned(''))];
  await t.map.touch('a', 9_000, () => 'touched');
  expect([lists, await t.map.get('a'), await t.map.getUnowned('a')]).toEqual([
    [[], []],
    undefined,
    undefined,
  ]);
  expect([await t.map.delete('a'), await t.map.deleteUnowned('b')]).toEqual([false, false]);
  expect(await all(t.store.entries())).toEqual([]);
});

it('getUnowned(), unowned() and deleteUnowned() see only values stored without an owner, as older releases wrote them', async () => {
  const t = maps();
  for (const key of ['a1', 'a2', 'b1']) await t.map.put(key, key);
  await t.map.put('a3', 'owned', 9_000, 'me');
  expect(await all(t.map.unowned('a'))).toEqual([
    ['a1', 'a1'],
    ['a2', 'a2'],
  ]);
  expect([await t.map.getUnowned('a1'), await t.map.getUnowned('a3')]).toEqual(['a1', undefined]);
  t.overtake((rival) => rival.put('a1', 'claimed', undefined, 'me'));
  const deleted: boolean[] = [];
  for (const key of ['a1', 'a2', 'a2', 'a3']) deleted.push(await t.map.deleteUnowned(key));
  expect(deleted).toEqual([false, true, false, false]);
  await t.map.clear('b');
  expect([await t.map.delete('a3'), await t.map.delete('a3')]).toEqual([true, false]);
  expect(await all(t.map.entries())).toEqual([['a1', 'claimed']]);
  await t.map.clear();
  expect(await all(t.map.entries())).toEqual([]);
});

it('expires values to the millisecond, and skips a touch that barely changes the TTL', async () => {
  const t = rig();
  const map = new SessionMap<number>(t.store, 'm/', {});
  const change = vi.fn((value: number) => value + 1);
  await Promise.all([map.put('a', 0, 1_500), map.put('b', 0), map.put('c', 0), map.put('d', 0)]);
  await Promise.all([map.put('c', 0, 0), map.touch('d', 0, change), map.touch('none', 1, change)]);
  for (const ttlMs of [1_400, 1_550]) await map.touch('a', ttlMs, change);
  expect(change).not.toHaveBeenCalled();
  for (const ttlMs of [5_000, 100]) {
    t.inject('write', (send) =>
      new SessionMap(t.other, 'm/', {}).put('a', ttlMs, 1_500).then(send),
    );
    await map.touch('a', ttlMs, change);
    t.seen.push(await map.get('a'));
  }
  await map.touch('a', 200, change);
  expect([...t.seen, ...(await all(map.entries('a')))]).toEqual([5_000, 101, ['a', 102]]);
  await t.pass(200);
  await map.touch('a', 1_000, change);
  expect(await all(map.entries())).toEqual([['b', 0]]);
  await map.clear('c');
  expect([await map.delete('a'), await map.delete('b'), await map.delete('b')]).toEqual([
    false,
    true,
    false,
  ]);
  await Promise.all([map.put('e', 0, 1), map.put('f', 0), map.put('g', 0)]);
  await map.touch('f', 1, change);
  await t.pass(1_000);
  expect(await keysOf(t.store)).toEqual(['m/f', 'm/g']);
  await t.pass(300_000);
  expect(await keysOf(t.store)).toEqual(['m/g']);
  await map.clear();
  expect(await keysOf(t.store)).toEqual([]);
});

it.each([
  ['at the release level', () => rig(), 0],
  ['below the release level', belowLevel, 4],
  ['on plain etcd', () => rig('optimistic'), 0],
])("%s, Keyv's delete() reports only a value that had not expired", async (_, open, reads) => {
  const t = open();
  const storage = new KeyvStorage(t.store);
  await storage.set('a', 1);
  await Promise.all([storage.set('b', 1, 1_550), storage.set('c', 1, 1_450.5)]);
  await rejects(storage.set('d', 1, 1e300), 'invalid-config');
  await t.pass(1_500);
  const existed = await Promise.all([...'abcd'].map((key) => storage.delete(key)));
  expect([existed, await keysOf(t.store)]).toEqual([[true, true, false, false], []]);
  expect(t.requests.flat().filter((name) => name === 'get')).toHaveLength(reads);
});

it("Keyv's delete() reports no expired value that a store's first call wrote", async () => {
  const t = rig();
  const storage = new KeyvStorage(t.store);
  await storage.set('a', 1, 100);
  await t.pass(200);
  expect(await storage.delete('a')).toBe(false);
});

it("Keyv's delete() keeps its place among the writes, and its result through a lost reply", async () => {
  const t = rig();
  const storage = new KeyvStorage(t.store);
  await storage.set('a', 1);
  t.inject('write', losingReply);
  const calls = [
    storage.delete('a'),
    storage.set('a', 2),
    storage.set('b', 2),
    storage.delete('b'),
  ];
  expect(await t.within(1_000, Promise.all(calls))).toEqual([true, true, true, true]);
  t.inject('write', failing('access-denied'));
  await rejects(storage.delete('a'), 'access-denied');
  expect(await storage.getMany(['a', 'b'])).toEqual([2, undefined]);
});

it("a session's destroy() is one write, which also removes an unreadable session", async () => {
  const t = rig();
  const sessions = sessionStore(session, t.store);
  const destroy = promisify(sessions.destroy.bind(sessions));
  await t.store.put('sessions/id', 'not JSON');
  t.inject('write', failing('access-denied'));
  await rejects(destroy('id'), 'access-denied');
  const before = t.requests.length;
  await destroy('id');
  expect([t.requests.slice(before), await keysOf(t.store)]).toEqual([[['write']], []]);
});
