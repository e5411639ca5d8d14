/** Starts a store in each kind of deployment that has a console, and creates failed queue items. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { onTestFinished } from 'vitest';
import { consoleListener } from '../../src/console.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import type { Logger } from '../../src/ports/logger.ts';
import { connectStore, openStore, type Store } from '../../src/store.ts';
import { QuorateCluster } from '../etcd/quorate-process.ts';
import { freePorts } from '../processes/ports.ts';
import { patientStore, until } from '../processes/waiting.ts';

export const markup = '<img src=x onerror=alert(1)>';

export const logger: Logger = { debug() {}, info() {}, warn() {}, error() {}, child: () => logger };

export interface Deployment {
  readonly store: Store;
  /**
   * The console's URL. A console mounted in an application also has a read-only copy at
   * `read-only/`.
   */
  readonly url: string;
  /** The CLI flags that connect to this store. */
  readonly flags: readonly string[];
}

/** Starts a one-member cluster for the current test. */
export async function deploy(
  kind: 'embedded' | 'thread' | 'server' | 'connected',
): Promise<Deployment> {
  if (kind === 'server' || kind === 'connected') {
    const cluster = await QuorateCluster.start(1, ['--ui=write']);
    const endpoints = cluster.urls[0]!;
    const store = connectStore({ ...patientStore, endpoints, logger });
    onTestFinished(() => store.close().then(() => cluster.stop()));
    const url = kind === 'server' ? `${endpoints}/ui/` : await mount(store);
    return { store, url, flags: ['--endpoints', endpoints] };
  }
  const directory = await temporaryDirectory();
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
  const thread = kind === 'thread';
  const options = { name: 'a', dataDir: directory.path, listen, thread, logger };
  const store = await openStore({ ...patientStore, ...options });
  onTestFinished(() => store.close().then(() => directory.remove()));
  return { store, url: await mount(store), flags: ['--member', listen] };
}

export async function mount(store: Store): Promise<string> {
  const listener = consoleListener({
    store,
    authorize: ({ url }) => (url?.startsWith('/read-only/') ? 'read' : 'write'),
  });
  const server = createServer(listener).listen(0, '127.0.0.1');
  onTestFinished(() => {
    listener.close();
    server.close();
    server.closeAllConnections();
  });
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
}

/** A queue without a worker, whose items `id/0`, `id/1`, … failed after one step. */
export async function failedQueue(store: Store, name: string, count: number) {
  const queue = store.queue(name, undefined, { attempts: 1 });
  await queue.pushMany(
    Array.from({ length: count }, (_, at) => ({ id: `id/${at}`, value: { markup } })),
  );
  const stop = new AbortController();
  const worker = queue.work(
    async (_, run) => {
      await run.step('reserve', () => markup);
      throw new Error(`out of stock \u001b[2J${markup}`);
    },
    { signal: stop.signal, concurrency: 50 },
  );
  await until('the items to fail', async () => (await queue.counts()).failed === count);
  stop.abort();
  await worker;
  return queue;
}

/** Schedules `report`, which is only due on leap days. */
export async function idleJob(store: Store) {
  const schedule = store.schedule('report', '0 0 29 2 *', () => {});
  await until('the job to be stored', async () => (await store.jobs()).length === 1);
  return schedule;
}

/**
 * The order `o` waits for an approval, and then invokes a shipment, whose step `label` fails three
 * times. The order catches that, refunds and fails. `carrier.isUp` lets the step succeed.
 */
export async function sleepingOrder(store: Store) {
  const [orders, shipments] = [store.workflow('orders'), store.workflow('ship/ments')];
  const carrier = { isUp: false, calls: 0 };
  const label = (): string => {
    // Even the repaired carrier needs a second attempt.
    if (++carrier.calls < 5 || !carrier.isUp) throw new Error('the carrier refused');
    return 'labelled';
  };
  void shipments.work((_, run) => run.step('label', label, { attempts: 3, retryMs: 1 }));
  void orders.work(async (_, run) => {
    const { value } = await run.race('decision', {
      [markup]: () => run.waitFor('approval'),
      late: () => run.sleep('deadline', 86_400_000),
    });
    try {
      return [value, await run.invoke('ship', shipments, null, { id: 's/1' })];
    } catch (error) {
      await run.step('refund', () => {});
      throw error;
    }
  });
  await orders.push(null, { id: 'o' });
  await until('the order to sleep', async () => (await orders.counts()).sleeping === 1);
  return { orders, carrier };
}

/** The order `o` was charged, could not be shipped, and was refunded. Returns the keys of its charges. */
export async function refundedOrder(store: Store): Promise<string[]> {
  const orders = store.workflow('orders', undefined, { attempts: 1 });
  const keys: string[] = [];
  void orders.work(async (_, run) => {
    await run.step('charge', ({ id }) => keys.push(id));
    try {
      await run.step('ship', () => keys.length > 1 || Promise.reject(new Error('no carrier')));
    } catch (error) {
      await run.step('refund', () => {});
      throw error;
    }
  });
  await orders.push(null, { id: 'o' });
  await until('the order to fail', async () => (await orders.counts()).failed === 1);
  return keys;
}

/** Calls the API of the console at `url`. */
export async function call(url: string, method: string, fields = {}, authorization = '') {
  const headers = { 'content-type': 'application/json', authorization };
  const response = await fetch(`${url}api/${method}`, {
    method: 'POST',
    headers,
    body: JSON.stringify(fields),
  });
  return (await response.json()) as Record<string, unknown>;
}
