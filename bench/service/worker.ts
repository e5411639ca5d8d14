/** One instance of the benchmarked service: Express with a rate limit, sessions and a queue worker. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import type * as limitAdapter from '../../src/express-rate-limit.ts';
import type * as sessionAdapter from '../../src/express-session.ts';
import {
  at,
  build,
  connection,
  connectQuorate,
  connectRedis,
  contender,
  library,
  value,
} from '../store/application.ts';
import { type Measured, serve } from '../store/protocol.ts';

export type WorkerCommand =
  | { readonly kind: 'listen'; readonly isLocal: boolean }
  | { readonly kind: 'record'; readonly durationMs: number }
  | { readonly kind: 'fill'; readonly count: number }
  | { readonly kind: 'leads' }
  | { readonly kind: 'caught-up' };

/** How often the event-loop delay is sampled. Sampling costs CPU, and each sample includes this period. */
const resolutionMs = 20;
const sessionOptions = {
  secret: 'benchmark',
  resave: false,
  saveUninitialized: false,
  cookie: { maxAge: 86_400_000 },
};
const workers = 8;
const fillChunk = 500;

async function onQuorate() {
  const store = await connectQuorate();
  const entry = (name: string) =>
    import(new URL(`${name}.js`, build ?? new URL('../../src/', import.meta.url)).href);
  const { RateLimitStore }: typeof limitAdapter = await entry('express-rate-limit');
  const { localSessions, sessionStore }: typeof sessionAdapter = await entry('express-session');
  const [queue, backlog] = [store.queue('q'), store.queue('backlog')];
  void queue.work(() => {}, { concurrency: workers });
  return {
    limits: (local: boolean) => new RateLimitStore(store, local ? { local } : {}),
    sessions: (local: boolean) =>
      local
        ? localSessions(session, store, { ...sessionOptions, staleMs: 60_000, timeoutMs: 60_000 })
        : session({ ...sessionOptions, store: sessionStore(session, store) }),
    push: () => queue.push({ value }),
    fill: (keys: string[]) =>
      store.transaction((txn) => {
        for (const key of keys) txn.put(key, value);
        for (const _ of keys) txn.push(backlog, { value });
      }),
    async caughtUp() {
      while (!(await store.health()).ok) await sleep(100);
    },
    leads: async () =>
      (await store.members()).some(({ name, leader }) => leader && name === `m${at}`),
  };
}

async function onRedis(): Promise<object> {
  const { Queue, Worker } = library('bullmq');
  const redis = await connectRedis();
  const client = await library('redis').createClient({ socket: connection }).connect();
  // The package exports nothing to `require`, which can still load its ES module by path.
  const { RedisStore } = library('./node_modules/connect-redis/dist/connect-redis.js');
  const sendCommand = (...args: string[]) => client.sendCommand(args);
  const [queue, backlog] = ['q', 'backlog'].map((name) => new Queue(name, { connection }));
  new Worker('q', async () => {}, { connection, concurrency: workers });
  return {
    limits: () => new (library('rate-limit-redis').RedisStore)({ sendCommand }),
    sessions: () => session({ ...sessionOptions, store: new RedisStore({ client }) }),
    push: () => queue.add('job', { value }, { removeOnComplete: 10_000 }),
    async fill(keys: string[]) {
      await redis.mset(keys.flatMap((key) => [key, value]));
      await backlog.addBulk(keys.map(() => ({ name: 'job', data: { value } })));
    },
  };
}

const calls = (await (contender === 'quorate' || contender === 'fixed'
  ? onQuorate()
  : onRedis())) as Awaited<ReturnType<typeof onQuorate>>;

/** The requests that have arrived during the current recording. */
let recording: { pending: number; readonly latenciesMs: number[] } | undefined;

/** @returns the port */
async function listen(isLocal: boolean): Promise<number> {
  const limits = rateLimit({
    limit: 300,
    windowMs: 60_000,
    store: calls.limits(isLocal),
    keyGenerator: ({ headers }) => String(headers.user),
    validate: false,
  });
  const app = express().use(limits).use(calls.sessions(isLocal));
  app.get('/:action', async (request, response) => {
    const data: { count?: number } = Object(request.session);
    if (request.params.action === 'save')
      Object.assign(data, { value, count: (data.count ?? 0) + 1 });
    else if (request.params.action === 'push') await calls.push();
    response.json(data.count ?? 0);
  });
  const server = createServer({ keepAliveTimeout: 3_600_000 }, (request, response) => {
    const [startMs, into] = [performance.now(), recording];
    if (into !== undefined) {
      into.pending++;
      response.on('finish', () => {
        into.pending--;
        into.latenciesMs.push(performance.now() - startMs);
      });
    }
    app(request, response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

async function record(durationMs: number): Promise<Measured> {
  const loop = monitorEventLoopDelay({ resolution: resolutionMs });
  const recorded = { pending: 0, latenciesMs: [] };
  recording = recorded;
  loop.enable();
  await sleep(durationMs);
  recording = undefined;
  while (recorded.pending > 0) await sleep(5);
  loop.disable();
  const { latenciesMs } = recorded;
  const blockMs = loop.max / 1e6 - resolutionMs;
  return { count: latenciesMs.length, elapsedMs: durationMs, latenciesMs, blockMs };
}

serve(async (command: WorkerCommand): Promise<Measured> => {
  if (command.kind === 'listen') return { count: await listen(command.isLocal), elapsedMs: 0 };
  if (command.kind === 'record') return record(command.durationMs);
  if (command.kind === 'leads') return { count: Number(await calls.leads()), elapsedMs: 0 };
  if (command.kind === 'caught-up') {
    const startMs = performance.now();
    await calls.caughtUp();
    return { count: 1, elapsedMs: performance.now() - startMs };
  }
  for (let done = 0; done < command.count; done += fillChunk) {
    const length = Math.min(fillChunk, command.count - done);
    await calls.fill(Array.from({ length }, (_, index) => `stored/${at}/${done + index}`));
  }
  return { count: command.count, elapsedMs: 0 };
});
