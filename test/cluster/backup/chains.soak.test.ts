/** Each link of a chain of jobs waits for an upload, which must not be paced. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { segmentSequence, snapshotName } from '../../../src/member/archive/archive.ts';
import { json, openStore } from '../../../src/store.ts';
import { MemoryBucket } from '../rigs/memory-bucket.ts';

const links = 1_000;

function slowBucket(memory: MemoryBucket) {
  const slow =
    <Args extends unknown[], Result>(call: (...args: Args) => Promise<Result>) =>
    (...args: Args) =>
      sleep(50).then(() => call.apply(memory, args));
  const { get, put, swap, list } = memory;
  return {
    get: slow(get),
    put: slow(put),
    swap: slow(swap),
    list: slow(list),
    delete: slow(memory.delete),
  };
}

test.each([
  ['auto', 3],
  ['manual', 1],
] as const)(
  'with recover %s and %i replicas, a link takes at most 150 ms on a bucket that takes 50 ms',
  { timeout: 600_000 },
  async (recover, size) => {
    const root = mkdtempSync(join(tmpdir(), 'quorate-chain-'));
    const memory = new MemoryBucket();
    const stores = await Promise.all(
      Array.from({ length: size }, (_, at) =>
        openStore({
          dataDir: join(root, `${at}`),
          listen: '127.0.0.1:0',
          secret: 'a secret for this test only',
          cluster: { bucket: slowBucket(memory), recover },
        }),
      ),
    );
    onTestFinished(async () => {
      for (const store of stores) await store.close();
      rmSync(root, { recursive: true, force: true });
    });
    const ended = Promise.withResolvers<void>();
    const ran: number[] = [];
    const queues = stores.map((store) => store.queue('chain', json<number>()));
    for (const queue of queues)
      void queue.work((link, { writes }) => {
        ran.push(link);
        if (link < links) writes.push(queue, link + 1);
        else ended.resolve();
      });
    const fromMs = performance.now();
    await queues[0]!.push(0);
    await ended.promise;
    const linkMs = (performance.now() - fromMs) / links;
    expect(ran).toEqual(Array.from({ length: links + 1 }, (_, at) => at));
    expect(linkMs).toBeLessThanOrEqual(150);
    // A recovery reads the segments after the newest snapshot.
    const keys = [...memory.objects.keys()].map(
      (key) => /(log|snapshots)\/.*/.exec(key)?.[0] ?? '',
    );
    const head = Math.max(...keys.map((key) => segmentSequence(key) ?? 0));
    const from = Math.max(...keys.map((key) => snapshotName(key)?.from ?? 0));
    console.log(`${recover}: ${Math.round(linkMs)} ms a link, segments ${from} to ${head}`);
    expect(head).toBeGreaterThanOrEqual(links);
    expect(head - from).toBeLessThan(600);
  },
);
