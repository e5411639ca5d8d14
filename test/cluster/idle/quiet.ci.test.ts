/** What idle replicas cost, and that resting makes nothing early, slow or unstable. See engine/pace.ts. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Peers } from '../../../src/engine/peers/peers.ts';
import { SimClock } from '../../../src/sim/sim-clock.ts';
import { SimStream } from '../../../src/sim/sim-stream.ts';
import type { WatchReceiver } from '../../../src/store/backends/backend.ts';
import { keyBytes } from '../../../src/store/backends/key-layout.ts';
import { json } from '../../../src/store.ts';
import { ClusterWorld, type Replica } from '../rigs/cluster-world.ts';

const options = { historyMs: 300_000, cluster: { recover: 'auto', probationMs: 0 } } as const;

/** Three replicas that have settled, each with a worker, a schedule, a subscriber and a cache. */
async function idleCluster(seed = 1) {
  onTestFinished(() => void vi.restoreAllMocks());
  // A cron schedule uses `Date`.
  const cluster = new ClusterWorld(seed, { trap: false });
  const replicas = await cluster.scaleUp(3, options);
  for (const { store } of replicas) {
    store!.schedule('nightly', '0 3 * * *', () => {});
    void store!.queue('mail').work(() => {});
    void store!.workflow('order').work(async () => {});
    store!.cache('pages', json(), { ttlMs: 600_000, staleMs: 60_000 });
    await cluster.run(store!.channel('news').subscribe().ready);
  }
  await cluster.until(() => cluster.voters.length === 3);
  await cluster.pass(8_000 + 37 * seed);
  return { cluster, replicas };
}

const groupOf = ({ member }: Replica) => member!.engine.replica(1)!;
const leaderOf = (replicas: Replica[]) => replicas.find((each) => groupOf(each).role === 'leader');
const paceOf = ({ member }: Replica) => member!.engine.paces.pace;

test('three idle replicas fire at most 60 timers and send at most 60 messages a second', async () => {
  const { cluster, replicas } = await idleCluster();
  for (let n = 0; n < 5; n++) {
    for (const { store } of replicas)
      store!.cache(`more${n}`, json(), { ttlMs: 600_000, staleMs: 60_000 });
    await cluster.pass(130);
  }
  const { after } = SimClock.prototype;
  let timers = 0;
  vi.spyOn(SimClock.prototype, 'after').mockImplementation(function (this: SimClock, ms, run) {
    return after.call(this, ms, () => {
      timers++;
      run();
    });
  });
  await cluster.pass(10_000);
  timers = 0;
  const writes = vi.spyOn(SimStream.prototype, 'write');
  const raftMessages = vi.spyOn(Peers.prototype, 'send');
  const calls = vi.spyOn(Peers.prototype, 'call');
  const seconds = 30;
  await cluster.pass(seconds * 1_000);
  const counts = {
    timers,
    writes: writes.mock.calls.length,
    messages: raftMessages.mock.calls.length + calls.mock.calls.length,
  };
  for (const [name, count] of Object.entries(counts)) {
    expect(count / seconds, name).toBeGreaterThan(10);
    expect(count / seconds, name).toBeLessThanOrEqual(60);
  }
});

test.each([1, 2])('a follower campaigns when its timeout ends (seed %d)', async (seed) => {
  const { cluster, replicas } = await idleCluster(seed);
  const leader = leaderOf(replicas)!;
  const followers = replicas.filter((each) => each !== leader);
  const ticks = Math.min(...followers.map((each) => groupOf(each).raft.core.electionTimeoutTicks));
  const sent = vi.spyOn(Peers.prototype, 'send');
  const hasSent = (type: string) => () =>
    sent.mock.calls.some(([, group, message]) => group === 1 && message.type === type);
  await cluster.until(hasSent('heartbeat-reply'));
  leader.node.pause();
  const pausedMs = cluster.world.nowMs;
  await cluster.until(hasSent('pre-vote'));
  // The heartbeat arrived between two ticks.
  expect(cluster.world.nowMs - pausedMs).toBeGreaterThan((ticks - 1) * 50 - 5);
  expect(cluster.world.nowMs - pausedMs).toBeLessThan(ticks * 50 + 5);
  await cluster.run(followers[0]!.store!.put('after', 'the pause'));
});

test('a killed leader is replaced without an election timeout', async () => {
  const { cluster, replicas } = await idleCluster();
  const leader = leaderOf(replicas)!;
  cluster.kill(leader);
  await cluster.until(() => leaderOf(cluster.running) !== undefined, 300);
});

test('an overloaded leader sends heartbeats at the full rate, and so keeps its term', async () => {
  const { cluster, replicas } = await idleCluster();
  const leader = leaderOf(replicas)!;
  const { term } = groupOf(leader).raft.core;
  const sent = vi.spyOn(Peers.prototype, 'send');
  for (const stallMs of [400, ...Array.from({ length: 20 }, () => 840)]) {
    leader.node.pause();
    await cluster.pass(stallMs);
    leader.node.resume();
    await cluster.pass(1_337);
    expect(paceOf(leader)).toBe('alert');
  }
  expect(sent.mock.calls.filter(([, , { type }]) => type === 'pre-vote')).toEqual([]);
  expect(groupOf(leader).raft.core.term).toBe(term);
});

test('a member rests again after a short stall, and after its peer has returned', async () => {
  const { cluster, replicas } = await idleCluster();
  const [first, second] = replicas as [Replica, Replica];
  first.node.pause();
  await cluster.pass(400);
  first.node.resume();
  await cluster.until(() => paceOf(first) === 'alert', 100);
  await cluster.until(() => paceOf(first) === 'idle', 15_000);
  cluster.kill(second);
  await cluster.until(() => paceOf(first) === 'alert', 100);
  await cluster.run(cluster.start({}, second).opened);
  await cluster.until(() => cluster.running.every((each) => paceOf(each) === 'idle'), 15_000);
});

test('members rest after one was replaced, and after one has crashed for good', async () => {
  const { cluster, replicas } = await idleCluster();
  const areIdle = () => cluster.running.every((each) => paceOf(each) === 'idle');
  await cluster.scaleUp(1, options);
  await cluster.run(cluster.stop(replicas[0]!));
  await cluster.until(areIdle, 15_000);
  await cluster.scaleUp(1, options);
  cluster.kill(replicas[1]!);
  await cluster.until(() => !areIdle(), 100);
  await cluster.until(areIdle, 120_000);
});

test('a watch reports its progress only after the store has changed', async () => {
  const { cluster, replicas } = await idleCluster();
  const { backend, store } = replicas[0]!;
  const received = vi.fn<WatchReceiver['received']>(() => true);
  const range = { key: keyBytes('quiet'), rangeEnd: new Uint8Array(), startRevision: 0 };
  backend!.watch(range, { received, ended: () => {} });
  await cluster.pass(1_000);
  received.mockClear();
  const revision = await cluster.run(store!.put('other', 'value'));
  await cluster.pass(4_000);
  expect(received.mock.calls).toEqual([[[], revision]]);
});

test('resting does not delay the durability marker of a lone write', async () => {
  const { cluster, replicas } = await idleCluster();
  const logs = replicas.map(({ member }) => member!.engine.log);
  for (let round = 0; round < 5; round++) {
    await cluster.pass(1_060);
    await cluster.run(replicas[0]!.store!.put('key', 'value'));
    expect(logs.some((log) => log.needsTick)).toBe(true);
    await cluster.until(() => logs.every((log) => !log.needsTick), 2 * 50 + 20);
  }
});

test.each([2, 3])('%d idle voters keep their votes with a short failAfterMs', async (count) => {
  const cluster = new ClusterWorld();
  await cluster.scaleUp(count, { cluster: { probationMs: 0, failAfterMs: 500 } });
  // Without sessions, the groups quiesce, and no heartbeat shows that a member is alive.
  await cluster.pass(30_000);
  expect(cluster.lines.filter((line) => line.includes('failed'))).toEqual([]);
});

test('a paused follower is found silent on time, although reports are rare', async () => {
  const { cluster, replicas } = await idleCluster();
  const coordinator = replicas.find(({ member }) => member!.engine.replica(0)!.role === 'leader')!;
  const paused = replicas.find((each) => each !== coordinator && each !== leaderOf(replicas))!;
  const silent = async () => {
    const { roles } = (await cluster.run(coordinator.member!.clusterStatus()))!;
    return roles.filter(({ responding }) => !responding);
  };
  paused.node.pause();
  await cluster.pass(2_400);
  expect(await silent()).toEqual([]);
  await cluster.pass(900);
  expect(await silent()).toHaveLength(1);
});
