/** The rows of the adapters, against each library's adapter for Redis or the commands that it sends. */
import { once } from 'node:events';
import { Agent, createServer, get, type IncomingMessage, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import express, { type RequestHandler } from 'express';
import session from 'express-session';
import { Server } from 'socket.io';
import { io as connect } from 'socket.io-client';
import type * as ExpressLimit from '../../src/express-rate-limit.ts';
import type * as Sessions from '../../src/express-session.ts';
import type * as FastifyLimit from '../../src/fastify-rate-limit.ts';
import type * as Keyv from '../../src/keyv.ts';
import type * as Throttler from '../../src/nestjs-throttler.ts';
import type * as Cron from '../../src/node-cron.ts';
import type * as Flexible from '../../src/rate-limiter-flexible.ts';
import type * as SocketIo from '../../src/socket.io.ts';
import type * as Unstorage from '../../src/unstorage.ts';
import { scan } from './keys.ts';
import {
  any,
  both,
  type Context,
  dayMs,
  Echoes,
  each,
  exhaust,
  fresh,
  many,
  type OnRedis,
  page,
  some,
  suite,
  type Untyped,
  value,
  withFresh,
} from './suite.ts';

const points = { points: 1e9, duration: dayMs / 1_000 };
const window = { windowMs: dayMs };

/** These share a table with the entries of `limit()`. */
export const limits = suite({
  async quorate({ store, entry, library }) {
    const { RateLimitStore } = await entry<typeof ExpressLimit>('express-rate-limit');
    const { rateLimitStore } = await entry<typeof FastifyLimit>('fastify-rate-limit');
    const { ThrottlerStore } = await entry<typeof Throttler>('nestjs-throttler');
    const { rateLimiter } = await entry<typeof Flexible>('rate-limiter-flexible');
    const { runCoordinator } = await entry<typeof Cron>('node-cron');
    const hits = new RateLimitStore(store, { prefix: 'hits/' });
    const local = new RateLimitStore(store, { prefix: 'local/', local: true });
    for (const each of [hits, local])
      each.init({ ...window, limit: points.points } as typeof window);
    const fastify = new (rateLimitStore(store, { prefix: 'fastify/' }))({ timeWindow: dayMs });
    return {
      hits,
      local,
      incr: promisify((key: string, done: FastifyLimit.HitsCallback) =>
        fastify.incr(key, done, dayMs, points.points),
      ),
      read: promisify(fastify.read.bind(fastify)),
      decr: promisify(fastify.decr.bind(fastify)),
      throttler: new ThrottlerStore(store, { prefix: 'nest/' }),
      flexible: rateLimiter(library('rate-limiter-flexible'), store, {
        keyPrefix: 'flexible',
        ...points,
      } as never) as Untyped,
      cron: runCoordinator(store),
    };
  },
  async redis({ redis, library }) {
    const sendCommand = (...args: string[]) => redis.call(...args);
    const hits = new (library('rate-limit-redis').RedisStore)({ sendCommand });
    await hits.init(window);
    const { RateLimiterRedis } = library('rate-limiter-flexible');
    return {
      redis,
      hits,
      flexible: new RateLimiterRedis({ storeClient: redis, keyPrefix: 'flexible', ...points }),
    };
  },
  fill: [
    (q, keys) =>
      each(keys, (key) =>
        Promise.all([
          q.hits.increment(key),
          q.local.increment(key),
          q.throttler.increment(key, dayMs, points.points, dayMs, 'default'),
          q.flexible.consume(key),
        ]),
      ),
    (r, keys) => each(keys, (key) => Promise.all([r.hits.increment(key), r.flexible.consume(key)])),
  ],
  rows: {
    'RateLimitStore.increment': both(({ hits }: Untyped) => hits.increment(any())),
    'RateLimitStore.increment, local': [
      (q) => q.local.increment(any()),
      (r) => r.hits.increment(any()),
    ],
    'RateLimitStore.get': both(({ hits }: Untyped) => hits.get(any())),
    'RateLimitStore.increment + decrement + resetKey': both(
      withFresh<Untyped>(
        ({ hits }, key) => hits.increment(key),
        ({ hits }, key) => hits.decrement(key),
        ({ hits }, key) => hits.resetKey(key),
      ),
    ),
    'FastifyStore.incr + read + decr': [
      withFresh(
        (q, key) => q.incr(key),
        (q, key) => q.read(key),
        (q, key) => q.decr(key),
      ),
      withFresh(
        (r, key) => r.hits.increment(key),
        (r, key) => r.hits.get(key),
        (r, key) => r.hits.decrement(key),
      ),
    ],
    'ThrottlerStore.increment': [
      (q) => q.throttler.increment(any(), dayMs, points.points, dayMs, 'default'),
      (r) => r.hits.increment(any()),
    ],
    'rateLimiter, consume()': both(({ flexible }: Untyped) => flexible.consume(any())),
    'RunCoordinator.shouldRun': [
      (q) => q.cron.shouldRun(fresh(), dayMs),
      (r) => r.redis.set(fresh(), 1, 'PX', dayMs, 'NX'),
    ],
  },
});

const keyvOn = ({ library }: Context, store: unknown, namespace: string): Untyped =>
  new (library('keyv').Keyv)({ store, namespace, ttl: dayMs, throwOnErrors: true });
const entriesOf = (keys: string[]) => keys.map((key) => ({ key, value }));

/** On keys. `npm run bench -- cache` has Keyv on a shared cache. */
export const keyv = suite({
  async quorate(context) {
    const { KeyvStorage } = await context.entry<typeof Keyv>('keyv');
    return ['keyv', 'other'].map((name) => keyvOn(context, new KeyvStorage(context.store), name));
  },
  redis(context) {
    const { default: KeyvRedis } = context.library('@keyv/redis');
    const { host, port } = context.connection;
    return ['keyv', 'other'].map((name) =>
      keyvOn(context, new KeyvRedis(`redis://${host}:${port}`), name),
    );
  },
  fill: both(([keyv]: Untyped[], keys: string[]) => keyv.setMany(entriesOf(keys))),
  rows: {
    'KeyvStorage.get': both(([keyv]: Untyped[]) => keyv.get(any())),
    'KeyvStorage.has': both(([keyv]: Untyped[]) => keyv.has(any())),
    'KeyvStorage.getMany, a page': [...both(([keyv]: Untyped[]) => keyv.getMany(some())), page],
    'KeyvStorage.hasMany, a page': [...both(([keyv]: Untyped[]) => keyv.hasMany(some())), page],
    'KeyvStorage.iterator': [...both(([keyv]: Untyped[]) => exhaust(keyv.iterator())), 'all'],
    'KeyvStorage.set + delete': both(
      withFresh<Untyped[]>(
        ([keyv], key) => keyv.set(key, value),
        ([keyv], key) => keyv.delete(key),
      ),
    ),
    'KeyvStorage.setMany + deleteMany, a page': [
      ...both(async ([keyv]: Untyped[]) => {
        const keys = many(fresh);
        await keyv.setMany(entriesOf(keys));
        await keyv.deleteMany(keys);
      }),
      page,
    ],
    'KeyvStorage.clear, of another namespace': both(([, other]: Untyped[]) => other.clear()),
  },
});

export const unstorage = suite({
  quorate: async ({ store, entry }) =>
    (await entry<typeof Unstorage>('unstorage')).storageDriver(store),
  redis: ({ redis }) => redis,
  fill: [
    (q, keys) => each(keys, (key) => q.setItem(key, value)),
    (r, keys) => r.mset(keys.flatMap((key) => [`u:${key}`, value])),
  ],
  rows: {
    'StorageDriver.hasItem + getItem + getItemRaw': [
      withFresh(
        (q) => q.hasItem(any()),
        (q) => q.getItem(any()),
        (q) => q.getItemRaw(any()),
      ),
      withFresh(
        (r) => r.exists(`u:${any()}`),
        (r) => r.get(`u:${any()}`),
        (r) => r.getBuffer(`u:${any()}`),
      ),
    ],
    'StorageDriver.getKeys': [(q) => q.getKeys(), (r) => scan(r, 'u:*', Array.from), 'all'],
    'StorageDriver.setItem + setItemRaw + removeItem': [
      withFresh(
        (q, key) => q.setItem(key, value),
        (q, key) => q.setItemRaw(key, Buffer.from(value)),
        (q, key) => q.removeItem(key),
      ),
      withFresh(
        (r, key) => r.set(key, value),
        (r, key) => r.set(key, Buffer.from(value)),
        (r, key) => r.unlink(key),
      ),
    ],
    'StorageDriver.clear, of another base': [
      (q) => q.clear('other'),
      (r) => scan(r, 'u:other:*', (keys) => r.unlink(keys)),
    ],
  },
});

async function listen({ signal }: Context, listener?: RequestListener) {
  const server = createServer({ keepAliveTimeout: dayMs }, listener);
  await once(server.listen({ port: 0, host: '127.0.0.1', signal }), 'listening');
  return { server, port: (server.address() as AddressInfo).port };
}

const sessionOptions = {
  secret: 'benchmark',
  resave: false,
  saveUninitialized: false,
  cookie: { maxAge: dayMs },
};
const content = () => ({
  value,
  cookie: { originalMaxAge: dayMs, expires: new Date(Date.now() + dayMs) },
});

/** A request includes Express and the HTTP client. A browser makes one request at a time. */
async function sessionsOn(context: Context, stores: Untyped[], middleware: RequestHandler) {
  const app = express().use(middleware);
  app.get('/:action', (request, response) => {
    if (request.params.action === 'save' || !('value' in request.session))
      Object.assign(request.session, { value, by: fresh() });
    response.end();
  });
  const { port } = await listen(context, app);
  const agent = new Agent({ keepAlive: true });
  const idle: Map<string, string>[] = [];
  async function visit(path: string): Promise<void> {
    const cookies = idle.pop() ?? new Map<string, string>();
    const request = {
      agent,
      host: '127.0.0.1',
      port,
      path,
      headers: { cookie: [...cookies.values()].join('; ') },
    };
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      get(request, resolve).on('error', reject),
    );
    for (const line of response.headers['set-cookie'] ?? [])
      cookies.set(line.split('=')[0]!, line.split(';')[0]!);
    const body = await text(response);
    if (response.statusCode !== 200) throw new Error(`${path} failed: ${body}`);
    idle.push(cookies);
  }
  const callOn =
    (store: Untyped) =>
    (method: string, ...args: unknown[]) =>
      new Promise((resolve, reject) =>
        store[method](...args, (error: unknown) => (error ? reject(error) : resolve(undefined))),
      );
  return { visit, call: callOn(stores[0]), callOther: callOn(stores[1]) };
}
type OnSessions = Awaited<ReturnType<typeof sessionsOn>>;

async function redisSessions(context: OnRedis): Promise<OnSessions> {
  const client = await context
    .library('redis')
    .createClient({ socket: context.connection })
    .connect();
  // The package exports nothing to `require`, which can still load its ES module by path.
  const { RedisStore } = context.library('./node_modules/connect-redis/dist/connect-redis.js');
  const stores = ['sess:', 'other:'].map((prefix) => new RedisStore({ client, prefix }));
  return sessionsOn(context, stores, session({ ...sessionOptions, store: stores[0] }));
}

/** Local sessions follow a store until it closes. */
const middlewares = new WeakMap<object, RequestHandler>();

/** The writes of `sessionStore()` use the other prefix, which no local sessions follow. */
export const sessions = suite({
  async quorate(context) {
    const { localSessions, sessionStore } = await context.entry<typeof Sessions>('express-session');
    const { store } = context;
    const stores = [
      sessionStore(session, store),
      sessionStore(session, store, { prefix: 'other/' }),
    ];
    const options = { ...sessionOptions, staleMs: 60_000, timeoutMs: 60_000 };
    return sessionsOn(
      context,
      stores,
      middlewares.getOrInsertComputed(store, () => localSessions(session, store, options)),
    );
  },
  redis: redisSessions,
  fill: both((s: OnSessions, keys: string[]) => each(keys, (key) => s.call('set', key, content()))),
  rows: {
    'SessionMethods.get': both((s: OnSessions) => s.call('get', any())),
    'SessionMethods.touch': both((s: OnSessions) => s.call('touch', any(), content())),
    'SessionMethods.set + destroy': both(
      withFresh<OnSessions>(
        (s, id) => s.callOther('set', id, content()),
        (s, id) => s.callOther('destroy', id),
      ),
    ),
    'SessionMethods.length': [...both((s: OnSessions) => s.call('length')), 'all'],
    'SessionMethods.all': [...both((s: OnSessions) => s.call('all')), 'all'],
    'SessionMethods.clear, of another prefix': both((s: OnSessions) => s.callOther('clear')),
    'localSessions, a request that reads': both((s: OnSessions) => s.visit('/read')),
    'localSessions, a request that saves': both((s: OnSessions) => s.visit('/save')),
  },
});

/** Each server has one client. */
async function socketsOn(context: Context, adapter: Untyped) {
  const { server, port } = await listen(context);
  const io = new Server(server, { adapter });
  const client = connect(`http://127.0.0.1:${port}`, {
    transports: ['websocket'],
    reconnection: false,
  });
  const echoes = new Echoes();
  client.on('event', echoes.hear);
  context.signal.addEventListener('abort', () => io.close());
  while (!client.connected || (await io.of('/').adapter.serverCount()) < 3) await sleep(20);
  return { io, echoes };
}
type OnSockets = Awaited<ReturnType<typeof socketsOn>>;
const broadcast = (s: OnSockets) => s.echoes.of((key) => s.io.emit('event', key, value));

export const sockets = suite({
  async quorate(context) {
    const { createAdapter, createEmitter } = await context.entry<typeof SocketIo>('socket.io');
    const adapter = createAdapter(context.store, { timeoutMs: 60_000 });
    return { ...(await socketsOn(context, adapter)), emitter: createEmitter(context.store) };
  },
  redis: (context) =>
    socketsOn(
      context,
      context.library('@socket.io/redis-streams-adapter').createAdapter(context.redis),
    ),
  rows: {
    'createAdapter, a broadcast': both(broadcast),
    'createAdapter, fetchSockets()': both((s: OnSockets) => s.io.fetchSockets()),
    'Emitter.emit': [(q) => q.echoes.of((key) => q.emitter.emit('event', key, value)), broadcast],
    'Emitter.socketsJoin + socketsLeave + disconnectSockets + serverSideEmit': [
      withFresh(
        (q, room) => q.emitter.socketsJoin(room),
        (q, room) => q.emitter.socketsLeave(room),
        (q, room) => q.emitter.in(room).disconnectSockets(),
        (q) => q.emitter.serverSideEmit('event'),
      ),
    ],
  },
});
