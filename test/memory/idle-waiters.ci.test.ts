/** An idle worker, subscriber or watch does not retain the data that it received last. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { connectStore, openStore, type Store } from '../../src/store.ts';
import { freePort } from '../processes/ports.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

/** Together they are several times as large as the member's caches. */
const waiters = 300;
const value = 'x'.repeat(250_000);

function usedBytes(): number {
  // The second collection waits until the first has freed its buffers.
  collect();
  collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

async function open(mode: string): Promise<Store> {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-idle-'));
  const listen = `127.0.0.1:${await freePort()}`;
  const shared = { logger: silentLogger, timeoutMs: 120_000, sessionTtlMs: 120_000 };
  const member = await openStore({ ...shared, name: 'a', dataDir, listen });
  const store =
    mode === 'embedded'
      ? member
      : connectStore({ ...shared, client: connect({ endpoints: [listen] }) });
  onTestFinished(async () => {
    await store.close();
    await member.close();
    rmSync(dataDir, { recursive: true });
  });
  return store;
}

function untilClosed(call: Promise<unknown>): void {
  call.catch((error: unknown) => expect(error).toMatchObject({ code: 'closing' }));
}

async function readOne(source: AsyncIterator<unknown>, send: () => unknown): Promise<void> {
  await Promise.all([source.next(), send()]);
  untilClosed(source.next());
}

const cases: Record<string, (store: Store, name: string) => Promise<unknown>> = {
  async 'a worker frees its last payload'(store, name) {
    const queue = store.queue(name);
    void queue.work(() => {}, { concurrency: 2 });
    await queue.result(await queue.push(value));
  },
  async 'a worker frees the writes of its first item'(store, name) {
    const queue = store.queue(name);
    const id = await queue.push(1);
    void queue.work((_, run) => run.writes.put('key', value));
    await queue.result(id);
  },
  async 'result() frees the results of other items'(store, name) {
    const queue = store.queue(name);
    const ids = await Promise.all([queue.push(1), queue.push(2, { delayMs: 3_600_000 })]);
    void queue.work(() => value);
    untilClosed(queue.result(ids[1]));
    await queue.result(ids[0]);
  },
  'a subscriber frees its last message'(store, name) {
    const topic = store.topic(name);
    return readOne(topic.subscribe(), () => topic.publish(value));
  },
  'a watch frees its last change': (store, name) =>
    readOne(store.watch({ prefix: `${name}/` }), () => store.put(`${name}/key`, value)),
};

// Only watches have separate code for a connected store.
it.each([
  ...Object.keys(cases).map((name) => [name, 'embedded']),
  ['a watch frees its last change', 'connected'],
])('%s (%s)', async (name, mode) => {
  const store = await open(mode);
  await store.put('key', '');
  const before = usedBytes();
  for (let at = 0; at < waiters; at++) await cases[name]!(store, `name${at}`);
  await expect
    .poll(() => (usedBytes() - before) / waiters, { timeout: 5_000 })
    .toBeLessThan(0.6 * value.length);
});
