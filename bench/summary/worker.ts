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
  repeat,
  value,
} from '../store/application.ts';
import { type Measured, serve } from '../store/protocol.ts';

export interface WorkerCommand {
  readonly row: 'fill' | 'Write' | 'Read' | 'Job';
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
}

const ttlMs = 600_000;
/** This clock is the same in all processes. */
const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;
let latenciesMs: number[] = [];

/** Each job pushes a successor, so that as many jobs are under way as calls in the other rows. */
async function handle({ pushedMs, untilMs }: Job): Promise<void> {
  if (nowMs() >= untilMs) return;
  latenciesMs.push(nowMs() - pushedMs);
  void client.push({ value, pushedMs: nowMs(), untilMs });
}

async function onQuorate(): Promise<Client> {
  const store = await connectQuorate();
  const { json } = await import('../../src/store.ts');
  const queue = store.queue('q', json<Job>());
  void queue.work(handle, { concurrency });
  return {
    put: (key) => store.put(key, value, { ttlMs }),
    get: (key) => store.get(key),
    push: (job) => queue.push(job),
  };
}

async function onRedis(): Promise<Client> {
  const { Queue, Worker } = library('bullmq');
  const redis = await connectRedis();
  const queue = new Queue('q', { connection });
  new Worker('q', ({ data }: { data: Job }) => handle(data), { connection, concurrency });
  return {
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

async function runJobs(durationMs: number): Promise<Measured> {
  const job = { value, pushedMs: nowMs(), untilMs: nowMs() + durationMs };
  const pushes = Array.from({ length: concurrency }, () => client.push(job));
  await Promise.all([...pushes, sleep(durationMs)]);
  const measured = { count: latenciesMs.length, elapsedMs: nowMs() - job.pushedMs, latenciesMs };
  latenciesMs = [];
  return measured;
}

serve<WorkerCommand>(({ row, durationMs }) => {
  if (row === 'fill') return fill();
  if (row === 'Job') return runJobs(durationMs);
  return repeat(() => client[row === 'Write' ? 'put' : 'get'](`s${any()}`), durationMs);
});
