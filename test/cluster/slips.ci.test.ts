/** A slip in the configuration either works, or fails before readiness and names the option. */
import { describe, expect, test } from 'vitest';
import type { ClusterOptions } from '../../src/cluster/options.ts';
import { ClusterWorld, type Replica, type ReplicaOptions } from './cluster-world.ts';
import { SimulatedBucket } from './simulated-bucket.ts';
import { add, one } from './steps.ts';

const usual = { encryptionKey: 'first' };
/** For each option: a valid value that differs from the usual one, and a mistyped one. */
const values: Record<Exclude<keyof ClusterOptions, 'bucket'>, readonly [unknown, unknown]> = {
  dns: ['web', 7400],
  role: ['auto', 'Client'],
  voters: [1, '3'],
  standbys: [0, 1.5],
  zone: ['b', 1],
  host: ['other', {}],
  encryptionKey: ['second', 1],
  retentionMs: [0, '1d'],
  failAfterMs: [1_500, -1],
  forgetAfterMs: [0, Number.NaN],
  leaveTimeoutMs: [5_000, '20s'],
  probationMs: [0, '30s'],
  recover: ['auto', true],
  leaseMs: [1_000, 30],
  backupEveryMs: [10, 0],
};
const slips = (changed: unknown, mistyped: unknown) => [undefined, '', null, mistyped, changed];
const rows: (readonly [string, unknown, ReplicaOptions])[] = [
  ...Object.entries(values).flatMap(([name, [changed, mistyped]]) =>
    slips(changed, mistyped).map(
      (value) => [name, value, { cluster: { ...usual, [name]: value } }] as const,
    ),
  ),
  ...[undefined, '', null].map(
    (bucket) => ['bucket', bucket, { cluster: { ...usual, bucket } }] as const,
  ),
  ...slips('other', true).map((secret) => ['secret', secret, { cluster: usual, secret }] as const),
  ...['', null, 'yes', {}].map((tls) => ['tls', tls, { cluster: usual, tls }] as const),
] as never;

/** Resolves to the replica if it became ready. Otherwise its error must name the option. */
async function attempt(cluster: ClusterWorld, name: string, options: ReplicaOptions) {
  const replica = cluster.start(options);
  const error = await cluster.run(replica.opened).then(
    () => undefined,
    (thrown: Error) => thrown,
  );
  if (error === undefined) return replica;
  expect(error).toMatchObject({ code: expect.any(String), message: expect.stringContaining(name) });
  cluster.kill(replica);
  return undefined;
}

/** Stops the last replica, and expects a new one to have every write. */
async function expectWhole(cluster: ClusterWorld, last: Replica, writes: number): Promise<void> {
  await cluster.run(last.store!.flush());
  await cluster.run(cluster.stop(last));
  expect(await add(cluster, await one(cluster, last.options))).toBe(writes + 1);
}

test('a slip on the first start works, or names the option', async () => {
  const accepted: string[] = [];
  for (const [name, value, options] of rows) {
    const cluster = new ClusterWorld();
    const replica = await attempt(cluster, name, options);
    if (replica === undefined) continue;
    accepted.push(`${name}: ${value}`);
    await add(cluster, replica);
    await expectWhole(cluster, replica, 1);
  }
  expect(accepted).toContain('encryptionKey: second');
  expect(accepted).not.toContain('secret: null');
});

test('a slip in a deploy that is rolled back loses nothing, and leaves the backup working', async () => {
  const cluster = new ClusterWorld();
  let good = await one(cluster, { cluster: usual });
  let writes = 0;
  const rejected: string[] = [];
  for (const [name, value, options] of rows) {
    const slipped = await attempt(cluster, name, options);
    if (slipped === undefined) {
      rejected.push(`${name}: ${value}`);
      continue;
    }
    await cluster.run(cluster.stop(good));
    expect(await add(cluster, slipped)).toBe(++writes);
    await cluster.run(slipped.store!.flush());
    good = await one(cluster, { cluster: usual });
    await cluster.run(cluster.stop(slipped));
  }
  expect(rejected).toEqual(
    expect.arrayContaining(['encryptionKey: second', 'encryptionKey: undefined', 'secret: other']),
  );
  expect(cluster.foundings).toHaveLength(1);
  await expectWhole(cluster, good, writes);
});

describe('encryption keys', () => {
  const withKeys = (encryptionKey?: string[]) => ({ cluster: { encryptionKey } });

  test.each([
    ['added', undefined, ['new']],
    ['rotated', ['old'], ['new', 'old']],
  ])('that are %s take effect only once every member has them', async (_, before, after) => {
    const cluster = new ClusterWorld();
    const old = await one(cluster, withKeys(before));
    // The new replica becomes the coordinator while another old one is a member.
    const fresh = await one(cluster, withKeys(after));
    const second = await one(cluster, withKeys(before));
    await cluster.run(cluster.stop(old));
    await add(cluster, fresh);
    await cluster.run(fresh.store!.flush());
    await cluster.run(cluster.stop(fresh));
    await expectWhole(cluster, second, 1);

    const next = await one(cluster, withKeys(after));
    await cluster.run(cluster.stop(cluster.running[0]!));
    await add(cluster, next);
    await cluster.pass(3_000);
    expect(await attempt(cluster, 'encryptionKey', withKeys(before))).toBeUndefined();
    await one(cluster, withKeys(['new']));
  });

  test('are checked before a member resumes on its volume', async () => {
    const cluster = new ClusterWorld();
    const first = await one(cluster, withKeys(['old']));
    cluster.kill(first);
    await expect(cluster.run(cluster.start(withKeys(['new']), first).opened)).rejects.toMatchObject(
      {
        code: 'wrong-secret',
        details: { setting: 'cluster.encryptionKey' },
      },
    );
  });
});

describe('a copy of the bucket', () => {
  const copyFor = (cluster: ClusterWorld, { ports }: Replica) => {
    const copy = new SimulatedBucket(cluster.world);
    for (const [key, object] of cluster.bucket.memory.objects) copy.memory.objects.set(key, object);
    return copy.of('copy', ports!.clock);
  };

  test.each(['auto', 'client'] as const)('is rejected for the role %s', async (role) => {
    const cluster = new ClusterWorld();
    const bucket = copyFor(cluster, await one(cluster));
    expect(await attempt(cluster, 'cluster.bucket', { cluster: { bucket, role } })).toBeUndefined();
    expect(await cluster.roles()).toBe('1+0+0');
  });

  test('is rejected for a member that restarts on its volume', async () => {
    const cluster = new ClusterWorld();
    const [first, , third] = await cluster.scaleUp(3);
    cluster.kill(third!);
    const moved = cluster.start({ cluster: { bucket: copyFor(cluster, first!) } }, third);
    await expect(cluster.run(moved.opened)).rejects.toMatchObject({ code: 'wrong-cluster' });
  });

  test('cannot be ruled out while no member can use its bucket, which is logged', async () => {
    const cluster = new ClusterWorld();
    cluster.bucket.cutOff.add((await one(cluster)).name);
    await one(cluster);
    expect(cluster.lines).toContainEqual(expect.stringMatching(/^warn r2: no member could check/));
    expect([...cluster.bucket.memory.objects.keys()].join()).not.toContain('probe/');
  });
});

test('a first start with credentials but without `cluster` says that it has founded a store', async () => {
  const cluster = new ClusterWorld();
  const first = await one(cluster, { name: 'a', cluster: undefined });
  await cluster.run(cluster.stop(first));
  await cluster.run(cluster.start({}, first).opened);
  expect(cluster.foundings).toEqual([expect.stringContaining('neither `cluster`')]);
});
