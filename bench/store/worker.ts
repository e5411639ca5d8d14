/** An application process for the rows that compare single operations with Redis. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Store } from '../../src/store.ts';
import {
  any,
  concurrency,
  connection,
  connectQuorate,
  connectRedis,
  contender,
  library,
  loadQuorate,
  repeat,
  value,
} from './application.ts';
import { type Measured, serve } from './protocol.ts';

export type Row = keyof Awaited<ReturnType<typeof onQuorate>>;
/** Redis has no equivalent, so only builds are compared on these. */
export type MachineRow = keyof Awaited<ReturnType<typeof onMachine>>;

export interface WorkerCommand {
  readonly row: Row | MachineRow;
  readonly lanes: number;
  readonly durationMs: number;
  /** Block the event loop for 50 ms at a time. */
  readonly blocks?: boolean;
}

let drained = 0;
let drainedAtMs = 0;

async function handle(): Promise<void> {
  drained++;
  drainedAtMs = performance.now();
}

async function onQuorate(store: Store) {
  const queue = store.queue('q');
  const limit = (key: string) => store.limit(key, { points: 1e9, perMs: 60_000 });
  return {
    'rate limit, 10,000 keys': () => limit(`k${any()}`),
    'rate limit, one key': () => limit('hot'),
    counter: () => store.counter('c').add(),
    'lock, 10,000 names': () => store.lock(`l${any()}`, () => {}),
    'lock, one name': () => store.lock('one', () => {}),
    'put with TTL': () => store.put(`s${any()}`, value, { ttlMs: 600_000 }),
    get: () => store.get(`s${any()}`),
    push: () => queue.push({ value }),
    drain: (durationMs = 0) =>
      queue.work(handle, { concurrency, signal: AbortSignal.timeout(Math.ceil(durationMs)) }),
  };
}

async function onMachine(store: Store) {
  const { machine, map } = await loadQuorate();
  const definition = machine({
    state: { rows: map<number, { count: number; note: string }>() },
    commands: {
      add({ rows }, key: number) {
        rows.set(key, { count: (rows.get(key)?.count ?? 0) + 1, note: 'x' });
      },
      total({ rows }) {
        let count = 0;
        for (const row of rows.values()) count += row.count;
        rows.set(0, { count: count % 1_000, note: 'x' });
      },
    },
  });
  const { commands } = await store.machine('rows', definition);
  await Promise.all(Array.from({ length: 1_000 }, (_, key) => commands.add(key)));
  return {
    "a machine's command": () => commands.add(any() % 1_000),
    'a command that reads 1,000 objects': () => commands.total(),
  };
}

async function onRedis(): Promise<Record<Row, (durationMs?: number) => unknown>> {
  const { Queue, Worker } = library('bullmq');
  const redis = await connectRedis();
  const queue = new Queue('q', { connection });
  let worker: { pause(): Promise<void>; resume(): void } | undefined;
  const limiter = new (library('rate-limiter-flexible').RateLimiterRedis)({
    storeClient: redis,
    points: 1e9,
    duration: 60,
  });
  redis.defineCommand('release', {
    numberOfKeys: 1,
    lua: "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end",
  });
  const lock = async (key: string): Promise<void> => {
    const owner = String(Math.random());
    while ((await redis.set(key, owner, 'PX', 10_000, 'NX')) === null) await sleep(5);
    await redis.release(key, owner);
  };
  return {
    'rate limit, 10,000 keys': () => limiter.consume(`k${any()}`),
    'rate limit, one key': () => limiter.consume('hot'),
    counter: () => redis.incr('c'),
    'lock, 10,000 names': () => lock(`l${any()}`),
    'lock, one name': () => lock('one'),
    'put with TTL': () => redis.set(`s${any()}`, value, 'PX', 600_000),
    get: () => redis.get(`s${any()}`),
    push: () => queue.add('job', { value }, { removeOnComplete: true }),
    async drain(durationMs) {
      if (worker === undefined) worker = new Worker('q', handle, { connection, concurrency });
      else worker.resume();
      await sleep(durationMs);
      await worker!.pause();
    },
  };
}

const store = contender === 'quorate' || contender === 'fixed' ? await connectQuorate() : undefined;
const operations = await (store === undefined ? onRedis() : onQuorate(store));
let commands: Awaited<ReturnType<typeof onMachine>> | undefined;

async function measure({ row, lanes, durationMs, blocks }: WorkerCommand): Promise<Measured> {
  if (row === "a machine's command" || row === 'a command that reads 1,000 objects') {
    commands ??= await onMachine(store!);
    return repeat(commands[row], durationMs, lanes);
  }
  const startMs = performance.now();
  const endMs = startMs + durationMs;
  if (row === 'drain') {
    drained = 0;
    await operations.drain(durationMs);
    if (drained === 0) throw new Error(`the backlog of "${contender}" ran out`);
    return { count: drained, elapsedMs: drainedAtMs - startMs };
  }
  while (blocks && performance.now() < endMs) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
    await sleep(1);
  }
  return repeat(operations[row], durationMs, lanes);
}

serve(measure);
