/** The sentences of the safety arguments that need a running cluster. Each test fails without its guard. */
import { describe, expect, test, vi } from 'vitest';
import { recordKey } from '../../../src/cluster/record/record.ts';
import { SYSTEM_GROUP } from '../../../src/engine/ids.ts';
import { putRequest, rangeRequest } from '../../../src/mvcc/make-request.ts';
import { ClusterWorld, type Replica } from '../rigs/cluster-world.ts';
import { add, one } from '../rigs/steps.ts';

const leaseMs = 3_000;
const auto = { sessionTtlMs: 2_000, cluster: { recover: 'auto', leaseMs } } as const;
const key = new Uint8Array([1]);

const leaderOf = ({ running }: ClusterWorld): Replica =>
  running.find(({ member }) => member?.engine.replica(SYSTEM_GROUP)?.role === 'leader')!;
const namesOf = (replicas: readonly Replica[]) => replicas.map(({ name }) => name);
const obstacleOf = ({ member }: Replica) => member!.manager!.obstacle();
const without = (replicas: readonly Replica[], one: Replica) =>
  replicas.filter((each) => each !== one);

describe('the lease', () => {
  test('is not renewed by a leader that has lost its quorum without knowing it', async () => {
    const cluster = new ClusterWorld();
    const all = await cluster.scaleUp(3, { cluster: { recover: 'auto', leaseMs: 600 } });
    const leader = leaderOf(cluster);
    const others = namesOf(without(all, leader));
    cluster.world.network.partition([leader.name], others);
    for (const name of others) cluster.bucket.cutOff.add(name);
    // A renewal whose quorum was confirmed before the partition may still arrive.
    await cluster.pass(70);
    const { renewals } = cluster.record!.lease!;
    await cluster.pass(550);
    expect(cluster.record!.lease!.renewals).toBe(renewals);
  });

  test('ends a tenth early, counted from before the request that renewed it', async () => {
    const cluster = new ClusterWorld();
    const replica = await one(cluster, auto);
    // The response to the last renewal takes a third of the lease.
    const writtenMs = await cluster.run(
      new Promise<number>((resolve) => {
        cluster.bucket.onRequest = (_, method, object) => {
          if (method !== 'swap' || object !== recordKey) return;
          cluster.bucket.cutOff.add('*');
          replica.node.pause();
          resolve(cluster.world.nowMs);
        };
      }),
    );
    await cluster.pass(leaseMs / 3);
    replica.node.resume();
    await cluster.until(() => obstacleOf(replica) !== undefined);
    expect(cluster.world.nowMs - writtenMs).toBeGreaterThan(0.85 * leaseMs);
    expect(cluster.world.nowMs - writtenMs).toBeLessThan(0.9 * leaseMs + 30);
  });

  test("is counted from before a member's request, however late the response", async () => {
    const cluster = new ClusterWorld();
    const all = await cluster.scaleUp(3, auto);
    const leader = leaderOf(cluster);
    const [follower] = without(all, leader) as [Replica];
    const manager = leader.member!.manager!;
    const answer = manager.answer.bind(manager);
    vi.spyOn(manager, 'answer').mockImplementation(async (request) => {
      const response = await answer(request);
      if (new TextDecoder().decode(request).includes('"lease"')) await cluster.sleep(700);
      return response;
    });
    await cluster.pass(leaseMs);
    expect(obstacleOf(follower)).toBeUndefined();
    cluster.bucket.cutOff.add('*');
    await cluster.until(() => obstacleOf(leader) !== undefined);
    await cluster.pass(30);
    expect(obstacleOf(follower)).toContain('renew its lease');
  });

  test('is checked before a call starts', async () => {
    const cluster = new ClusterWorld();
    const replica = await one(cluster, auto);
    cluster.bucket.cutOff.add('*');
    await cluster.until(() => obstacleOf(replica) !== undefined);
    const { kv } = replica.backend!.served!;
    const put = kv.put(putRequest(key, key));
    await expect(cluster.run(put)).rejects.toMatchObject({ maybeApplied: false });
    cluster.bucket.cutOff.clear();
    await cluster.until(() => obstacleOf(replica) === undefined);
    expect((await cluster.run(kv.range(rangeRequest(key)))).kvs).toEqual([]);
  });

  test('is checked again before a call responds', async () => {
    const cluster = new ClusterWorld();
    const replica = await one(cluster, auto);
    const { kv } = replica.backend!.served!;
    const put = kv.put(putRequest(key, key));
    const outcome = put.catch((error: unknown) => error);
    cluster.bucket.cutOff.add('*');
    replica.node.pause();
    await cluster.pass(leaseMs);
    replica.node.resume();
    expect(await cluster.run(outcome)).toMatchObject({ code: 'no-leader', maybeApplied: true });
  });

  test('is watched from after the read that showed its renewal', async () => {
    const cluster = new ClusterWorld();
    const old = await one(cluster, auto);
    const fresh = cluster.start(auto);
    cluster.world.network.partition([old.name], [fresh.name]);
    await cluster.until(() => cluster.lines.some((line) => line.includes('reaches no member')));
    // The reads are on their way for two seconds, and the last renewal arrives just before them.
    cluster.bucket.heldUntilMs.set(fresh.name, cluster.world.nowMs + 2_000);
    await cluster.pass(1_400);
    const { renewals } = cluster.record!.lease!;
    await cluster.until(() => cluster.record!.lease!.renewals > renewals);
    cluster.kill(old);
    const renewedMs = cluster.world.nowMs;
    await cluster.until(() => cluster.record!.lease!.isRevoked === true);
    expect(cluster.world.nowMs - renewedMs).toBeGreaterThan(leaseMs);
  });

  test('does not expire when a wall clock jumps', async () => {
    const cluster = new ClusterWorld();
    cluster.kill(await one(cluster, auto));
    const { node } = cluster.start(auto);
    for (let jumps = 0; jumps < 10; jumps++) {
      await cluster.pass(leaseMs / 12);
      node.clocks.jumpWall(1_000);
    }
    expect(cluster.record!.lease!.isRevoked).toBeUndefined();
  });

  test('leaves no restored session alive in the next cluster', async () => {
    const cluster = new ClusterWorld();
    const old = await one(cluster, { ...auto, sessionTtlMs: 20_000 });
    await cluster.run(old.store!.lock('l', () => old.store!.flush(() => {})));
    const sessions = ({ backend }: Replica) => cluster.run(backend!.served!.kv.leases());
    expect(await sessions(old)).toHaveLength(1);
    cluster.kill(old);
    expect(await sessions(await one(cluster, auto))).toEqual([]);
  });
});

describe('two voters', () => {
  test('are named only after every group has adopted them', async () => {
    const cluster = new ClusterWorld();
    const first = await one(cluster);
    const { engine } = first.member!;
    const confirm = engine.barriers.confirm.bind(engine.barriers);
    const proofs = vi
      .spyOn(engine.barriers, 'confirm')
      .mockImplementation((revision) => confirm(revision).filter((id) => id === SYSTEM_GROUP));
    cluster.start();
    await cluster.until(() => engine.system.roles?.voters?.length === 2);
    await cluster.pass(1_000);
    expect(cluster.record!.pair).toBeUndefined();
    proofs.mockRestore();
    await cluster.until(() => cluster.record!.pair !== undefined);
  });

  test('are the voters of a group that is created later', async () => {
    const cluster = new ClusterWorld();
    const [{ member }] = (await cluster.scaleUp(2)) as [Replica];
    await cluster.run(member!.proposeSystem({ type: 'add-group', name: 'late', voters: [1] }));
    const late = member!.engine.system.state.groups.find(({ name }) => name === 'late');
    expect(late!.voters).toEqual(cluster.record!.pair);
  });

  test('exchange no Raft message once one stands in for the other', async () => {
    const cluster = new ClusterWorld();
    const both = await cluster.scaleUp(2);
    const loser = leaderOf(cluster);
    const [winner] = without(both, loser) as [Replica];
    cluster.bucket.cutOff.add('*');
    const { engine } = winner.member!;
    const received = vi.spyOn(engine.replica(SYSTEM_GROUP)!, 'step');
    engine.messages.standIn.evict(loser.member!.id);
    await cluster.pass(20);
    const sent = vi.spyOn(loser.member!.engine.replica(SYSTEM_GROUP)!, 'step');
    await cluster.pass(500);
    const types = ({ mock }: typeof sent) => mock.calls.map(([{ type }]) => type);
    expect(types(received)).not.toContain('heartbeat');
    expect(types(sent).filter((type) => /heartbeat|append/.test(type))).toEqual([]);
  });

  test('finish a takeover although the loser is back', async () => {
    const cluster = new ClusterWorld();
    const [winner, loser] = (await cluster.scaleUp(2)) as [Replica, Replica];
    const { id } = loser.member!;
    cluster.bucket.cutOff.add(loser.name);
    cluster.world.network.partition([winner.name], [loser.name]);
    cluster.bucket.onRequest = (_, method, object) => {
      if (method !== 'swap' || object !== recordKey) return undefined;
      cluster.bucket.cutOff.add('*');
      return 'lost';
    };
    await cluster.until(() => cluster.record!.takeover !== undefined);
    cluster.bucket.onRequest = undefined;
    cluster.world.network.heal();
    expect([await add(cluster, loser), await add(cluster, winner)]).toEqual([1, 2]);
    cluster.bucket.cutOff.clear();
    await cluster.until(() => winner.member!.engine.messages.standIn.replaces(id), 10_000);
    expect([await add(cluster, winner), await add(cluster, loser)]).toEqual([3, 4]);
  });

  test('do not take over with a log that has lost its tail', async () => {
    const cluster = new ClusterWorld();
    const [survivor, other] = (await cluster.scaleUp(2)) as [Replica, Replica];
    const isSuspect = vi.spyOn(survivor.member!.engine.log, 'isSuspect').mockReturnValue(true);
    cluster.kill(other);
    await cluster.pass(5_000);
    expect(cluster.record!.epoch).toBe(1);
    isSuspect.mockRestore();
    expect(await add(cluster, survivor)).toBe(1);
  });
});

describe('the last member', () => {
  test('acknowledges no write that the sealed backup lacks', async () => {
    const cluster = new ClusterWorld();
    const last = await one(cluster);
    const { store } = await one(cluster, { cluster: { role: 'client' } });
    let acknowledged = 0;
    const writing = async () => {
      for (;;) acknowledged = await store!.counter('n').add(1, { timeoutMs: 100 });
    };
    const ended = writing().catch((error) => error.code);
    await cluster.pass(50);
    await cluster.run(cluster.stop(last));
    expect(await cluster.run(ended)).toBe('timeout');
    expect(await add(cluster, await one(cluster))).toBeGreaterThan(acknowledged);
  });

  test('has stopped serving when it seals the record', async () => {
    const cluster = new ClusterWorld();
    const last = await one(cluster);
    const { kv } = last.backend!.served!;
    const reads: Promise<unknown>[] = [];
    cluster.bucket.onRequest = (_, method, object) => {
      if (method === 'swap' && object === recordKey)
        reads.push(kv.range(rangeRequest(key)).catch((error) => error.code));
      return undefined;
    };
    await cluster.run(cluster.stop(last));
    expect(await cluster.run(reads.at(-1)!)).toBe('server-stopped');
  });
});

describe('flush()', () => {
  const lazy = { cluster: { backupEveryMs: 3_600_000 } };

  test('does not rely on an upload that began before the call', async () => {
    const cluster = new ClusterWorld();
    const member = await one(cluster, lazy);
    const client = await one(cluster, { cluster: { role: 'client' } });
    await add(cluster, member);
    cluster.bucket.heldUntilMs.set(member.name, cluster.world.nowMs + 300);
    const earlier = member.store!.flush(() => {}).catch((error: unknown) => error);
    await cluster.pass(100);
    await add(cluster, client);
    await cluster.run(client.store!.flush(() => {}));
    expect(await cluster.run(earlier)).toBeUndefined();
    for (const replica of [member, client]) cluster.kill(replica);
    await cluster.run(cluster.restore());
    expect(await add(cluster, await one(cluster))).toBe(3);
  });

  test('cannot complete in a cluster that is being recovered', async () => {
    const cluster = new ClusterWorld();
    const old = await one(cluster, { cluster: { ...lazy.cluster, ...auto.cluster } });
    await add(cluster, old);
    const { objects } = cluster.bucket.memory;
    const prefix = `archive/${cluster.record!.archive}/`;
    const archived = () => [...objects].filter(([name]) => name.startsWith(prefix));
    // Its upload arrives after the recovery has read the backup.
    const arrivesMs = cluster.world.nowMs + 3 * leaseMs;
    cluster.bucket.heldUntilMs.set(old.name, arrivesMs);
    const outcome = old.store!.flush(() => {}, { timeoutMs: 500 }).catch((error) => error.code);
    expect(await cluster.run(outcome)).toBe('timeout');
    cluster.kill(old);
    await one(cluster, auto);
    const before = archived();
    expect([before.length > 0, cluster.world.nowMs < arrivesMs]).toEqual([true, true]);
    await cluster.pass(3 * leaseMs);
    expect(archived()).toEqual(before);
  });

  test('does not resolve while the uploader lacks an acknowledged write', async () => {
    const cluster = new ClusterWorld();
    const all = await cluster.scaleUp(3, lazy);
    const uploader = leaderOf(cluster);
    const [writer] = without(all, uploader) as [Replica];
    const { id } = uploader.member!.engine.system.state.groups[0]!;
    const group = ({ member }: Replica) => member!.engine.replica(id)!;
    group(writer).step({ type: 'transfer-leadership', target: writer.member!.id });
    await cluster.until(() => group(writer).role === 'leader');
    group(uploader).isHeld = true;
    await add(cluster, writer);
    await expect(
      cluster.run(writer.store!.flush(() => {}, { timeoutMs: 500 })),
    ).rejects.toMatchObject({
      code: 'timeout',
    });
  });
});
