/** An application process for the store's rows of the README's table. */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  any,
  at,
  concurrency,
  connection,
  connectQuorate,
  connectRedis,
  contender,
  library,
  loadQuorate,
  repeat,
  value,
} from '../store/application.ts';
import { type Measured, serve } from '../store/protocol.ts';

export interface WorkerCommand {
  readonly row: 'fill' | 'Write' | 'Read' | 'Job' | 'Job in a batch' | 'Job with `writes`';
  readonly durationMs: number;
}

interface Job {
  readonly value: string;
  readonly pushedMs: number;
  /** When its round ends. */
  readonly untilMs: number;
}

interface Client {
  put(key: string): Promise<unknown>;
  get(key: string): Promise<unknown>;
  push(job: Job): Promise<unknown>;
  /** These two start their workers on first use. */
  pushMany?(jobs: readonly Job[]): Promise<unknown>;
  pushLink?(job: Job): Promise<unknown>;
}

const ttlMs = 600_000;
/** Each process works on two batches. */
const batch = { size: 250, concurrency: 2 };
const batchedJobs = batch.size * batch.concurrency;
/** This clock is the same in all processes. */
const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;
let latenciesMs: number[] = [];
let lastStartMs = 0;

/** Each job pushes a successor, so that as many jobs are under way as calls in the other rows. */
function successorsOf({ pushedMs, untilMs }: Job): Job[] {
  lastStartMs = nowMs();
  if (lastStartMs >= untilMs) return [];
  latenciesMs.push(lastStartMs - pushedMs);
  return [{ value, pushedMs: nowMs(), untilMs }];
}

async function handle(job: Job): Promise<void> {
  for (const next of successorsOf(job)) void client.push(next);
}

function handleBatch(jobs: readonly Job[]): void {
  const next = jobs.flatMap(successorsOf);
  if (next.length > 0) void client.pushMany!(next);
}

function lazily<Value>(create: () => Value): () => Value {
  let created: Value | undefined;
  return () => (created ??= create());
}

async function onQuorate(): Promise<Client> {
  const store = await connectQuorate();
  const { json } = await loadQuorate();
  const queue = store.queue('q', json<Job>());
  void queue.work(handle, { concurrency });
  const batches = lazily(() => {
    const queue = store.queue('batches', json<Job>());
    void queue.workBatch((items) => handleBatch(items.map(({ value }) => value)), batch);
    return queue;
  });
  const chain = lazily(() => {
    const queue = store.queue('chain', json<Job>());
    void queue.work(
      (job, { writes }) => {
        for (const next of successorsOf(job)) writes.push(queue, next);
      },
      { concurrency },
    );
    return queue;
  });
  return {
    put: (key) => store.put(key, value, { ttlMs }),
    get: (key) => store.get(key),
    push: (job) => queue.push(job),
    pushMany: (jobs) => batches().pushMany(jobs.map((value) => ({ value }))),
    pushLink: (job) => chain().push(job),
  };
}

async function onRedis(): Promise<Client> {
  const { Queue, Worker } = library('bullmq');
  const redis = await connectRedis();
  const queue = new Queue('q', { connection });
  new Worker('q', ({ data }: { data: Job }) => handle(data), { connection, concurrency });
  // BullMQ has no handler for batches, so the jobs that start in one turn push their successors together.
  const batches = lazily(() => {
    const started: Job[] = [];
    const collect = async ({ data }: { data: Job }): Promise<void> => {
      if (started.push(data) === 1) setImmediate(() => handleBatch(started.splice(0)));
    };
    new Worker('batches', collect, { connection, concurrency: batchedJobs });
    return new Queue('batches', { connection });
  });
  const bulkOf = (data: Job) => ({ name: 'job', data, opts: { removeOnComplete: true } });
  return {
    pushMany: (jobs) => batches().addBulk(jobs.map(bulkOf)),
    put: (key) => redis.set(key, value, 'PX', ttlMs),
    get: (key) => redis.get(key),
    push: (job) => queue.add('job', job, { removeOnComplete: true }),
  };
}

/** BullMQ's defaults, which give the queue and the worker a pool of connections each. */
async function onPostgres(): Promise<Client> {
  const { Queue, Worker, createPostgresBackend } = library('bullmq');
  const options = { connection: { ...connection, user: 'postgres', migrate: true } };
  const queue = new Queue('q', options, createPostgresBackend);
  await queue.waitUntilReady();
  const work = ({ data }: { data: Job }) => handle(data);
  await new Worker('q', work, { ...options, concurrency }, createPostgresBackend).waitUntilReady();
  const jobsOnly = () => Promise.reject(new Error('Postgres takes part only in the row of jobs'));
  return {
    put: jobsOnly,
    get: jobsOnly,
    push: (job) => queue.add('job', job, { removeOnComplete: true }),
  };
}

function connect(): Promise<Client> {
  if (contender === 'quorate') return onQuorate();
  return contender === 'postgres' ? onPostgres() : onRedis();
}

const client = await connect();

async function fill(): Promise<Measured> {
  const keys = Array.from({ length: 10_000 }, (_, n) => n).filter((n) => n % 3 === at);
  await Promise.all(keys.map((n) => client.put(`s${n}`)));
  return { count: keys.length, elapsedMs: 0 };
}

async function runJobs(
  durationMs: number,
  start: (job: Job) => Promise<unknown>[],
): Promise<Measured> {
  const job = { value, pushedMs: nowMs(), untilMs: nowMs() + durationMs };
  await Promise.all([...start(job), sleep(durationMs)]);
  const measured = { count: latenciesMs.length, elapsedMs: nowMs() - job.pushedMs, latenciesMs };
  latenciesMs = [];
  // The last successors must not run in another system's turn.
  while (nowMs() - lastStartMs < 100) await sleep(20);
  return measured;
}

serve<WorkerCommand>(({ row, durationMs }) => {
  if (row === 'fill') return fill();
  const copies = (job: Job, length = concurrency): Job[] => Array(length).fill(job);
  if (row === 'Job') return runJobs(durationMs, (job) => copies(job).map(client.push));
  if (row === 'Job with `writes`')
    return runJobs(durationMs, (job) => copies(job).map(client.pushLink!));
  if (row === 'Job in a batch')
    return runJobs(durationMs, (job) => [client.pushMany!(copies(job, batchedJobs))]);
  return repeat(() => client[row === 'Write' ? 'put' : 'get'](`s${any()}`), durationMs);
});
