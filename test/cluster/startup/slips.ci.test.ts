/** A slip in the configuration either works, or fails before readiness and names the option. */
import { describe, expect, test } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import type { ClusterOptions } from '../../../src/cluster/options.ts';
import { requestBootstrap } from '../../../src/cluster/replica/directory.ts';
import { ClusterWorld, type Replica, type ReplicaOptions } from '../rigs/cluster-world.ts';
import { SimulatedBucket } from '../rigs/simulated-bucket.ts';
import { add, one } from '../rigs/steps.ts';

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
  rollbackWindowMs: [0, -1],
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
  // A mistyped or changed bucket, `dataDir` and `tls` need real files: see file-slips.ci.test.ts.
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
  await cluster.run(last.store!.flush(() => {}));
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
    await cluster.run(slipped.store!.flush(() => {}));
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
    await cluster.run(fresh.store!.flush(() => {}));
    await cluster.run(cluster.stop(fresh));
    await expectWhole(cluster, second, 1);

    const next = await one(cluster, withKeys(after));
    await cluster.run(cluster.stop(cluster.running[0]!));
    await add(cluster, next);
    await cluster.pass(3_000);
    expect(await attempt(cluster, 'encryptionKey', withKeys(before))).toBeUndefined();
    await one(cluster, withKeys(['new']));
  });

  test.each([1, 2])('wait for a client that may be promoted (seed %i)', async (seed) => {
    const cluster = new ClusterWorld(seed);
    const single = (encryptionKey: string[]) => ({
      cluster: { voters: 1, standbys: 0, probationMs: 0, encryptionKey },
    });
    const old = await one(cluster, single(['old']));
    await add(cluster, old);
    const fresh = await one(cluster, single(['new', 'old']));
    await cluster.pass(130 * seed);
    const client = await one(cluster, single(['old']));
    await cluster.run(cluster.stop(old));
    expect(fresh.member).toBeDefined();
    await add(cluster, fresh);
    await cluster.pass(3_000);
    await cluster.run(cluster.stop(fresh));
    await add(cluster, client);
    await expectWhole(cluster, client, 3);
  });

  test('that two deploys add wait until only one of them is left', async () => {
    const cluster = new ClusterWorld();
    const plain = await one(cluster);
    const first = await one(cluster, withKeys(['first']));
    const second = await one(cluster, withKeys(['second']));
    for (const leaving of [plain, first]) {
      await cluster.run(cluster.stop(leaving));
      await add(cluster, second);
      await cluster.pass(3_000);
    }
    await expectWhole(cluster, second, 2);
    expect(await attempt(cluster, 'encryptionKey', withKeys(['first']))).toBeUndefined();
  });

  test('are not derived again for each check of a starting replica', async () => {
    const cluster = new ClusterWorld();
    await one(cluster, withKeys(['old']));
    let derived = 0;
    const portsOf = cluster.portsOf.bind(cluster);
    cluster.portsOf = (simulated) => {
      const { crypto } = simulated;
      const scrypt = crypto.scrypt.bind(crypto);
      crypto.scrypt = (input, answer) => {
        if (new TextDecoder().decode(input.password) === 'spare') derived++;
        return scrypt(input, answer);
      };
      return portsOf(simulated);
    };
    await one(cluster, withKeys(['new', 'spare', 'old']));
    // Twice for the backup, whose head and manifest are read together, and once for the key ids.
    expect(derived).toBeGreaterThan(0);
    expect(derived).toBeLessThanOrEqual(3);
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

describe('with DNS, a replica without the bucket', () => {
  const [both, dnsOnly] = [{ cluster: { dns: 'web' } }, { cluster: { dns: 'web', bucket: '' } }];

  test('is rejected, also on the volume of the last one', async () => {
    const cluster = new ClusterWorld();
    const first = await one(cluster, both);
    expect(await attempt(cluster, 'cluster.bucket', dnsOnly)).toBeUndefined();
    await cluster.run(cluster.stop(first));
    await expect(cluster.run(cluster.start(dnsOnly, first).opened)).rejects.toThrow(
      'cluster.bucket',
    );
  });

  test.each([1, 3])('is rejected on the volume of one of %i that has crashed', async (count) => {
    const cluster = new ClusterWorld();
    const [crashed] = await cluster.scaleUp(count, both);
    cluster.kill(crashed!);
    const slipped = cluster.start(dnsOnly, crashed);
    await expect(cluster.run(slipped.opened)).rejects.toThrow('cluster.bucket');
    cluster.kill(slipped);
    await cluster.run(cluster.start(both, crashed).opened);
  });

  async function bootstrapped(cluster: ClusterWorld): Promise<Replica> {
    const old = cluster.start(dnsOnly);
    await cluster.until(() => old.ports !== undefined);
    await cluster.run(requestBootstrap(old.ports!));
    await cluster.run(old.opened);
    return old;
  }

  test('is admitted while a deploy that adds the bucket is rolled back', async () => {
    const cluster = new ClusterWorld();
    const old = await bootstrapped(cluster);
    await one(cluster, both);
    await one(cluster, dnsOnly);
    await cluster.run(cluster.stop(old));
    expect(await add(cluster, await one(cluster, dnsOnly))).toBe(1);
  });

  test.each([1, 2, 3])('can change the voters after that rollback (seed %i)', async (seed) => {
    const cluster = new ClusterWorld(seed);
    const first = await bootstrapped(cluster);
    const fresh = await cluster.scaleUp(2, both);
    const old = await one(cluster, dnsOnly);
    await cluster.run(cluster.stop(first));
    await cluster.pass(3_000);
    await add(cluster, old);
    const last = await one(cluster, dnsOnly);
    for (const replica of [...fresh, old]) await cluster.run(cluster.stop(replica));
    expect(await cluster.roles()).toBe('1+0+0');
    expect(await add(cluster, last)).toBe(2);
  });

  test('resumes after a crash during that rollback, although the quorum needs it', async () => {
    const cluster = new ClusterWorld();
    const old = await bootstrapped(cluster);
    const fresh = await one(cluster, both);
    cluster.kill(fresh);
    const back = cluster.start(dnsOnly, fresh);
    await cluster.run(back.opened);
    await cluster.run(cluster.stop(old));
    cluster.kill(back);
    await cluster.run(cluster.start(dnsOnly, back).opened);
  });

  test('is rejected once that deploy is complete, and two voters then survive a crash', async () => {
    const cluster = new ClusterWorld();
    const old = await bootstrapped(cluster);
    const [crashed, survivor] = await cluster.scaleUp(2, both);
    await cluster.run(cluster.stop(old));
    await cluster.until(() => cluster.record?.pair !== undefined);
    expect(await attempt(cluster, 'cluster.bucket', dnsOnly)).toBeUndefined();
    cluster.kill(crashed!);
    expect(await add(cluster, survivor!)).toBe(1);
  });
});

test('a replica joins through a bucket that takes one change a second to a key', async () => {
  const cluster = new ClusterWorld();
  const of = cluster.bucket.of.bind(cluster.bucket);
  const changedMs = new Map<string, number>();
  const throttled = async <Value>(key: string, change: () => Promise<Value>) => {
    if (cluster.world.nowMs - (changedMs.get(key) ?? -1_000) < 1_000) throw new Error('429');
    changedMs.set(key, cluster.world.nowMs);
    return change();
  };
  cluster.bucket.of = (host, clock) => {
    const bucket = of(host, clock);
    return {
      ...bucket,
      put: (key, bytes) => throttled(key, () => bucket.put(key, bytes)),
      delete: (key) => throttled(key, () => bucket.delete(key)),
    };
  };
  await one(cluster);
  await one(cluster);
  expect([...cluster.bucket.memory.objects.keys()].join()).not.toContain('probe/');
});

test('a replica proves its bucket although a connection takes half a second', async () => {
  const cluster = new ClusterWorld();
  await one(cluster);
  const portsOf = cluster.portsOf.bind(cluster);
  cluster.portsOf = (simulated) => {
    const { streams, ...ports } = portsOf(simulated);
    const connect: typeof streams.connect = (target, answer) => {
      let cancel = ports.clock.after(500, () => {
        cancel = streams.connect(target, answer);
      });
      return () => cancel();
    };
    return { ...ports, streams: { ...streams, connect } };
  };
  await one(cluster, { cluster: { role: 'client' } });
});

test('only a client starts if its bucket rejects uploads', async () => {
  const cluster = new ClusterWorld();
  const { ports } = await one(cluster);
  const bucket = {
    ...cluster.bucket.of('other', ports!.clock),
    put: () => Promise.reject(new QuorateError('bucket-rejected', 'AccessDenied')),
  };
  expect(await attempt(cluster, 'AccessDenied', { cluster: { bucket } })).toBeUndefined();
  await one(cluster, { cluster: { bucket, role: 'client' } });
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

test.each([
  [3, 1],
  [1_000, 0],
  [undefined, 0],
])('a `failAfterMs` of %s opens, with %i warning(s)', async (failAfterMs, count) => {
  const cluster = new ClusterWorld();
  await cluster.run(cluster.start({ cluster: { failAfterMs } }).opened);
  const warnings = cluster.lines.filter((line) => /^warn .*`cluster.failAfterMs`/.test(line));
  expect(warnings.length).toBe(count);
});
