/** One application process of the benchmark of `store.machine()`. */
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { json, machine, map, Refusal, type Store } from '../../src/store.ts';
import { at, connectQuorate, connectRedis, directory, repeat } from '../store/application.ts';
import { type Measured, serve } from '../store/protocol.ts';

export type Kind = 'machine' | 'transaction' | 'group' | 'redis';
export type WorkerCommand =
  | { readonly do: 'open'; readonly kind: Kind }
  | { readonly do: 'sell'; readonly keys: number; readonly durationMs: number }
  | { readonly do: 'total' }
  | { readonly do: 'fill' | 'load'; readonly entries: number };

interface Shop {
  sell(key: string): Promise<unknown>;
  total(): Promise<number>;
}

const soldMax = 1e9;
const fillChunk = 2_000;
const nothing: Measured = { count: 0, elapsedMs: 0 };

function next(sold = 0): number {
  if (sold >= soldMax) throw new Refusal('sold-out', 'sold out');
  return sold + 1;
}

const shop = machine({
  state: { sold: map<string, number>() },
  commands: { sell: ({ sold }, key: string) => void sold.set(key, next(sold.get(key))) },
  queries: { total: ({ sold }) => [...sold.values()].reduce((a, b) => a + b, 0) },
});

const users = machine({
  state: { users: map<string, { name: string; cents: number }>() },
  commands: {
    fill({ users }, from: number) {
      for (let n = from; n < from + fillChunk; n++)
        users.set(`user-${n}`, { name: `name ${n}`, cents: n });
    },
  },
  queries: { size: ({ users }) => users.size },
});

let store: Store;
let opened: Shop;

const contenders: Record<Kind, () => Promise<Shop>> = {
  async machine() {
    store = await connectQuorate();
    const { commands, queries } = await store.machine('shop', shop);
    return { ...commands, ...queries };
  },
  async transaction() {
    const sold = (await connectQuorate()).keyspace('sold/', json<number>());
    return {
      sell: (key) => sold.transaction(async (txn) => txn.put(key, next(await txn.get(key)))),
      async total() {
        let sum = 0;
        for await (const { value } of sold.entries()) sum += value;
        return sum;
      },
    };
  },
  async group() {
    const { openMember } = await import('../../src/index.ts');
    const cluster = { bucket: join(directory, 'bucket') };
    const member = await openMember({ dataDir: join(directory, `${at}`), cluster });
    const group = await member.group('shop', shop);
    await member.ready();
    while (group.status().configuration.voters.length < 3) await sleep(100);
    return { ...group.commands, ...group.queries };
  },
  async redis() {
    const redis = await connectRedis();
    const lua = `local sold = tonumber(redis.call('HGET', KEYS[1], ARGV[1]) or 0)
      if sold >= ${soldMax} then return redis.error_reply('sold out') end
      return redis.call('HSET', KEYS[1], ARGV[1], sold + 1)`;
    redis.defineCommand('sell', { numberOfKeys: 1, lua });
    return {
      sell: (key) => redis.sell('sold', key),
      total: async () =>
        ((await redis.hvals('sold')) as string[]).reduce((a, b) => a + Number(b), 0),
    };
  },
};

async function fill(entries: number): Promise<Measured> {
  const filled = await store.machine(`users-${entries}`, users);
  for (let from = 0; from < entries; from += fillChunk) await filled.commands.fill(from);
  await filled.close();
  return nothing;
}

async function load(entries: number): Promise<Measured> {
  const heapMib = (): number => {
    globalThis.gc!();
    return process.memoryUsage().heapUsed / 2 ** 20;
  };
  const heapBefore = heapMib();
  const delays = monitorEventLoopDelay({ resolution: 1 });
  delays.enable();
  const startMs = performance.now();
  const loaded = await store.machine(`users-${entries}`, users);
  const measured = { elapsedMs: performance.now() - startMs, blockMs: delays.max / 1e6 };
  delays.disable();
  const { values } = await store.metricsRegistry
    .getSingleMetric('quorate_machine_copy_bytes')!
    .get();
  const estimateMib = Math.max(...values.map(({ value }) => value)) / 2 ** 20;
  const memory = { heapMib: heapMib() - heapBefore, estimateMib };
  const count = await loaded.queries.size();
  await loaded.close();
  if (count < entries) throw new Error(`loaded ${count} of ${entries} entries`);
  return { ...measured, ...memory, count };
}

serve<WorkerCommand>(async (order) => {
  switch (order.do) {
    case 'open':
      opened = await contenders[order.kind]();
      return nothing;
    case 'sell':
      return repeat(
        () => opened.sell(`k${Math.floor(Math.random() * order.keys)}`),
        order.durationMs,
      );
    case 'total':
      return { ...nothing, count: await opened.total() };
    default:
      return order.entries === 0 ? nothing : { fill, load }[order.do](order.entries);
  }
});
