/** One application process of the benchmark of `store.sharedCache()`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { json, type Store, text } from '../../src/store.ts';
import { at, connectQuorate, connectRedis, contender, repeat } from '../store/application.ts';
import { type Measured, serve } from '../store/protocol.ts';

export interface Workload {
  readonly bytes: number;
  readonly keys: number;
  readonly lanes: number;
}

export type WorkerCommand =
  | { readonly do: 'open' }
  | { readonly do: 'job starts' }
  | ({ readonly do: 'fill' | 'set' | 'get' | 'first get'; readonly durationMs: number } & Workload)
  | { readonly do: 'jobs'; readonly setsPerSecond: number; readonly durationMs: number };

interface Cache {
  get(key: string): Promise<string | null | undefined>;
  set(key: string, value: string): Promise<unknown>;
}

const ttlMs = 600_000;
const jobsPerSecond = 50;
/** Colliding keys miss. More misses than that would flatter the rate. */
const missShareMax = 0.03;
const nothing: Measured = { count: 0, elapsedMs: 0 };
let store: Store;
let cache: Cache;
/** Of the latest round of jobs. */
let startLatenciesMs: number[] = [];
/** Comparable between processes. */
const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;

const randomText = (bytes: number): string =>
  Buffer.from(Array.from({ length: bytes }, () => 48 + 64 * Math.random())).toString();

async function open(): Promise<Cache> {
  if (contender !== 'quorate') {
    const redis = await connectRedis();
    return {
      get: (key) => redis.get(key),
      set: (key, value) => redis.set(key, value, 'PX', ttlMs),
    };
  }
  store = await connectQuorate();
  void store
    .queue('jobs', json<number>())
    .work((pushedAtMs) => nowMs() - pushedAtMs, { concurrency: 8 });
  const shared = store.sharedCache('bench', text, { bytesMax: 2 ** 26 });
  return { get: (key) => shared.get(key), set: (key, value) => shared.set(key, value, { ttlMs }) };
}

/** Each process reads the keys that the next one writes. */
async function measure(order: Extract<WorkerCommand, Workload>): Promise<Measured> {
  const { bytes, keys, lanes, durationMs } = order;
  const value = randomText(bytes);
  let calls = 0;
  let misses = 0;
  const set = () => cache.set(`${bytes}/${at}/${calls++ % keys}`, value);
  const get = async (): Promise<void> => {
    const found = await cache.get(`${bytes}/${(at + 1) % 3}/${calls++ % keys}`);
    if (found?.length !== bytes) misses++;
  };
  if (order.do === 'set') return repeat(set, durationMs, lanes);
  if (order.do === 'get') {
    const measured = await repeat(get, durationMs, lanes);
    if (misses > missShareMax * calls) throw new Error(`${misses} of ${calls} gets missed`);
    return measured;
  }
  const latenciesMs: number[] = [];
  while (calls < keys) {
    const startMs = performance.now();
    await (order.do === 'fill' ? set() : get());
    latenciesMs.push(performance.now() - startMs);
  }
  return { count: keys, elapsedMs: 1, latenciesMs };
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
    paced(setsPerSecond, durationMs, (count) => cache.set(`beside/${at}/${count % 1_000}`, value)),
    paced(jobsPerSecond, durationMs, job),
  ]);
  return { count: latenciesMs.length, elapsedMs: durationMs, latenciesMs };
}

serve<WorkerCommand>(async (order) => {
  if (order.do === 'jobs') return jobs(order.setsPerSecond, order.durationMs);
  if (order.do === 'job starts') return { count: 1, elapsedMs: 1, latenciesMs: startLatenciesMs };
  if (order.do !== 'open') return measure(order);
  cache = await open();
  return nothing;
});
