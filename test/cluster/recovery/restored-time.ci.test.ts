/** Every restore counts the time since its backup, and can turn access control off. */
import { describe, expect, test } from 'vitest';
import { bumpRevision } from '../../../src/kv/revision-bump.ts';
import { revisionsSince } from '../../../src/member/backup/restore-bumps.ts';
import {
  type RestoreMemberOptions,
  restoreMemberOn,
} from '../../../src/member/backup/restored-directory.ts';
import { partsOf } from '../../../src/store/backends/embedded/clustered.ts';
import { ClusterWorld, Replica, type ReplicaOptions } from '../rigs/cluster-world.ts';
import { add, established, one } from '../rigs/steps.ts';

const alone = { cluster: undefined, name: 'a' };

async function putKeys(cluster: ClusterWorld, { store }: Replica): Promise<void> {
  await cluster.run(store!.put('short', 'x', { ttlMs: 60_000 }));
  await cluster.run(store!.put('long', 'x', { ttlMs: 100_000 }));
}

function keysOf(cluster: ClusterWorld, { store }: Replica): Promise<unknown[]> {
  return cluster.run(Promise.all([store!.get('short'), store!.get('long')]));
}

async function backUp(cluster: ClusterWorld, { store }: Replica) {
  const chunks = await cluster.run(Array.fromAsync(store!.backup(), (bytes) => bytes.slice()));
  return {
    async *read() {
      yield* chunks;
    },
  };
}

/** Restores onto a new host, and starts a store there. */
async function restoreOn(
  cluster: ClusterWorld,
  restore: RestoreMemberOptions,
  options: ReplicaOptions = {},
): Promise<Replica> {
  const node = cluster.world.node(restore.name);
  await cluster.run(
    new Promise((resolve) =>
      node.run((ports) => resolve(restoreMemberOn(ports, restore, { bumper: bumpRevision }))),
    ),
  );
  node.crash({ power: 'kept' });
  return cluster.start({ ...alone, name: restore.name, ...options }, new Replica(node, {}));
}

/** As an earlier release allowed. */
function lockOut(cluster: ClusterWorld, { backend }: Replica): Promise<unknown> {
  const { kv } = backend!.served!;
  const enable = async () => {
    await kv.userAdd({ name: 'root', password: '', hashedPassword: '', noPassword: true });
    await kv.userGrantRole({ user: 'root', role: 'root' });
    await expect(kv.authEnable()).rejects.toThrow(/embeds this store/);
    expect(kv.accessControl).toBe(false);
    await partsOf(kv).proposer.propose({ type: 'auth', command: { type: 'auth-enable' } }, {});
  };
  return cluster.run(enable());
}

describe('a restore from a file', () => {
  test.each([
    ['counts the time in which the store was idle, too', {}, [undefined, 'x']],
    ['with keepTime resumes at the time of the backup', { keepTime: true }, ['x', 'x']],
  ])('%s', async (_, changes, expected) => {
    const cluster = new ClusterWorld();
    const old = await one(cluster, alone);
    await putKeys(cluster, old);
    await cluster.pass(40_000);
    // This logs a wall time, but no cluster time.
    await cluster.run(old.backend!.served!.kv.roleAdd('role'));
    const from = await backUp(cluster, old);
    await cluster.run(cluster.stop(old));
    await cluster.pass(30_000);
    const restored = await restoreOn(cluster, { from, name: 'a', ...changes });
    await cluster.run(restored.opened);
    expect(await keysOf(cluster, restored)).toEqual(expected);
  });

  test('counts from the last command if the header has no offset, alike on peers that restore at different times', async () => {
    const cluster = new ClusterWorld();
    const old = await one(cluster, alone);
    await putKeys(cluster, old);
    await cluster.pass(40_000);
    old.member!.backups.anchor = undefined;
    const from = await backUp(cluster, old);
    const bumpRevision = revisionsSince(0, old.ports!.clock.wallMs()) + 1;
    await cluster.run(cluster.stop(old));
    const peers = ['a', 'b', 'c'].map((name) => ({ name, address: `${name}:7001` }));
    const restored: Replica[] = [];
    for (const { name, address } of peers) {
      await cluster.pass(name === 'c' ? 0 : 15_000);
      const options = { peers, listen: '0.0.0.0:7001', advertise: address };
      restored.push(await restoreOn(cluster, { from, name, peers, bumpRevision }, options));
    }
    await cluster.run(Promise.all(restored.map(({ opened }) => opened)));
    for (const each of restored) expect(await keysOf(cluster, each)).toEqual([undefined, 'x']);
  });
});

describe('a restore from the bucket', () => {
  test.each([
    ['to an earlier time', true, false, [undefined, 'x']],
    ['to an earlier time, with keepTime', true, true, ['x', 'x']],
    ['of a sealed store, with keepTime', false, true, ['x', 'x']],
  ])('%s', async (_, isEarlier, keepTime, expected) => {
    const cluster = new ClusterWorld();
    const old = await one(cluster);
    await putKeys(cluster, old);
    await cluster.pass(5_000);
    const at = isEarlier && { atMs: Math.floor(old.ports!.clock.wallMs()) };
    await cluster.pass(5_000);
    await cluster.run(cluster.stop(old));
    await cluster.pass(60_000);
    await cluster.run(cluster.restore({ ...at, keepTime }));
    expect(await keysOf(cluster, await one(cluster))).toEqual(expected);
  });

  test('from a survivor', async () => {
    const cluster = new ClusterWorld();
    const [survivor, ...others] = await established(cluster, 3);
    await putKeys(cluster, survivor!);
    for (const replica of others) cluster.kill(replica);
    await cluster.pass(65_000);
    expect((await cluster.run(cluster.restore())).source).toBe('replica');
    cluster.kill(survivor!);
    expect(await keysOf(cluster, await one(cluster))).toEqual([undefined, 'x']);
  });

  test.each(['stop', 'kill'] as const)('frees a store that was locked out (%s)', async (end) => {
    const cluster = new ClusterWorld();
    const replicas = await established(cluster, 2);
    await add(cluster, replicas[0]!);
    await lockOut(cluster, replicas[0]!);
    await expect(add(cluster, replicas[0]!)).rejects.toMatchObject({ code: 'user-name-empty' });
    await cluster.pass(2_000);
    await cluster.run(Promise.all(replicas.map((replica) => cluster[end](replica))));
    await cluster.run(cluster.restore({ withoutAuth: true }));
    const restored = await one(cluster);
    expect(await add(cluster, restored)).toBe(2);
    expect(await cluster.run(restored.backend!.served!.kv.userList())).toEqual(['root']);
  });
});
