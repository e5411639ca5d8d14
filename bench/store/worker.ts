/** One application process of the store benchmark. A failed call ends it, and with it the run. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { openStore } from '../../src/store.ts';

export type Contender = 'quorate' | 'thread' | 'synced' | 'single';
export type Row = keyof Awaited<ReturnType<typeof onQuorate>>;

export interface Setup {
  readonly contender: Contender;
  readonly at: number;
  readonly ports: readonly number[];
  readonly directory: string;
  readonly libraries: string;
}

export interface Order {
  readonly row: Row;
  readonly lanes: number;
  readonly durationMs: number;
  /** Block the event loop for 50 ms at a time. */
  readonly blocks?: boolean;
}

export interface Measured {
  readonly count: number;
  readonly elapsedMs: number;
  readonly medianMs: number;
}

const { contender, at, ports, directory, libraries } = JSON.parse(process.argv[2]!) as Setup;
const value = 'x'.repeat(256);
const any = (): number => Math.floor(Math.random() * 10_000);
const concurrency = 32;
let drained = 0;
let drainedAtMs = 0;

async function handle(): Promise<void> {
  drained++;
  drainedAtMs = performance.now();
}

async function onQuorate() {
  const peers = ports.map((port, index) => ({ name: `m${index}`, address: `127.0.0.1:${port}` }));
  const options = {
    name: `m${at}`,
    dataDir: join(directory, `${at}`),
    peers,
    thread: contender === 'thread',
  };
  const store = await openStore(options);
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
    drain: () => queue.work(handle, { concurrency }),
  };
}

async function onRedis(): Promise<Record<Row, () => unknown>> {
  const library = createRequire(join(libraries, 'index.js'));
  const { Queue, Worker } = library('bullmq');
  const connection = { host: '127.0.0.1', port: ports[0] };
  const redis = new (library('ioredis'))(connection);
  while (
    contender === 'synced' &&
    (await redis.info('replication')).split('state=online').length < 3
  )
    await sleep(50);
  const queue = new Queue('q', { connection });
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
    drain: () => new Worker('q', handle, { connection, concurrency }),
  };
}

const operations = await (contender === 'quorate' || contender === 'thread'
  ? onQuorate()
  : onRedis());

async function measure({ row, lanes, durationMs, blocks }: Order): Promise<Measured> {
  const startMs = performance.now();
  const endMs = startMs + durationMs;
  if (row === 'drain') {
    operations.drain();
    await sleep(durationMs);
    return { count: drained, elapsedMs: drainedAtMs - startMs, medianMs: 0 };
  }
  while (blocks && performance.now() < endMs) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
    await sleep(1);
  }
  const latencies: number[] = [];
  const lane = async (): Promise<void> => {
    for (let beforeMs = performance.now(); beforeMs < endMs; beforeMs = performance.now()) {
      await operations[row]();
      latencies.push(performance.now() - beforeMs);
    }
  };
  await Promise.all(Array.from({ length: lanes }, lane));
  const elapsedMs = performance.now() - startMs;
  return {
    count: latencies.length,
    elapsedMs,
    medianMs: latencies.sort((a, b) => a - b)[latencies.length >> 1] ?? 0,
  };
}

process.on('message', async (order: Order) => process.send!(await measure(order)));
process.on('disconnect', () => process.exit());
process.send!('ready');
