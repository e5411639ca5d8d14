/** One application process of the benchmark of a job's output. */
import { setTimeout as sleep } from 'node:timers/promises';
import { json } from '../../src/store.ts';
import { at, connectQuorate, connectRedis, contender } from '../store/application.ts';
import { type Measured, serve } from '../store/protocol.ts';

interface Load {
  /** Unique to the round. */
  readonly name: string;
  readonly streams: number;
  /** For each stream. */
  readonly readers: number;
  readonly durationMs: number;
}

export type WorkerCommand =
  { readonly do: 'open' } | ({ readonly do: 'connect' | 'stream' } & Load);

interface Streams {
  /** Before the measurement. */
  connect(readers: number): Promise<unknown>;
  /** Resolves when it has delivered `count` tokens, which the writing process starts. */
  read(id: string, reader: number, count: number, onToken: (token: string) => void): Promise<void>;
  write?(id: string, count: number): Promise<void>;
}

/** The first process usually leads, so both directions cross the network. */
const [writingAt, readingAt] = [1, 2];
const tokenEveryMs = 25;
const padding = 'x'.repeat(45);
const nothing: Measured = { count: 0, elapsedMs: 1 };
/** Comparable between processes. */
const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;
const numbers = (length: number): number[] => Array.from({ length }, (_, index) => index);
let streams: Streams;

/** Starts late enough for the readers to be waiting, and out of step with the other streams. */
async function speak(count: number, write: (token: string) => unknown): Promise<void> {
  const startMs = nowMs() + 300 + tokenEveryMs * Math.random();
  for (let sent = 0; sent < count; sent++) {
    await sleep(Math.max(0, startMs + sent * tokenEveryMs - nowMs()));
    await write(`${nowMs()} ${padding}`);
  }
}

async function openQuorate(): Promise<Streams> {
  const store = await connectQuorate();
  const answers = store.workflow('answers', json<number>(), { output: json<string>() });
  if (at === writingAt)
    void answers.work(
      (count, run) => run.step('speak', ({ output }) => speak(count, output.write)),
      {
        concurrency: 1_000,
      },
    );
  const pushes = new Map<string, Promise<string>>();
  return {
    connect: async () => pushes.clear(),
    async read(id, _, count, onToken) {
      await pushes.getOrInsertComputed(id, () => answers.push(count, { id }));
      for await (const event of answers.output(id))
        if (event.type === 'chunk') onToken(event.value);
    },
  };
}

async function openRedis(): Promise<Streams> {
  const redis = await connectRedis();
  /** A blocking read takes a connection of its own. */
  const connections: (typeof redis)[] = [];
  return {
    async connect(readers) {
      while (connections.length < readers) connections.push(await connectRedis());
      await Promise.all(connections.map((each) => each.ping()));
    },
    async read(id, reader, count, onToken) {
      for (let [last, left] = ['0', count]; left > 0;) {
        const [[, entries]] = await connections[reader].xread('BLOCK', 0, 'STREAMS', id, last);
        for (const [offset, [, token]] of entries) {
          [last, left] = [offset, left - 1];
          onToken(token);
        }
      }
    },
    write: (id, count) => speak(count, (token) => redis.xadd(id, '*', 'v', token)),
  };
}

async function stream(load: Load): Promise<Measured> {
  const count = Math.ceil(load.durationMs / tokenEveryMs);
  const idOf = (index: number): string => `${load.name}-${index % load.streams}`;
  if (at === writingAt)
    await Promise.all(numbers(load.streams).map((index) => streams.write?.(idOf(index), count)));
  if (at !== readingAt) return nothing;
  const readers = numbers(load.streams * load.readers);
  const latenciesMs: number[] = [];
  const onToken = (token: string) => latenciesMs.push(nowMs() - Number.parseFloat(token));
  await Promise.all(readers.map((reader) => streams.read(idOf(reader), reader, count, onToken)));
  if (latenciesMs.length !== count * readers.length)
    throw new Error(`read ${latenciesMs.length} of ${count * readers.length} tokens`);
  return { count: latenciesMs.length, elapsedMs: load.durationMs, latenciesMs };
}

/** The reading process ends last, and the others' CPU time must count until then. */
const roundEnd = ({ durationMs }: Load) => sleep(durationMs + 600);

serve<WorkerCommand>(async (order) => {
  if (order.do === 'stream') return (await Promise.all([stream(order), roundEnd(order)]))[0];
  if (order.do === 'open') streams = await (contender === 'quorate' ? openQuorate() : openRedis());
  else if (at === readingAt) await streams.connect(order.streams * order.readers);
  return nothing;
});
