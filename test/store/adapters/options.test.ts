/** Adapters treat options as their libraries' own stores do, and can fail fast. */
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import session from 'express-session';
import Keyv from 'keyv-5';
import { expect, onTestFinished, test, vi } from 'vitest';
import { RateLimitStore } from '../../../src/express-rate-limit.ts';
import { sessionStore } from '../../../src/express-session.ts';
import { KeyvStorage } from '../../../src/keyv.ts';
import { runCoordinator } from '../../../src/node-cron.ts';
import { silentLogger } from '../../../src/ports/logger.ts';
import { connectStore, memoryStore } from '../../../src/store.ts';
import { storageDriver } from '../../../src/unstorage.ts';
import { freePorts } from '../../processes/ports.ts';

function newStore() {
  const store = memoryStore();
  onTestFinished(() => store.close());
  return store;
}

const lasting = (ms: number) =>
  ({ cookie: { expires: new Date(Date.now() + ms) } }) as session.SessionData;

test('Keyv without key prefixes iterates and clears its own namespace', async () => {
  const store = newStore();
  const open = (namespace: string) =>
    new Keyv({ store: new KeyvStorage(store), namespace, useKeyPrefix: false });
  const [a, b] = [open('a'), open('b')];
  await store.put('keyv/k', JSON.stringify({ value: '{"value":"released layout"}' }));
  expect(await a.get('k')).toBe('released layout');
  await a.set('k', 1);
  await b.set('k', 2);
  expect((await a.iterator!({}).next()).value).toEqual(['k', 1]);
  await a.clear();
  expect([await a.get('k'), await b.get('k')]).toEqual([undefined, 2]);
});

test('unstorage never expires an item with ttl 0, and does not report unwatching as a failure', async () => {
  const store = newStore();
  const watchFailed = vi.fn();
  const driver = storageDriver(store, { ttl: 1, watchFailed });
  (await driver.watch(() => {}))();
  await driver.setItem('k', '\ufeffx', { ttl: 0 });
  await store.advance(5_000);
  await setImmediate();
  expect(await driver.getItem('k')).toBe('\ufeffx');
  expect(watchFailed).not.toHaveBeenCalled();
});

test('unstorage warns of a failed watch by default', async ({ onTestFinished }) => {
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warned.mockRestore());
  const store = newStore();
  const driver = storageDriver(store);
  await driver.watch(() => {
    throw new Error('a broken watcher');
  });
  await driver.setItem('k', 'x');
  await store.advance(1);
  expect(String(warned.mock.calls)).toContain('a broken watcher');
});

test.each([1_000, -1])(
  'express-session: touch() shortens a day-long session when its cookie now has %i ms left',
  async (ms) => {
    const store = newStore();
    const sessions = sessionStore(session, store);
    await promisify(sessions.set)('id', lasting(86_400_000));
    await new Promise<void>((resolve) => sessions.touch!('id', lasting(ms), resolve));
    await store.advance(1_001);
    expect(await promisify(sessions.get)('id')).toBeNull();
  },
);

test('every adapter gives up after its own timeoutMs', async () => {
  const [port] = await freePorts(1);
  const store = connectStore({
    endpoints: `127.0.0.1:${port}`,
    timeoutMs: 600_000,
    logger: silentLogger,
  });
  onTestFinished(() => store.close());
  const options = { timeoutMs: 20 };
  const keyv = new KeyvStorage(store, options);
  const driver = storageDriver(store, options);
  const limits = new RateLimitStore(store, options);
  const calls = [
    keyv.get('k'),
    keyv.set('k', 1),
    keyv.set('k', 1, 5),
    keyv.delete('k'),
    keyv.clear(),
    keyv.iterator().next(),
    driver.getItem('k'),
    driver.setItem('k', ''),
    driver.removeItem('k'),
    driver.getKeys(),
    driver.clear(),
    limits.increment('k'),
    limits.resetKey('k'),
    promisify(sessionStore(session, store, options).get)('k'),
    runCoordinator(store, options).shouldRun('k', 1),
  ];
  await Promise.all(calls.map((call) => expect(call).rejects.toMatchObject({ code: 'timeout' })));
  expect(() => storageDriver(store, { timeoutMs: -1 })).toThrow('timeoutMs');
});

test('Keyv namespaces do not share entries, whatever their keys and names', async () => {
  const store = newStore();
  const open = (namespace: string, useKeyPrefix = true) =>
    new Keyv({ store: new KeyvStorage(store), namespace, useKeyPrefix });
  const [users, nested, pages] = [open('users'), open('users:a'), open('pages', false)];
  await store.put('keyv/users:a:old', JSON.stringify({ value: '{"value":"old"}' }));
  await users.set('a:1', 'user');
  expect([await nested.get('1'), await pages.get('users:a:1')]).toEqual([undefined, undefined]);
  await nested.set('1', 'nested');
  await pages.set('users:a:1', 'page');
  expect(await pages.delete('users:a:1')).toBe(true);
  expect([await nested.get('1'), await nested.get('old')]).toEqual(['nested', 'old']);
  const keys: string[] = [];
  for await (const [key] of new KeyvStorage(store).iterator('users:a')) keys.push(key);
  expect(keys).toEqual(['users:a:1', 'users:a:old']);
  await nested.clear();
  expect([await nested.get('old'), await users.get('a:1')]).toEqual([undefined, 'user']);
  await nested.set('1', 'nested');
  await users.clear();
  expect(await nested.get('1')).toBe('nested');
});

test('a Keyv namespace with a colon returns a value that an older release has since written under the old key format', async () => {
  const store = newStore();
  const storage = new KeyvStorage(store);
  const cache = new Keyv({ store: storage, namespace: 'shop:prices' });
  await cache.set('k', 'first');
  await store.put('keyv/shop:prices:k', JSON.stringify({ value: '{"value":"second"}' }));
  expect(await cache.get('k')).toBe('second');
  const entries: unknown[] = [];
  for await (const entry of storage.iterator('shop:prices')) entries.push(entry);
  expect(entries).toEqual([['shop:prices:k', '{"value":"second"}']]);
  await cache.set('k', 'third');
  expect(await cache.get('k')).toBe('third');
});
