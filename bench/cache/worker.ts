/** One application process of the benchmark of `store.sharedCache()`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { KeyvStorage } from '../../src/keyv.ts';
import { json, type SharedCache, type Store, text } from '../../src/store.ts';
import {
  at,
  connection,
  connectQuorate,
  connectRedis,
  contender,
  library,
  repeat,
} from '../store/application.ts';
import { type Measured, serve } from '../store/protocol.ts';

export type Via = 'plain' | 'leased' | 'keyv' | 'leased keyv';

export interface Workload {
  readonly bytes: number;
  /** Of each process. */
  readonly keys: number;
  readonly setShare?: number;
  readonly lanes: number;
}

export type WorkerCommand =
  | { readonly do: 'open' }
  | { readonly do: 'job starts' | 'keep reading' | 'lone sets' }
  | ({
      readonly do: 'fill' | 'set' | 'get' | 'first get';
      readonly durationMs: number;
      readonly via: Via;
    } & Workload)
  | { readonly do: 'jobs'; readonly setsPerSecond: number; readonly durationMs: number };

interface Cache {
  get(key: string): Promise<string | null | undefined>;
  set(key: string, value: string): Promise<unknown>;
}

type Caches = Partial<Record<Via, Cache>>;

const ttlMs = 600_000;
const jobsPerSecond = 50;
/** More misses than that would flatter the rate. */
const missShareMax = 0.01;
const nothing: Measured = { count: 0, elapsedMs: 0 };
let store: Store;
let caches: Caches;
/** Of the latest round of jobs. */
let startLatenciesMs: number[] = [];
/** Comparable between processes. */
const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;

const randomText = (bytes: number): string =>
  Buffer.from(Array.from({ length: bytes }, () => 48 + 64 * Math.random())).toString();

async function openRedis(): Promise<Caches> {
  const redis = await connectRedis();
  const { default: KeyvRedis } = library('@keyv/redis');
  return {
    plain: {
      get: (key) => redis.get(key),
      set: (key, value) => redis.set(key, value, 'PX', ttlMs),
    },
    keyv: keyvOn(new KeyvRedis(`redis://${connection.host}:${connection.port}`)),
  };
}

async function openQuorate(): Promise<Caches> {
  store = await connectQuorate();
  void store
    .queue('jobs', json<number>())
    .work((pushedAtMs) => nowMs() - pushedAtMs, { concurrency: 8 });
  const open = (name: string, readLeases: boolean) =>
    store.sharedCache(name, text, { bytesMax: 2 ** 26, readLeases, waitMs: 60_000 });
  const direct = (shared: SharedCache<string>): Cache => ({
    get: (key) => shared.get(key),
    set: (key, value) => shared.set(key, value, { ttlMs }),
  });
  return {
    plain: direct(open('plain', false)),
    leased: direct(open('leased', true)),
    keyv: keyvOn(new KeyvStorage(store, { cache: open('keyv plain', false) })),
    'leased keyv': keyvOn(new KeyvStorage(store, { cache: open('keyv leased', true) })),
  };
}

function keyvOn(adapter: unknown): Cache {
  return new (library('keyv').Keyv)({ store: adapter, ttl: ttlMs, throwOnErrors: true });
}

/** Unlike `repeat()`, it records no latencies, which would cost as much as a hit under a lease. */
async function rateOf(call: () => Promise<unknown>, durationMs: number, lanes: number) {
  const startMs = performance.now();
  let count = 0;
  const lane = async (): Promise<void> => {
    for (; performance.now() < startMs + durationMs; count++) await call();
  };
  await Promise.all(Array.from({ length: lanes }, lane));
  return { count, elapsedMs: performance.now() - startMs };
}

/** Each process reads the keys that the next one has filled. With `setShare`, all of them use all keys. */
async function measure(order: Extract<WorkerCommand, Workload>): Promise<Measured> {
  const { bytes, lanes, durationMs, setShare = 0 } = order;
  const cache = caches[order.via]!;
  const value = randomText(bytes);
  const keysOf = (owner: number) =>
    Array.from({ length: order.keys }, (_, key) => `${bytes}/${order.keys}/${owner}/${key}`);
  const own = keysOf(at);
  const read = setShare > 0 ? [0, 1, 2].flatMap(keysOf) : keysOf((at + 1) % 3);
  let calls = 0;
  let misses = 0;
  const set = () => cache.set(own[calls++ % own.length]!, value);
  const get = async (key = read[calls % read.length]!): Promise<void> => {
    calls++;
    if ((await cache.get(key))?.length !== bytes) misses++;
  };
  const mixed = () => {
    const key = read[Math.floor(Math.random() * read.length)]!;
    return Math.random() < setShare ? cache.set(key, value) : get(key);
  };
  if (order.do === 'set') return rateOf(set, durationMs, lanes);
  if (order.do === 'get') {
    const measured = await rateOf(setShare > 0 ? mixed : get, durationMs, lanes);
    if (misses > missShareMax * calls) throw new Error(`${misses} of ${calls} gets missed`);
    return measured;
  }
  const latenciesMs: number[] = [];
  const lane = async (): Promise<void> => {
    while (calls < (order.do === 'fill' ? own : read).length) {
      const startMs = performance.now();
      await (order.do === 'fill' ? set() : get());
      latenciesMs.push(performance.now() - startMs);
    }
  };
  await Promise.all(Array.from({ length: order.do === 'fill' ? 32 : lanes }, lane));
  return { count: calls, elapsedMs: 1, latenciesMs };
}

/** Holds a lease from now on. The count is 1 on the leader. */
async function keepReading(): Promise<Measured> {
  setInterval(() => void caches.leased!.get('held'), 5);
  await sleep(500);
  const leader = (await store.members()).find(({ leader }) => leader);
  return { count: Number(leader?.name.startsWith(`m${at}`)), elapsedMs: 1 };
}

/** Starts calls at a fixed rate, however long the earlier ones take. */
async function paced(perSecond: number, durationMs: number, call: (count: number) => unknown) {
  const calls: unknown[] = [];
  const startMs = performance.now();
  for (let passedMs = 0; passedMs < durationMs; passedMs = performance.now() - startMs) {
    while (calls.length < (perSecond * passedMs) / 1000) calls.push(call(calls.length));
    await sleep(1);
  }
  await Promise.all(calls);
}

/** The latency from a job's push to its result. The result is the latency to its start, in any process. */
async function jobs(setsPerSecond: number, durationMs: number): Promise<Measured> {
  const queue = store.queue('jobs', json<number>());
  const value = randomText(256);
  const latenciesMs: number[] = [];
  const job = async (): Promise<void> => {
    const pushedAtMs = nowMs();
    const id = await queue.push(pushedAtMs);
    startLatenciesMs.push(Number(await queue.result(id)));
    latenciesMs.push(nowMs() - pushedAtMs);
  };
  startLatenciesMs = [];
  await Promise.all([
    paced(setsPerSecond, durationMs, (count) =>
      caches.plain!.set(`beside/${at}/${count % 1_000}`, value),
    ),
    paced(jobsPerSecond, durationMs, job),
  ]);
  return { count: latenciesMs.length, elapsedMs: durationMs, latenciesMs };
}

serve<WorkerCommand>(async (order) => {
  if (order.do === 'jobs') return jobs(order.setsPerSecond, order.durationMs);
  if (order.do === 'job starts') return { count: 1, elapsedMs: 1, latenciesMs: startLatenciesMs };
  if (order.do === 'keep reading') return keepReading();
  if (order.do === 'lone sets') return repeat(() => caches.leased!.set(`lone/${at}`, ''), 1_000, 1);
  if ('via' in order) return measure(order);
  caches = await (contender === 'quorate' ? openQuorate() : openRedis());
  return nothing;
});
