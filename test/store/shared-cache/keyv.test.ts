/** Keyv 5 and 6 on one shared cache. */
import { Keyv as Keyv6 } from 'keyv';
import { Keyv as Keyv5 } from 'keyv-5';
import { expect, it } from 'vitest';
import { KeyvStorage } from '../../../src/keyv.ts';
import { setCounter } from '../../../src/primitives/counter.ts';
import { Layout } from '../../../src/store/shared-cache/layout.ts';
import { openCache } from '../../../src/store/shared-cache/open-caches.ts';
import { rejects, rig } from '../support/rig.ts';
import { belowLevel } from './caches.ts';

interface Keyv {
  get(key: string): Promise<unknown>;
  set(key: string, value: unknown, ttl?: unknown): Promise<unknown>;
  delete(key: string): Promise<unknown>;
  clear(): Promise<void>;
}

function keyvs(t = rig()) {
  const storage = () => new KeyvStorage(t.store, { cache: t.store.sharedCache('c') });
  const open = (version: typeof Keyv5 | typeof Keyv6) => (options: object) =>
    Reflect.construct(version, [{ store: storage(), throwOnErrors: true, ...options }]) as Keyv;
  return { ...t, storage, five: open(Keyv5), six: open(Keyv6) };
}

it.each([
  [{}, 'a'],
  [{}, 'user:1'],
  [{ useKeyPrefix: false }, 'a'],
  [{ namespace: 'shop:users' }, 'a'],
  [{ namespace: 'user' }, 'user:1'],
  [{ namespace: 'user', useKeyPrefix: false }, '1'],
])("Keyv 5 and 6 see each other's writes with %j and the key %s", async (options, key) => {
  const { five, six } = keyvs();
  const both = [five(options), six(options)];
  for (const [one, other] of [both, both.toReversed()] as [Keyv, Keyv][])
    for (const write of [
      () => other.delete(key),
      () => other.set(key, 'new'),
      () => other.clear(),
    ]) {
      await one.set(key, 'old');
      expect(await one.get(key)).toBe('old');
      await write();
      expect(await one.get(key)).not.toBe('old');
    }
});

it('namespaces with similar names keep their own values', async () => {
  const { five, six } = keyvs();
  const uses: [Keyv, string][] = [
    [six({}), 'a:b:c'],
    [six({ namespace: 'a' }), 'b:c'],
    [five({ namespace: 'a:b' }), 'c'],
    [six({}), 'keyv:d'],
    [five({}), 'e'],
    [six({ namespace: 'a\u001fb' }), 'f'],
  ];
  for (const [at, [keyv, key]] of uses.entries()) await keyv.set(key, at);
  expect(await Promise.all(uses.map(([keyv, key]) => keyv.get(key)))).toEqual([0, 1, 2, 3, 4, 5]);
  expect(await five({ namespace: 'a:b' }).get('f')).toBeUndefined();
});

it.each([rig, belowLevel])(
  'a write of 0.8 removes a key that has no namespace (%#)',
  async (open) => {
    const { six, store } = keyvs(open());
    const keyv = six({});
    for (const value of [1, 2]) await keyv.set('user:1', value);
    expect(await keyv.get('user:1')).toBe(2);
    // Processes of 0.8 accept a value only under that name.
    const isOldName = openCache(store.core, 'c', {}).entries.latest('keyv/user:1') !== undefined;
    expect(isOldName).toBe(open === belowLevel);
    await store.core.executor.run(setCounter, [new Layout('c').ofKey('keyv/user:1', 2 ** 18), 0]);
    expect(await keyv.get('user:1')).toBeUndefined();
  },
);

it('Keyv 6 rejects an adapter that has another namespace', async () => {
  const { six, storage } = keyvs();
  const store = storage().on();
  const users = six({ store, namespace: 'users' });
  await six({ store: store.on(), namespace: 'users' }).set('7', 'user');
  await rejects(() => six({ store, namespace: 'orders' }), 'invalid-config', 'create one for each');
  expect(await users.get('7')).toBe('user');
  await rejects(store.get.bind(Reflect.get(six({ store }), 'store').store, '7'), 'invalid-config');
});

it('Keyv 5 instances that share an adapter keep their names, and miss no clear()', async () => {
  const { five, storage } = keyvs();
  const store = storage();
  const [users, orders] = ['users', 'orders'].map((namespace) => five({ store, namespace })) as [
    Keyv,
    Keyv,
  ];
  await Promise.all([users.set('7', 'user'), users.set('8', 'user'), orders.set('7', 'order')]);
  await five({ namespace: 'users' }).delete('8');
  expect([await users.get('7'), await users.get('8'), await orders.get('7')]).toEqual([
    'user',
    undefined,
    'order',
  ]);
  await users.clear();
  expect(await users.get('7')).toBeUndefined();
  await rejects(store.get('7'), 'invalid-config', 'create one for each');
});

it('Keyv 6 instances share the namespace that the application gave their adapter', async () => {
  const { six, storage } = keyvs();
  const store = Object.assign(storage(), { namespace: 'users' });
  const [one, other] = [six({ store }), six({ store })];
  await one.set('7', 'user');
  expect(await other.get('7')).toBe('user');
});

it("Keyv 5 instances that share an adapter without a cache cannot touch each other's keys", async () => {
  const { five, store: backing } = keyvs();
  const store = new KeyvStorage(backing);
  const [users, orders] = [
    five({ store, namespace: 'users' }),
    five({ store, namespace: 'orders' }),
  ];
  await Promise.all([users.set('7', 'user'), orders.set('7', 'order')]);
  await rejects(users.clear(), 'invalid-config', 'create one for each');
  const unprefixed = five({ store, namespace: 'orders', useKeyPrefix: false });
  await rejects(unprefixed.set('7', 'other'), 'invalid-config');
  expect([await users.get('7'), await orders.get('7')]).toEqual(['user', 'order']);
});

it.each(['a cache', 'keys'])('a TTL may be numeric text, on %s', async (kind) => {
  const { five, store, pass } = keyvs();
  const keyv = five(kind === 'keys' ? { store: new KeyvStorage(store) } : {});
  await Promise.all([keyv.set('a', 1, '60000'), keyv.set('b', 1, '0')]);
  await pass(59_999);
  expect(await keyv.get('a')).toBe(1);
  await pass(1);
  expect([await keyv.get('a'), await keyv.get('b')]).toEqual([undefined, 1]);
  await rejects(keyv.set('a', 1, '1m'), 'invalid-config', 'ttl');
});
