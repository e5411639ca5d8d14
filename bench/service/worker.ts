/**
 * One instance of the benchmarked service. Requests arrive at random times, whether or not earlier
 * ones have finished.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  any,
  at,
  connection,
  connectQuorate,
  connectRedis,
  contender,
  library,
  value,
} from '../store/application.ts';
import { type Measured, serve } from '../store/protocol.ts';

export type WorkerCommand =
  | { readonly kind: 'traffic'; readonly perSecond: number; readonly durationMs: number }
  | { readonly kind: 'fill'; readonly count: number }
  | { readonly kind: 'leads' }
  | { readonly kind: 'caught-up' };

/**
 * How often the event-loop delay is sampled. Sampling costs CPU, and each sample includes this
 * period.
 */
const resolutionMs = 20;
const sessionTtlMs = 600_000;
const workers = 8;
const fillChunk = 500;

async function onQuorate() {
  const store = await connectQuorate();
  const [queue, backlog] = [store.queue('q'), store.queue('backlog')];
  void queue.work(() => {}, { concurrency: workers });
  return {
    limit: () => store.limit(`k${any()}`, { points: 1e9, perMs: 60_000 }),
    get: () => store.get(`s${any()}`),
    put: () => store.put(`s${any()}`, value, { ttlMs: sessionTtlMs }),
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

async function onRedis(): Promise<Record<string, (keys: string[]) => Promise<unknown>>> {
  const { Queue, Worker } = library('bullmq');
  const redis = await connectRedis();
  const [queue, backlog] = ['q', 'backlog'].map((name) => new Queue(name, { connection }));
  const { RateLimiterRedis } = library('rate-limiter-flexible');
  const limiter = new RateLimiterRedis({ storeClient: redis, points: 1e9, duration: 60 });
  new Worker('q', async () => {}, { connection, concurrency: workers });
  return {
    limit: () => limiter.consume(`k${any()}`),
    get: () => redis.get(`s${any()}`),
    put: () => redis.set(`s${any()}`, value, 'PX', sessionTtlMs),
    push: () => queue.add('job', { value }, { removeOnComplete: 10_000 }),
    async fill(keys) {
      await redis.mset(keys.flatMap((key) => [key, value]));
      await backlog.addBulk(keys.map(() => ({ name: 'job', data: { value } })));
    },
  };
}

const calls = (await (contender === 'quorate' || contender === 'fixed'
  ? onQuorate()
  : onRedis())) as Awaited<ReturnType<typeof onQuorate>>;

async function request(): Promise<number> {
  const startMs = performance.now();
  await calls.limit();
  await calls.get();
  const share = Math.random();
  if (share < 0.1) await calls.put();
  else if (share < 0.2) await calls.push();
  return performance.now() - startMs;
}

/** A failed request ends the process, and with it the run. */
async function traffic(perSecond: number, durationMs: number): Promise<Measured> {
  const loop = monitorEventLoopDelay({ resolution: resolutionMs });
  const latenciesMs: number[] = [];
  const pending = new Set<Promise<unknown>>();
  const startMs = performance.now();
  loop.enable();
  for (let dueMs = startMs; dueMs < startMs + durationMs; ) {
    const waitMs = dueMs - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    const running: Promise<unknown> = request().then((tookMs) => {
      latenciesMs.push(tookMs);
      pending.delete(running);
    });
    pending.add(running);
    dueMs -= (1000 * Math.log(1 - Math.random())) / perSecond;
  }
  await Promise.all(pending);
  loop.disable();
  const elapsedMs = performance.now() - startMs;
  const blockMs = loop.max / 1e6 - resolutionMs;
  return { count: latenciesMs.length, elapsedMs, latenciesMs, blockMs };
}

serve(async (command: WorkerCommand): Promise<Measured> => {
  if (command.kind === 'traffic') return traffic(command.perSecond, command.durationMs);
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
