/** One application process of the benchmark of event-loop blocks. */
import type * as current from '../../src/store.ts';
import { any, build, concurrency, connectQuorate, value } from '../store/application.ts';
import { type Measured, serve } from '../store/protocol.ts';
import { LongestBlock, watchStoreThread } from './probe.ts';

export type Workload = keyof typeof workloads;
export type WorkerCommand =
  | { readonly do: 'open'; readonly workload: Workload }
  | { readonly do: 'write'; readonly count: number };

type Write = () => Promise<unknown>;

const library = (): Promise<typeof current> => import(build ?? '../../src/store.js');

async function openCache() {
  const [{ text }, store] = await Promise.all([library(), connectQuorate()]);
  return store.sharedCache('blocks', text, { bytesMax: 2 ** 27, waitMs: 60_000 });
}

const workloads = {
  async 'put with a TTL'(): Promise<Write> {
    const store = await connectQuorate();
    return () => store.put(`k${any()}`, value, { ttlMs: 600_000 });
  },
  async 'put with 5 s of history'(): Promise<Write> {
    const store = await connectQuorate({ historyMs: 5_000 });
    return () => store.put(`k${any()}`, value);
  },
  async 'machine command'(): Promise<Write> {
    const { machine, map } = await library();
    const shop = machine({
      state: { sold: map<string, number>() },
      commands: { sell: ({ sold }, key: string) => void sold.set(key, (sold.get(key) ?? 0) + 1) },
    });
    const { commands } = await (await connectQuorate()).machine('shop', shop);
    return () => commands.sell(`k${any()}`);
  },
  async 'cache set'(): Promise<Write> {
    const cache = await openCache();
    return () => cache.set(`k${any()}`, value, { ttlMs: 600_000 });
  },
  async 'cache miss'(): Promise<Write> {
    const cache = await openCache();
    let missed = 0;
    return () => cache.getOrSet(`${process.pid}-${missed++}`, () => value, { ttlMs: 600_000 });
  },
  async job(): Promise<Write> {
    const [{ text }, store] = await Promise.all([library(), connectQuorate()]);
    const queue = store.queue('blocks', text);
    void queue.work(() => undefined, { concurrency: 256 });
    return () => queue.push(value);
  },
};

const [application, worker] = [new LongestBlock(), new LongestBlock()];
application.watch();
watchStoreThread(worker);
let write: Write;

async function writeMany(count: number): Promise<Measured> {
  const startMs = performance.now();
  for (let left = count; left > 0; left -= concurrency)
    await Promise.all(Array.from({ length: concurrency }, write));
  return { count, elapsedMs: performance.now() - startMs };
}

serve<WorkerCommand>(async (order) => {
  if (order.do === 'open') write = await workloads[order.workload]();
  const measured = await writeMany(order.do === 'write' ? order.count : 0);
  return { ...measured, blockMs: application.takeMs(), workerBlockMs: worker.takeMs() };
});
