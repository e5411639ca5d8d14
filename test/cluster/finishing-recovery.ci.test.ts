/** A recovery finishes despite restarts, bucket errors, jumping clocks and jobs that crash the process. */
import { describe, expect, test } from 'vitest';
import { ClusterWorld, type Replica } from './cluster-world.ts';
import { add, one } from './steps.ts';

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
