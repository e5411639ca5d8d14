/** By default, the store never waits for an operator while the record names whoever has every write. */
import { describe, expect, test } from 'vitest';
import type { Manager } from '../../../src/cluster/member/manager.ts';
import { recordKey } from '../../../src/cluster/record/record.ts';
import { SYSTEM_GROUP } from '../../../src/engine/ids.ts';
import { ClusterWorld, type Replica } from '../rigs/cluster-world.ts';
import { add, established, one, voterNames } from '../rigs/steps.ts';

/** Calls `act` just before the nth request from now on that changes the record takes effect. */
function atRecordWrite(cluster: ClusterWorld, nth: number, act: () => void): void {
  let writes = 0;
  cluster.bucket.onRequest = (_, method, key) => {
    if (method === 'swap' && key === recordKey && ++writes === nth) act();
    return undefined;
  };
}

describe('a start from a sealed backup', () => {
  test.each(['a new bucket', 'a sealed store'])(
    'on %s survives a crash before any bucket request up to the confirmation',
    async (start) => {
      const cluster = new ClusterWorld();
      if (start === 'a sealed store') {
        const first = await one(cluster);
        await add(cluster, first);
        await cluster.run(cluster.stop(first));
      }
      let crashes = 0;
      for (let hasConfirmed = false; !hasConfirmed; crashes++) {
        const replica = cluster.start();
        let requests = 0;
        cluster.bucket.onRequest = (host, method, key) => {
          if (host !== replica.name) return undefined;
          const isConfirming = cluster.record?.claim?.name.startsWith(`${host}-`) === true;
          hasConfirmed ||= isConfirming && method === 'swap' && key === recordKey;
          if (++requests > 2 * crashes && !hasConfirmed) cluster.kill(replica);
          return undefined;
        };
        await cluster.until(() => replica.isGone || replica.store !== undefined);
      }
      expect(crashes).toBeGreaterThan(5);
      expect(await add(cluster, cluster.running[0]!)).toBe(start === 'a new bucket' ? 1 : 2);
      expect(cluster.foundings).toHaveLength(1);
    },
  );

  test.each([1, 2])('leaves it sealed after SIGTERM during record write %i', async (nth) => {
    const cluster = new ClusterWorld();
    const first = await one(cluster);
    await add(cluster, first);
    await cluster.run(cluster.stop(first));
    const second = cluster.start();
    atRecordWrite(cluster, nth, () => void cluster.stop(second));
    await cluster.until(() => second.isGone);
    expect(cluster.record!.state).toBe('sealed');
    expect(await add(cluster, await one(cluster))).toBe(2);
  });

  test('replaces a claim whose holder is paused, and that holder then joins', async () => {
    const cluster = new ClusterWorld();
    await cluster.run(cluster.stop(await one(cluster)));
    const paused = cluster.start();
    atRecordWrite(cluster, 1, () => paused.node.pause());
    await cluster.until(() => cluster.record!.claim !== undefined);
    expect(await add(cluster, await one(cluster))).toBe(1);
    paused.node.resume();
    await cluster.run(paused.opened);
    expect([await add(cluster, paused), cluster.record!.epoch]).toEqual([2, 2]);
  });

  test.each([
    ['a flipped bit', '"sealed":', '"sealee":'],
    ['a lost source', /"sealed":.*?\]/, '"x":{"y":[]'],
  ])('never starts an empty store after %s in the record', async (_, from, to) => {
    const cluster = new ClusterWorld();
    await cluster.run(cluster.stop(await one(cluster)));
    const { objects } = cluster.bucket.memory;
    const text = new TextDecoder().decode(objects.get(recordKey)!.bytes).replace(from, to);
    objects.set(recordKey, { bytes: new TextEncoder().encode(text), version: 'edited' });
    await expect(cluster.run(cluster.start().opened)).rejects.toMatchObject({
      code: 'backup-damaged',
      message: expect.stringContaining('quorate restore --bucket BUCKET --force'),
    });
  });

  test('refuses to replace a directory that took writes without `cluster` after its seal', async () => {
    const cluster = new ClusterWorld();
    const first = await one(cluster, { name: 'a' });
    await cluster.run(cluster.stop(first));
    const plain = cluster.start({ cluster: undefined }, first);
    await cluster.run(plain.opened);
    await add(cluster, plain);
    await cluster.run(cluster.stop(plain));
    await one(cluster);
    await expect(cluster.run(cluster.start({ cluster: {} }, plain).opened)).rejects.toMatchObject({
      code: 'wrong-cluster',
      message: expect.stringContaining('quorate backup --data'),
    });
    const again = cluster.start({ cluster: undefined }, plain);
    await cluster.run(again.opened);
    expect(await add(cluster, again)).toBe(2);
  });
});

describe('between one voter and two', () => {
  test.each([0, 1].flatMap((leaving) => [0, 15, 30, 45, 60, 80, 120].map((ms) => [leaving, ms])))(
    'the other continues if replica %i is killed %i ms into close()',
    async (leaving, afterMs) => {
      const cluster = new ClusterWorld(afterMs);
      const both = [await one(cluster), await one(cluster)];
      await add(cluster, both[leaving]!);
      void cluster.stop(both[leaving]!);
      await cluster.pass(afterMs);
      cluster.kill(both[leaving]!);
      expect(await add(cluster, both[1 - leaving]!)).toBe(2);
    },
  );

  test('the first continues if the second is killed before the pair is recorded', async () => {
    const cluster = new ClusterWorld();
    const first = await one(cluster);
    const second = cluster.start();
    await cluster.until(() => first.member!.members().filter((m) => m.role === 'voter').length > 1);
    expect(cluster.record!.pair).toBeUndefined();
    cluster.kill(second);
    expect(await add(cluster, first)).toBe(1);
  });

  test('with `voters: 1`, the vote passes to a standby', async () => {
    const cluster = new ClusterWorld();
    const first = await one(cluster, { cluster: { voters: 1 } });
    const second = await one(cluster, { cluster: { voters: 1 } });
    await add(cluster, first);
    await cluster.run(cluster.stop(first));
    expect([await add(cluster, second), cluster.record!.epoch]).toEqual([2, 1]);
  });
});

describe('close()', () => {
  const occupy = (cluster: ClusterWorld, { store, name }: Replica) =>
    cluster.run(new Promise((held) => void store!.lock(name, () => new Promise(() => held(0)))));

  test('gives the vote away before it drains', async () => {
    const cluster = new ClusterWorld();
    const old = await cluster.scaleUp(3);
    const fresh = await cluster.scaleUp(3);
    for (const replica of old) await occupy(cluster, replica);
    for (const { store } of old) void store!.close({ drainMs: 20_000 });
    await cluster.pass(3_000);
    expect(await add(cluster, old[0]!)).toBe(1);
    for (const replica of old) cluster.kill(replica);
    expect(await add(cluster, fresh[0]!)).toBe(2);
  });

  test('seals only after the last replica has drained', async () => {
    const cluster = new ClusterWorld();
    const last = await one(cluster);
    await occupy(cluster, last);
    const closing = last.store!.close({ drainMs: 2_000, graceMs: 0 });
    await cluster.pass(1_500);
    await add(cluster, last);
    await cluster.run(closing);
    expect(await add(cluster, await one(cluster))).toBe(2);
  });

  test('rejects waiting calls only after the seal', async () => {
    const cluster = new ClusterWorld();
    const [leader, waiter] = (await cluster.scaleUp(2)) as [Replica, Replica];
    await cluster.run(cluster.stop(leader));
    const store = waiter.store!;
    const state = (call: Promise<unknown>) =>
      call.catch((error) => `${error.code} when ${cluster.record!.state}`);
    const forever = ({ signal }: { signal: AbortSignal }) =>
      new Promise((resolve) => signal.addEventListener('abort', resolve));
    void store.lock('slow', () => cluster.sleep(3_000));
    void store.lead('l', forever);
    void store.lock('l', forever);
    await cluster.pass(100);
    const writing = async () => {
      for (;;) await store.counter('c').add();
    };
    const calls = [store.lead('l', forever), store.lock('l', forever), writing()].map(state);
    await cluster.pass(100);
    await cluster.run(store.close());
    expect(await cluster.run(Promise.all(calls))).toEqual(Array(3).fill('closing when sealed'));
  });

  test('does not keep a handler waiting for the rejection of its own call', async () => {
    const cluster = new ClusterWorld();
    const [holder, { store }] = (await cluster.scaleUp(2)) as [Replica, Replica];
    await occupy(cluster, holder);
    void store!.lock('outer', () => store!.lock(holder.name, () => {}));
    await cluster.pass(100);
    await cluster.run(store!.close({ graceMs: 30_000, drainMs: 0 }), 2_000);
    expect(await cluster.roles()).toBe('1+0+0');
  });
});

describe('probation', () => {
  test.each([1, 2])('%i established replicas outlive a release that crashes', async (count) => {
    const cluster = new ClusterWorld();
    const old = await established(cluster, count, { host: 'a' });
    const release = await cluster.scaleUp(2, { cluster: { probationMs: 30_000 } });
    expect(await cluster.roles()).toBe(`${count + 1}+1+0`);
    for (const replica of release) cluster.kill(replica);
    expect(await add(cluster, old[0]!)).toBe(1);
  });

  test('lets one old replica be killed once a new one is ready', async () => {
    const cluster = new ClusterWorld();
    const [old] = await established(cluster, 1);
    const release = await cluster.scaleUp(2);
    cluster.kill(old!);
    expect(await add(cluster, release[0]!)).toBe(1);
  });

  test('ends after probationMs', async () => {
    const cluster = new ClusterWorld();
    const old = await established(cluster, 3, { zone: 'a' });
    const fresh = await one(cluster, { cluster: { zone: 'b', probationMs: 3_000 } });
    await cluster.pass(2_000);
    expect(voterNames(cluster)).toEqual(old.map(({ name }) => name));
    await cluster.pass(2_000);
    expect(voterNames(cluster)).toContain(fresh.name);
  });
});

describe.each(['manual', 'auto'] as const)('revoked credentials with recover: %s', (recover) => {
  const options = { cluster: { recover, leaseMs: 2_000 } };

  test.each([1, 2, 3])('a deploy replaces %i replicas', async (count) => {
    const cluster = new ClusterWorld();
    const old = await cluster.scaleUp(count, options);
    await add(cluster, old[0]!);
    for (const { name } of old) cluster.bucket.cutOff.add(name);
    await cluster.pass(3_000);
    for (const [at, replica] of old.entries()) {
      const fresh = await one(cluster, options);
      expect(await add(cluster, fresh)).toBe(at + 2);
      await cluster.run(fresh.store!.flush(() => {}));
      await cluster.run(cluster.stop(replica));
    }
    expect(cluster.record).toMatchObject({ epoch: 1, restores: 0 });
  });

  test('a deploy replaces a cluster that has no room for another member', async () => {
    const cluster = new ClusterWorld();
    const full = { cluster: { ...options.cluster, standbys: 0 } };
    const old = await cluster.scaleUp(4, full);
    for (const { name } of old) cluster.bucket.cutOff.add(name);
    await cluster.pass(12_000);
    expect(await cluster.roles()).toBe('3+0+1');
    for (const [at, replica] of old.entries()) {
      const fresh = await one(cluster, full);
      await cluster.pass(3_000);
      expect(await add(cluster, fresh)).toBe(at + 1);
      await cluster.run(cluster.stop(replica));
    }
    await cluster.pass(4_000);
    expect(await cluster.roles()).toBe('3+0+1');
    expect(cluster.record).toMatchObject({ epoch: 1, restores: 0 });
  });
});

test('the pair stays recorded while the standby that is due to vote is stalled', async () => {
  const cluster = new ClusterWorld();
  const options = { cluster: { probationMs: 4_000 } };
  const old = await one(cluster, options);
  await cluster.pass(4_000);
  const endsMs = cluster.world.nowMs + 4_000;
  const partner = await one(cluster, options);
  const standby = await one(cluster, options);
  await cluster.pass(endsMs - 100 - cluster.world.nowMs);
  standby.node.pause();
  await cluster.pass(800);
  expect(cluster.record!.pair).toHaveLength(2);
  cluster.kill(old);
  standby.node.resume();
  expect(await add(cluster, partner)).toBe(1);
});

test.each(['manual', 'auto'] as const)(
  'with recover: %s, a member that died while sealing resumes beside its returning standbys',
  async (recover) => {
    const cluster = new ClusterWorld();
    const last = await one(cluster, { cluster: { recover, voters: 1 } });
    const standbys = await cluster.scaleUp(2, last.options);
    await add(cluster, last);
    for (const standby of standbys) cluster.kill(standby);
    const { stopped } = (last.member!.manager as Manager).member;
    void cluster.stop(last);
    await cluster.until(() => stopped.aborted);
    cluster.kill(last);
    const options = { cluster: { recover } };
    const back = standbys.map((each) => cluster.start(options, each));
    await cluster.pass(1_000);
    expect(cluster.record!.state).toBe('running');
    back.push(cluster.start(options, last));
    await cluster.run(Promise.all(back.map(({ opened }) => opened)));
    expect([await add(cluster, back[0]!), cluster.record!.restores]).toEqual([2, 0]);
  },
);

test('rolling back the replica with valid credentials leaves the old one working', async () => {
  const cluster = new ClusterWorld();
  const old = await one(cluster);
  cluster.bucket.cutOff.add(old.name);
  await cluster.run(cluster.stop(await one(cluster)));
  expect(await add(cluster, old)).toBe(1);
});

test.each(['manual', 'auto'] as const)(
  'with recover: %s, a cluster counts as down if only the system group has kept its quorum',
  async (recover) => {
    const cluster = new ClusterWorld();
    const [survivor, ...others] = await cluster.scaleUp(3, {
      cluster: { recover, leaseMs: 2_000 },
    });
    // The store's group keeps its voters, while the system group moves to the survivor.
    const { engine } = survivor!.member!;
    const store = engine.system.state.groups[0]!.id;
    for (const { member } of cluster.running) member!.engine.replica(store)!.isFrozen = true;
    for (const replica of others) void cluster.stop(replica);
    await cluster.until(() => engine.replica(SYSTEM_GROUP)!.raft.core.isOnlyVoter);
    for (const replica of others) cluster.kill(replica);
    if (recover === 'manual') {
      const advice = /the cluster has no quorum.* quorate restore --bucket/;
      await cluster.until(() => cluster.lines.some((line) => advice.test(line)));
      expect((await cluster.run(cluster.restore())).source).toBe('replica');
    } else
      expect(await cluster.run(survivor!.store!.counter('n').add(1, { timeoutMs: 30_000 }))).toBe(
        1,
      );
  },
);
