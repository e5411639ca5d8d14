/** The store's adapters for existing libraries, each called as that library's users call it. */
import { once } from 'node:events';
import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import express, { type Express } from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import Keyv from 'keyv-5';
import { schedule } from 'node-cron';
import { createStorage } from 'unstorage';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { RateLimitStore } from '../../../src/express-rate-limit.ts';
import { sessionStore } from '../../../src/express-session.ts';
import { KeyvStorage } from '../../../src/keyv.ts';
import { runCoordinator } from '../../../src/node-cron.ts';
import { type MemoryStore, memoryStore } from '../../../src/store.ts';
import { storageDriver } from '../../../src/unstorage.ts';
import { until } from '../../processes/waiting.ts';

/** Two instances of a service. */
let a: MemoryStore;
let b: MemoryStore;
const servers: Server[] = [];
beforeEach(() => {
  a = memoryStore();
  b = a.another();
});
afterEach(async () => {
  for (const server of servers.splice(0)) server.close();
  await b.close();
  await a.close();
});

async function listOf<Each>(all: AsyncIterable<Each>): Promise<Each[]> {
  const list: Each[] = [];
  for await (const each of all) list.push(each);
  return list;
}

async function listen(app: Express): Promise<string> {
  const server = app.listen(0, '127.0.0.1');
  servers.push(server);
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
}

test('Keyv: instances share a cache with namespaces and TTLs', async () => {
  const [here, there, other] = [
    new Keyv({ store: new KeyvStorage(a), namespace: 'pages' }),
    new Keyv({ store: new KeyvStorage(b), namespace: 'pages' }),
    new Keyv({ store: new KeyvStorage(b), namespace: 'other' }),
  ];
  await here.set('start', { html: '…' }, 60_000);
  await here.set('kept', 1);
  await other.set('start', 2);
  expect(await there.get('start')).toEqual({ html: '…' });
  expect(await there.getMany(['start', 'none', 'kept'])).toEqual([{ html: '…' }, undefined, 1]);
  expect(await new KeyvStorage(b).has('pages:start')).toBe(true);
  await a.advance(60_000);
  expect(await new KeyvStorage(b).has('pages:start')).toBe(false);
  expect(await listOf(there.iterator!({}))).toEqual([['kept', 1]]);
  await a.advance(240_000);
  expect(await listOf(a.entries({ prefix: 'keyv/' }))).toHaveLength(2);
  await there.clear();
  expect(await here.get('kept')).toBeUndefined();
  expect(await other.get('start')).toBe(2);
});

test("unstorage: instances share items and bytes, expire them by TTL, and see each other's changes", async () => {
  const [here, there] = [a, b].map((store) => createStorage({ driver: storageDriver(store) }));
  const seen: string[] = [];
  const unwatch = await there!.watch((event, key) => void seen.push(`${event} ${key}`));
  await there!.setItem('own', 'x');
  await here!.setItem('users:ada', { name: 'Ada' }, { ttl: 60 });
  await here!.setItemRaw('files:logo', Uint8Array.of(0, 255));
  expect(await there!.getItem('users:ada')).toEqual({ name: 'Ada' });
  expect(await there!.getItemRaw('files:logo')).toEqual(Uint8Array.of(0, 255));
  expect(await there!.getKeys('users')).toEqual(['users:ada']);
  await a.advance(61_000);
  expect(await there!.hasItem('users:ada')).toBe(false);
  await until('the changes', () => seen.length === 4);
  expect(seen).toEqual(['update own', 'update users:ada', 'update files:logo', 'remove users:ada']);
  await unwatch();
  await storageDriver(b).clear('files');
  expect(await here!.getKeys()).toEqual(['own']);
  await there!.clear();
  expect(await here!.getKeys()).toEqual([]);
  await expect(here!.setItemRaw('no', {})).rejects.toMatchObject({ code: 'unsupported-value' });
});

test('unstorage: a failed watch reports its cause', async () => {
  const failures: unknown[] = [];
  const driver = storageDriver(a, { watchFailed: (error) => void failures.push(error) });
  await driver.watch(() => {
    throw new Error('no such page');
  });
  await driver.setItem('page', 'x');
  await until('the failure', () => failures.length > 0);
  expect(failures).toEqual([new Error('no such page')]);
  await (await driver.watch(() => {}))();
  expect(failures).toHaveLength(1);
});

test('express-rate-limit: one limit applies across instances', async () => {
  const urls = await Promise.all(
    [a, b].map((store) => {
      const app = express();
      const options = { limit: 3, windowMs: 60_000, skipFailedRequests: true } as const;
      app.use(rateLimit({ ...options, store: new RateLimitStore(store) }));
      app.get('/', (_request, response) => void response.send('hello'));
      return listen(app);
    }),
  );
  const ask = async (at: number) => (await fetch(urls[at % 2]!)).status;
  const statuses: number[] = [];
  for (let i = 0; i < 5; i++) statuses.push(await ask(i));
  expect(statuses).toEqual([200, 200, 200, 429, 429]);
  await a.advance(60_001);
  expect(await ask(0)).toBe(200);
});

test('express-session: a login on one instance is valid on the others', async () => {
  const urls = await Promise.all(
    [a, b].map((store) => {
      const app = express();
      const options = { secret: 'cat', resave: false, saveUninitialized: false } as const;
      const cookie = { maxAge: 600_000 };
      app.use(session({ ...options, cookie, rolling: true, store: sessionStore(session, store) }));
      app.get('/{:action}', (request, response) => {
        const known = request.session as unknown as { user?: string };
        if (request.params.action === 'login') known.user = 'ada';
        if (request.params.action !== 'logout') return void response.send(known.user ?? 'nobody');
        request.session.destroy(() => void response.send('bye'));
      });
      return listen(app);
    }),
  );
  const login = await fetch(`${urls[0]}login`);
  // The headers arrive before the session is stored, and the end of the body after it.
  expect(await login.text()).toBe('ada');
  const headers = { cookie: login.headers.get('set-cookie')!.split(';')[0]! };
  const who = async (at: number, action = '') =>
    (await fetch(`${urls[at]}${action}`, { headers })).text();
  expect(await who(1)).toBe('ada');
  // A request before the expiry extends the session.
  await a.advance(400_000);
  expect(await who(1)).toBe('ada');
  await a.advance(400_000);
  expect(await who(0)).toBe('ada');
  await a.advance(600_001);
  expect(await who(0)).toBe('nobody');
  await who(0, 'login');
  expect(await who(1, 'logout')).toBe('bye');
  expect(await who(0)).toBe('nobody');
});

test('express-session: sessions can be listed, counted and cleared', async () => {
  const store = sessionStore(session, a);
  const cookie = { originalMaxAge: null };
  await new Promise((resolve) => store.set('1', { cookie } as session.SessionData, resolve));
  const all = await new Promise((resolve) => store.all!((_error, found) => resolve(found)));
  expect(all).toEqual({ 1: { cookie } });
  await new Promise((resolve) => store.clear!(resolve));
  expect(await new Promise((resolve) => store.length!((_, count) => resolve(count)))).toBe(0);
});

test('node-cron: each scheduled time runs on one instance', async () => {
  const runs: string[] = [];
  const skipped: string[] = [];
  const tasks = [a, b].map((store) => {
    const options = { name: 'job', distributed: true, runCoordinator: runCoordinator(store) };
    const task = schedule('* * * * * *', ({ date }) => void runs.push(date.toISOString()), options);
    task.on('execution:skipped', ({ date }) => void skipped.push(date.toISOString()));
    return task;
  });
  await until('three runs, of which the other instance was told', () => skipped.length >= 3);
  for (const task of tasks) await task.destroy();
  expect(new Set(runs).size).toBe(runs.length);
  expect(runs).toEqual(expect.arrayContaining(skipped));
  const [first, second] = [runCoordinator(a), runCoordinator(b)];
  const asked = await Promise.all(
    [first, second, first].map((each) => each.shouldRun('x:1', 1000)),
  );
  expect(asked.filter(Boolean)).toHaveLength(1);
  // An instance whose clock is an hour behind asks an hour late, and must not run the job again.
  await a.advance(3_600_000);
  expect(await second.shouldRun('x:1', 1000)).toBe(false);
});
