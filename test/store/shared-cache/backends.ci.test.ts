/** The shared cache on real sockets: clients with the permissions that the manual lists, and `share` processes. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { Keyv } from 'keyv-5';
import { expect, it, onTestFinished } from 'vitest';
import { KeyvStorage } from '../../../src/keyv.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { rangeRequest } from '../../../src/server.ts';
import {
  connectStore,
  memoryStore,
  openStore,
  type SharedCache,
  type Store,
  text,
} from '../../../src/store.ts';
import { latestRelease, releasedCheckout } from '../../compat/released.ts';
import { startServer } from '../../etcd/in-process-server.ts';
import { patienceMs, patientStore } from '../../processes/waiting.ts';
import { rejects } from '../support/rig.ts';

const cacheOf = (store: Store) => store.sharedCache('shop/pages', text, { waitMs: patienceMs });

async function expectSharing(first: Store, second: Store): Promise<void> {
  const value = 'page '.repeat(100_000);
  await cacheOf(first).set('a', value, { tags: ['x'] });
  expect((await cacheOf(second).get('a')) === value).toBe(true);
  await cacheOf(second).invalidate({ tags: ['x'] });
  expect(await cacheOf(first).get('a')).toBeUndefined();
  await cacheOf(second).set('b', '1');
  await cacheOf(first).clear();
  expect(await cacheOf(second).get('b')).toBeUndefined();
  await cacheOf(second).set('c', 'inherited');
  await second.close();
  expect(await cacheOf(first).get('c')).toBe('inherited');
}

it('clients need three prefixes, and cannot fetch a value without the channels', async () => {
  const { server, endpoint, stop } = await startServer();
  onTestFinished(stop);
  const { kv } = server;
  const kindsByRole = {
    root: [],
    app: ['cache', 'counter', 'channel'],
    other: ['cache', 'counter'],
  };
  for (const [name, kinds] of Object.entries(kindsByRole)) {
    await kv.userAdd({ name, password: 'test', noPassword: false, hashedPassword: '' });
    await kv.roleAdd(name);
    await kv.userGrantRole({ user: name, role: name });
    for (const kind of kinds) {
      const { key, rangeEnd } = rangeRequest(`quorate/${kind}/shop%2Fpages%!`, { prefix: true });
      await kv.roleGrantPermission({
        role: name,
        permission: { type: 'read-write', key, rangeEnd },
      });
    }
  }
  await kv.authEnable();
  const [first, second, other] = ['app', 'app', 'other'].map((name) => {
    const user = { name, password: 'test' };
    const store = connectStore({ ...patientStore, endpoints: endpoint, logger, user });
    onTestFinished(() => store.close());
    return store;
  }) as [Store, Store, Store];

  await expectSharing(first, second);
  expect(await cacheOf(other).get('c')).toBeUndefined();
  await rejects(cacheOf(other).set('c', '1'), 'access-denied');
  await rejects(first.sharedCache('another').set('c', 1), 'access-denied');
});

it('stores that share a directory share the cache', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-shared-cache-'));
  const open = () => openStore({ ...patientStore, dataDir, share: true, logger });
  const [owner, guest] = [await open(), await open()];
  onTestFinished(async () => {
    await Promise.all([guest.close(), owner.close()]);
    rmSync(dataDir, { recursive: true, force: true });
  });
  await expectSharing(owner, guest);
});

it('a member on a worker thread serves hits under a lease, which a guest cannot hold', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-shared-cache-'));
  const open = () => openStore({ ...patientStore, dataDir, share: true, thread: true, logger });
  const [owner, guest] = [await open(), await open()];
  onTestFinished(async () => {
    await Promise.all([guest.close(), owner.close()]);
    rmSync(dataDir, { recursive: true, force: true });
  });
  const [leased, plain] = [owner, guest].map((store) =>
    store.sharedCache<number>('c', undefined, { waitMs: patienceMs, readLeases: true }),
  ) as [SharedCache<number>, SharedCache<number>];
  const isLocal = (cache: SharedCache<number>) =>
    Promise.race([cache.get('a').then(() => true), setImmediate(false)]);
  for (let value = 0; value < 5; value++) {
    await plain.set('a', value);
    expect([await leased.get('a'), await plain.get('a')]).toEqual([value, value]);
    while (!(await isLocal(leased)));
  }
  expect(await isLocal(plain)).toBe(false);
});

it('a lease holder sees each write of a client of the latest release once it is acknowledged', async (context) => {
  const entry = pathToFileURL(
    `${await releasedCheckout(context, latestRelease)}/dist/src/store.js`,
  );
  const released: { openStore: typeof openStore } = await import(entry.href);
  const folder = mkdtempSync(join(tmpdir(), 'quorate-shared-cache-'));
  const bucket = join(folder, 'bucket');
  const options = {
    ...patientStore,
    logger,
    listen: '127.0.0.1:0',
    secret: 'of the test on loopback',
  };
  const member = await openStore({ ...options, dataDir: join(folder, 'a'), cluster: { bucket } });
  onTestFinished(async () => {
    await member.close();
    rmSync(folder, { recursive: true, force: true });
  });
  const cluster = { bucket, role: 'client' } as const;
  const client = await released.openStore({ ...options, dataDir: join(folder, 'b'), cluster });
  onTestFinished(() => client.close());
  const leased = member.sharedCache('c', undefined, { waitMs: patienceMs, readLeases: true });
  const old = client.sharedCache('c');
  const writes = [
    () => old.set('a', 'new'),
    () => old.delete('a'),
    () => old.invalidate({ tags: ['x'] }),
    () => old.clear(),
  ];
  for (const write of writes) {
    await leased.set('a', 'cached', { tags: ['x'] });
    while ((await Promise.race([leased.get('a'), setImmediate()])) !== 'cached');
    // At the level, such a client only misses, and each of its writes removes the value.
    expect(await old.getOrSet('a', () => 'loaded')).toBe('loaded');
    expect(await leased.get('a')).toBe('cached');
    await write();
    expect(await leased.get('a')).toBeUndefined();
  }
});

it('a batch of 50,000 entries works, also through Keyv', async () => {
  const store = memoryStore();
  onTestFinished(() => store.close());
  const cache = store.sharedCache('c', text, { bytesMax: 2 ** 26 });
  const keyv = new Keyv({ store: new KeyvStorage(store, { cache }) });
  const keys = Array.from({ length: 50_000 }, (_, at) => `product/${at}`);
  await cache.set('earlier', 'kept');
  await keyv.setMany(keys.map((key) => ({ key, value: key })));
  expect((await keyv.getMany(keys)).filter((value, at) => value !== keys[at])).toEqual([]);
  await keyv.deleteMany(keys.slice(0, 11_000));
  expect([await keyv.getMany(keys.slice(10_999, 11_001)), await cache.get('earlier')]).toEqual([
    [undefined, 'product/11000'],
    'kept',
  ]);
});
