/** An application process for the scenarios: queues at scale, durable steps and broadcasts. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { Server } from 'socket.io';
import { io as connect } from 'socket.io-client';
import { createAdapter } from '../../src/socket.io.ts';
import {
  any,
  at,
  concurrency,
  connectQuorate,
  connectRedis,
  contender,
  library,
  ports,
  repeat,
  value,
} from './application.ts';
import { type Measured, serve } from './protocol.ts';

export type Actions = typeof actions;
export type WorkerCommand = {
  [Name in keyof Actions]: [Name, ...Parameters<Actions[Name]>];
}[keyof Actions];

const usesQuorate = ['quorate', 'fixed', 'etcd'].includes(contender);
const store = usesQuorate ? await connectQuorate() : undefined;
const queue = store?.queue('q');
const stepNames = ['reserve', 'charge', 'ship'];
let orders = 0;
const itemOptions = {
  plain: () => ({}),
  named: () => ({ id: `order-${3 * orders++ + at}` }),
  grouped: () => ({ group: `g${any()}`, priority: any() % 10 }),
};
export type ItemKind = keyof typeof itemOptions;
let runSteps: () => Promise<unknown>;
let broadcast: () => Promise<void>;
let received = 0;

const actions = {
  push: (durationMs: number, kind: ItemKind) =>
    repeat(() => queue!.push({ value }, itemOptions[kind]()), durationMs),

  async fill(count: number, kind: ItemKind): Promise<void> {
    // Push single items for `etcd`, which may run a released build. Those have no `pushMany`.
    const chunk = contender === 'etcd' ? concurrency : 500;
    for (let left = count; left > 0; left -= chunk) {
      const items = Array.from({ length: Math.min(left, chunk) }, () => ({
        value: { value },
        ...itemOptions[kind](),
      }));
      await (contender === 'etcd'
        ? Promise.all(items.map((item) => queue!.push(item.value)))
        : queue!.pushMany(items));
    }
  },

  /** With `refill`, each item pushes another, so the backlog keeps its size. */
  async drain(durationMs: number, refill: boolean): Promise<Measured> {
    const startMs = performance.now();
    const measured = { count: 0, elapsedMs: 1 };
    await queue!.work(
      async (item, run) => {
        if (refill) run.writes.push(queue!, item);
        measured.count++;
        measured.elapsedMs = performance.now() - startMs;
      },
      { concurrency, signal: AbortSignal.timeout(Math.ceil(durationMs)) },
    );
    return measured;
  },

  async memory(field: 'heapUsed' | 'rss'): Promise<Measured> {
    globalThis.gc!();
    return { count: process.memoryUsage()[field], elapsedMs: 0 };
  },

  async startSleepers(): Promise<void> {
    void queue!.work((_, run) => run.sleep('wait', 86_400_000), { concurrency: 256 });
  },

  async untilSleeping(count: number): Promise<void> {
    while ((await queue!.counts()).sleeping < count) await sleep(200);
  },

  idle: (durationMs: number) => repeat(() => sleep(durationMs + 1), durationMs, 1),

  async startSteps(instance: number): Promise<void> {
    if (instance === at) runSteps = queue === undefined ? await dbosSteps() : quorateSteps();
  },

  steps: (durationMs: number) => repeat(runSteps, durationMs),

  /**
   * One WebSocket client per server. Each sending loop emits again once its own client has received
   * the event.
   */
  async startSocketIo(): Promise<void> {
    const adapter =
      store === undefined
        ? library('@socket.io/redis-streams-adapter').createAdapter(await connectRedis())
        : createAdapter(store, { timeoutMs: 60_000 });
    const http = createServer().listen(0, '127.0.0.1');
    const io = new Server(http, { adapter });
    await once(http, 'listening');
    const client = connect(`http://127.0.0.1:${(http.address() as AddressInfo).port}`, {
      transports: ['websocket'],
    });
    const waiting: (() => void)[] = [];
    client.on('event', (sender: number) => {
      received++;
      if (sender === at) waiting.shift()!();
    });
    broadcast = () =>
      new Promise((resolve) => {
        waiting.push(resolve);
        io.emit('event', at, value);
      });
    while (!client.connected || (await io.of('/').adapter.serverCount()) < 3) await sleep(20);
  },

  /** A broadcast counts once all three clients have received it. */
  async broadcasts(durationMs: number): Promise<Measured> {
    received = 0;
    const { elapsedMs } = await repeat(broadcast, durationMs);
    return { count: received / 3, elapsedMs };
  },
};

function quorateSteps(): () => Promise<unknown> {
  // Release 0.3 has steps only on queues.
  const workflow = (store!.workflow ?? store!.queue).call(store, 'w');
  void workflow.work(
    async (_, run) => {
      for (const name of stepNames) await run.step(name, async () => name);
    },
    { concurrency },
  );
  return async () => workflow.result(await workflow.push({ value }));
}

/** Calls the workflow directly, which saves DBOS the polling of its queues. */
async function dbosSteps(): Promise<() => Promise<unknown>> {
  const { DBOS } = library('@dbos-inc/dbos-sdk');
  const workflow = DBOS.registerWorkflow(
    async (_: unknown) => {
      for (const name of stepNames) await DBOS.runStep(async () => name, { name });
    },
    { name: 'order' },
  );
  DBOS.setConfig({
    name: 'bench',
    systemDatabaseUrl: `postgresql://postgres@127.0.0.1:${ports[0]}/bench`,
    runAdminServer: false,
    enableOTLP: false,
    logLevel: 'error',
  });
  await DBOS.launch();
  return () => workflow({ value });
}

serve<WorkerCommand>(
  async ([name, ...args]) =>
    (await Reflect.apply(actions[name], undefined, args)) ?? { count: 0, elapsedMs: 0 },
);
