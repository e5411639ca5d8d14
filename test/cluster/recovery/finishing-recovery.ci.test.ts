/** A recovery finishes despite restarts, bucket errors, jumping clocks and jobs that crash the process. */
import { describe, expect, test } from 'vitest';
import { text } from '../../../src/store/values/formats.ts';
import { ClusterWorld, type Replica } from '../rigs/cluster-world.ts';
import { add, one } from '../rigs/steps.ts';

const leaseMs = 3_000;
const short = { sessionTtlMs: 2_000, cluster: { recover: 'auto', leaseMs } } as const;
const usual = { cluster: { recover: 'auto' } } as const;

describe('a replica that a liveness probe restarts', () => {
  async function startsUntilReady(cluster: ClusterWorld, end: 'kill' | 'stop'): Promise<number> {
    let replica: Replica | undefined;
    for (let starts = 1; starts < 5; starts++) {
      replica = cluster.start(usual, replica);
      await cluster.pass(25_000);
      if (replica.store !== undefined) return starts;
      await cluster.run(Promise.resolve(cluster[end](replica)));
    }
    return Number.POSITIVE_INFINITY;
  }

  test.each(['kill', 'stop'] as const)('recovers the store after a %s', async (end) => {
    const cluster = new ClusterWorld();
    cluster.kill(await one(cluster, usual));
    expect(await startsUntilReady(cluster, end)).toBe(2);
  });

  test("gets through the wait after an operator's restore", async () => {
    const cluster = new ClusterWorld();
    cluster.kill(await one(cluster, usual));
    await cluster.run(cluster.restore());
    expect(await startsUntilReady(cluster, 'kill')).toBe(2);
  });

  test('does not count the time for which it watched an earlier renewal', async () => {
    const cluster = new ClusterWorld();
    const old = await one(cluster, usual);
    cluster.kill(old);
    const watcher = cluster.start(usual);
    await cluster.pass(25_000);
    cluster.kill(watcher);
    const back = cluster.start({}, old);
    await cluster.run(back.opened);
    cluster.kill(back);
    cluster.start({}, watcher);
    await cluster.pass(29_000);
    expect(cluster.record).toMatchObject({ restores: 0, state: 'running' });
  });
});

test('a tenth of the requests failing usually delays a recovery by less than a lease', async () => {
  const times: number[] = [];
  for (let seed = 1; seed <= 9; seed++) {
    const cluster = new ClusterWorld(seed);
    cluster.kill(await one(cluster, usual));
    cluster.bucket.failureRate = 0.1;
    const sinceMs = cluster.world.nowMs;
    await cluster.run(cluster.start(usual).opened, 300_000);
    times.push(cluster.world.nowMs - sinceMs);
  }
  times.sort((a, b) => a - b);
  expect(times[0]).toBeGreaterThan(30_000);
  expect(times[4]).toBeLessThan(60_000);
});

describe('a jump of the wall clock, as after a suspension', () => {
  test('ends the lease, and the member serves nothing until it has renewed', async () => {
    const cluster = new ClusterWorld();
    const replica = await one(cluster, usual);
    const { manager } = replica.member!;
    cluster.bucket.cutOff.add('*');
    replica.node.clocks.jumpWall(60_000);
    expect(manager!.obstacle()).toContain('renew its lease');
    await cluster.pass(500);
    replica.node.clocks.jumpWall(-60_000);
    expect(manager!.obstacle()).toContain('renew its lease');
    cluster.bucket.cutOff.clear();
    await cluster.until(() => manager!.obstacle() === undefined, 1_000);
  });

  test('ends no session, fails no call and starts no recovery', async () => {
    const cluster = new ClusterWorld();
    const all = await cluster.scaleUp(3, { ...usual, sessionTtlMs: 2_000 });
    const jumping = all[0]!.store!.lock('l', async ({ signal }) => {
      for (const jumpMs of [3_600_000, -7_200_000, 3_600_000]) {
        for (const { node, store } of all) {
          const adding = store!.counter('n').add(1, { timeoutMs: 1_000 });
          node.clocks.jumpWall(jumpMs);
          await adding;
          await cluster.sleep(400);
        }
      }
      return signal.aborted;
    });
    expect(await cluster.run(jumping)).toBe(false);
    expect([await add(cluster, all[0]!), cluster.record!.restores]).toEqual([10, 0]);
  });
});

describe('after a recovery', () => {
  const lazy = { ...short, cluster: { ...short.cluster, backupEveryMs: 3_600_000 } };

  test.each(['job', 'schedule'])(
    'a %s that crashes the only replica uses up its attempts',
    async (kind) => {
      const cluster = new ClusterWorld();
      const attempts: number[] = [];
      let due: string | undefined;
      for (let life = 0; life < 4; life++) {
        const replica = await one(cluster, lazy);
        const store = replica.store!;
        const crash = ({ attempt }: { readonly attempt: number }) => {
          attempts.push(attempt);
          cluster.kill(replica);
          return new Promise<void>(() => {});
        };
        const queue = store.queue('q', text, { attempts: 2, retryMs: 1 });
        due ??= new Date(replica.node.clocks.wallMs() + 4_000).toISOString();
        if (kind === 'schedule') store.schedule('s', due, crash, { attempts: 2 });
        if (life === 0) {
          await cluster.pass(500);
          await cluster.run(store.flush(() => queue.push('bad')));
        }
        if (kind === 'job') void queue.work((_, job) => crash(job));
        await cluster.pass(8_000);
      }
      // The first claim precedes any recovery, and is lost.
      expect([attempts, cluster.running.length]).toEqual([[1, 1, 2], 1]);
    },
  );

  test('claims wait for the bucket for one lease, also once the coordinator is replaced', async () => {
    const options = { ...lazy, cluster: { ...lazy.cluster, leaseMs: 9_000 } };
    const cluster = new ClusterWorld();
    cluster.kill(await one(cluster, options));
    const first = await one(cluster, options);
    const client = await one(cluster, { cluster: { role: 'client' } });
    const queue = client.store!.queue('q');
    let uploads = 0;
    cluster.bucket.onRequest = (_, method, key) => {
      if (method === 'swap' && key.startsWith('archive/')) uploads++;
      return undefined;
    };
    let started = (_isFlushed: boolean): void => {};
    void queue.work(() => started(uploads > 0));
    const isFlushed = async () => {
      await cluster.run(client.store!.flush(() => {}));
      uploads = 0;
      return cluster.run(
        new Promise((resolve, reject) => {
          started = resolve;
          queue.push(1).catch(reject);
        }),
      );
    };
    expect(await isFlushed()).toBe(true);
    await one(cluster, options);
    await cluster.run(cluster.stop(first));
    await cluster.pass(4_000);
    expect(await isFlushed()).toBe(true);
    await cluster.pass(10_000);
    expect(await isFlushed()).toBe(false);
  });
});
