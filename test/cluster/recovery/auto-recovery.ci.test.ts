/** `recover: 'auto'`, its lease, and `flush()`. */
import { describe, expect, test, vi } from 'vitest';
import { recordKey } from '../../../src/cluster/record/record.ts';
import { SYSTEM_GROUP } from '../../../src/engine/ids.ts';
import { text } from '../../../src/store.ts';
import { ClusterWorld, type Replica, type ReplicaOptions } from '../rigs/cluster-world.ts';
import { add, one } from '../rigs/steps.ts';

const leaseMs = 3_000;
const auto = { sessionTtlMs: 2_000, cluster: { recover: 'auto', leaseMs } } as const;
const withAuto = (cluster: object, more: ReplicaOptions = {}): ReplicaOptions => ({
  ...auto,
  ...more,
  cluster: { ...auto.cluster, ...cluster },
});
/** Uploads only when asked to. */
const lazy = withAuto({ backupEveryMs: 3_600_000 });
const flush = (cluster: ClusterWorld, { store }: Replica) => cluster.run(store!.flush(() => {}));
const count = (cluster: ClusterWorld, { store }: Replica) => cluster.run(store!.counter('n').get());
const token = (cluster: ClusterWorld, { store }: Replica) =>
  cluster.run(store!.lock('t', ({ fencingToken }) => fencingToken));

/** Cuts a replica off from the others and from the bucket. */
function isolate(cluster: ClusterWorld, { name }: Replica): void {
  cluster.bucket.cutOff.add(name);
  const others = Array.from({ length: 9 }, (_, at) => `r${at + 1}`).filter((each) => each !== name);
  for (const other of others) cluster.world.node(other);
  cluster.world.network.partition([name], others);
}

describe('after every replica is lost', () => {
  test.each([1, 3])(
    'a replacement of %i recovers after one lease, with every flushed write',
    async (size) => {
      const cluster = new ClusterWorld();
      const old = await cluster.scaleUp(size, lazy);
      await add(cluster, old[0]!);
      await flush(cluster, old.at(-1)!);
      await add(cluster, old[0]!);
      const before = await token(cluster, old[0]!);
      for (const replica of old) cluster.kill(replica);
      const sinceMs = cluster.world.nowMs;
      const [fresh] = await cluster.scaleUp(size, auto);
      expect(cluster.world.nowMs - sinceMs).toBeGreaterThan(leaseMs);
      // Asking the dead members takes three seconds, whatever the lease.
      expect(cluster.world.nowMs - sinceMs).toBeLessThan(leaseMs + 5_500);
      expect(await count(cluster, fresh!)).toBe(1);
      expect(await token(cluster, fresh!)).toBeGreaterThan(before);
      const { recoveries, lastRecovery } = await cluster.status();
      expect([recoveries, cluster.record!.restores]).toEqual([1, 1]);
      expect(lastRecovery!.keptUntilMs).toBeLessThan(lastRecovery!.atMs - leaseMs);
      expect(cluster.lines.join('\n')).toMatch(/^error .* recovered automatically\. Writes after/m);
      expect(await cluster.run(fresh!.member!.metrics())).toMatch(
        /^quorate_cluster_recoveries\S* 1$/m,
      );
    },
  );

  test('it recovers again after a crash right after the recovery', async () => {
    const cluster = new ClusterWorld();
    const first = await one(cluster, lazy);
    await add(cluster, first);
    await flush(cluster, first);
    cluster.kill(first);
    cluster.kill(await one(cluster, auto));
    expect(await count(cluster, await one(cluster, auto))).toBe(1);
  });

  test('another replica finishes a recovery whose replica has crashed', async () => {
    const cluster = new ClusterWorld();
    cluster.kill(await one(cluster, auto));
    const second = cluster.start(auto);
    await cluster.until(() => cluster.record!.lease!.isRevoked === true);
    cluster.kill(second);
    expect(await add(cluster, await one(cluster))).toBe(1);
  });

  test('a replica without the option waits, as does any replica if the record has no lease', async () => {
    for (const [old, fresh] of [
      [auto, {}],
      [{}, auto],
    ]) {
      const cluster = new ClusterWorld();
      cluster.kill(await one(cluster, old));
      const waiting = cluster.start(fresh);
      await cluster.pass(4 * leaseMs);
      expect([waiting.store, cluster.record!.restores]).toEqual([undefined, 0]);
    }
  });

  test('the lease lasts as long as the record says, and an outage leaves time to renew', async () => {
    const cluster = new ClusterWorld();
    cluster.kill(await one(cluster, auto));
    cluster.start(withAuto({ leaseMs: 100 }));
    await cluster.pass(leaseMs - 700);
    cluster.bucket.cutOff.add('*');
    await cluster.pass(2_000);
    cluster.bucket.cutOff.clear();
    await cluster.pass(leaseMs - 100);
    expect(cluster.record!.lease!.isRevoked).toBeUndefined();
    await cluster.until(() => cluster.record!.lease!.isRevoked === true, 2_000);
  });
});

describe('a survivor', () => {
  test('recovers from its own log, and goes on without a restart', async () => {
    const cluster = new ClusterWorld();
    const [survivor, ...lost] = await cluster.scaleUp(3, { ...lazy, sessionTtlMs: 20_000 });
    const store = survivor!.store!;
    const aborted = store
      .lock('held', ({ signal }) => new Promise((end) => signal.addEventListener('abort', end)))
      .catch((error) => error.code);
    const messages = store.topic('news', text).subscribe();
    await add(cluster, survivor!);
    await cluster.pass(200);
    for (const replica of lost) cluster.kill(replica);
    expect(await add(cluster, survivor!)).toBe(2);
    expect(await cluster.run(aborted, 6_000)).toBe('lock-lost');
    await cluster.run(store.topic('news', text).publish('again'));
    expect((await cluster.run(messages.next())).value).toMatchObject({ value: 'again' });
    expect(survivor!.error).toBeUndefined();
    expect(cluster.setAside).toEqual([survivor!.name]);
  });

  test.for(['job', 'once', 'schedule'])(
    'is told in a %s that a recovery has lost the writes that it flushes',
    async (kind) => {
      const cluster = new ClusterWorld();
      const member = await one(cluster, lazy);
      const store = (await one(cluster, withAuto({ role: 'client' }))).store!;
      const [written, recovered] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      const outcome = Promise.withResolvers<string>();
      const handler = async () => {
        await store.flush();
        await store.put('order', 'paid');
        written.resolve();
        await recovered.promise;
        outcome.resolve(await store.flush({ timeoutMs: 30_000 }).catch((error) => error.code));
      };
      if (kind === 'once') store.once('pay', handler).catch(() => {});
      const due = new Date(member.node.clocks.wallMs() + 2_000).toISOString();
      if (kind === 'schedule') void store.schedule('pay', due, handler);
      if (kind === 'job') {
        void store.queue('pay').work(handler);
        await cluster.run(store.queue('pay').push('order'));
      }
      await cluster.run(written.promise);
      cluster.kill(member);
      await one(cluster, auto);
      recovered.resolve();
      expect(await cluster.run(outcome.promise)).toBe('writes-lost');
      expect(cluster.lines).toContainEqual(expect.stringMatching(/^error r2: .* may be lost$/));
    },
  );

  test("is told that a callback's write may be lost, after another caller has moved on", async () => {
    const cluster = new ClusterWorld();
    const member = await one(cluster, lazy);
    const client = await one(cluster, withAuto({ role: 'client' }));
    const store = client.store!;
    await flush(cluster, client);
    let finish!: () => void;
    const slow = store.flush(
      () =>
        new Promise<void>((resolve) => {
          finish = resolve;
        }),
    );
    await add(cluster, client);
    cluster.kill(member);
    await one(cluster, auto);
    expect(await cluster.run(store.flush(() => store.counter('n').add()))).toBe(1);
    await flush(cluster, client);
    finish();
    await expect(cluster.run(slow)).rejects.toMatchObject({ code: 'writes-lost' });
  });

  test('is told of a loss if its callback only found the work done', async () => {
    const cluster = new ClusterWorld();
    const member = await one(cluster, lazy);
    const store = (await one(cluster, withAuto({ role: 'client' }))).store!;
    await cluster.run(store.once('charge', () => 1));
    const repeat = async () => {
      await store.once('charge', () => 2);
      cluster.kill(member);
      cluster.start(auto);
    };
    const flushed = cluster.run(store.flush(repeat, { timeoutMs: 30_000 }));
    await expect(flushed).rejects.toMatchObject({ code: 'writes-lost' });
  });
});

describe('the lease', () => {
  test('is rejected if a typo would block every restore for hours', async () => {
    await expect(one(new ClusterWorld(), withAuto({ leaseMs: 3_600_001 }))).rejects.toThrow(
      /cluster\.leaseMs.* 100 to 3600000/,
    );
  });

  test('pauses the store in a long bucket outage, which then resumes and has lost nothing', async () => {
    const cluster = new ClusterWorld();
    const all = await cluster.scaleUp(3, auto);
    cluster.bucket.cutOff.add('*');
    await cluster.pass(leaseMs / 2);
    expect(await add(cluster, all[0]!)).toBe(1);
    await cluster.pass(leaseMs / 2);
    for (const { store } of all) {
      const paused = { code: 'timeout', message: expect.stringContaining('renew its lease') };
      await expect(cluster.run(store!.get('k', { timeoutMs: 500 }))).rejects.toMatchObject(paused);
      await expect(cluster.run(store!.put('k', '', { timeoutMs: 500 }))).rejects.toMatchObject(
        paused,
      );
    }
    await cluster.pass(2 * leaseMs);
    cluster.bucket.cutOff.clear();
    expect([await add(cluster, all[1]!), cluster.record!.restores]).toEqual([2, 0]);
  });

  test('ends a partitioned cluster before its replacement serves', async () => {
    const cluster = new ClusterWorld();
    const old = await one(cluster, auto);
    isolate(cluster, old);
    cluster.start(auto);
    await cluster.until(() => cluster.record!.lease!.isRevoked === true);
    expect((await cluster.run(old.store!.health())).status).toBe('no-quorum');
    await cluster.until(() => cluster.record!.state === 'running');
    cluster.bucket.cutOff.clear();
    cluster.world.network.heal();
    expect(await add(cluster, old)).toBe(1);
  });

  test.each(['before', 'after'])('covers a long session that began %s it', async (when) => {
    const cluster = new ClusterWorld();
    let member = await one(cluster, when === 'before' ? { sessionTtlMs: 2_000 } : lazy);
    const holder = await one(cluster, withAuto({ role: 'client' }, { sessionTtlMs: 40_000 }));
    await token(cluster, holder);
    if (when === 'before') {
      const plain = member;
      member = await one(cluster, lazy);
      await cluster.run(cluster.stop(plain));
      await cluster.until(() => cluster.record!.lease !== undefined);
    }
    let isHeld = false;
    void holder
      .store!.lock('l', ({ signal }) => {
        isHeld = true;
        signal.addEventListener('abort', () => {
          isHeld = false;
        });
        return new Promise(() => {});
      })
      .catch(() => {});
    await cluster.until(() => isHeld);
    isolate(cluster, holder);
    cluster.kill(member);
    const fresh = await one(cluster, auto);
    expect([await add(cluster, fresh), isHeld]).toEqual([1, true]);
    expect(await cluster.run(fresh.store!.lock('l', () => isHeld))).toBe(false);
    expect(cluster.record!.sessionHoldMs).toBeUndefined();
  });

  test('covers an unusual session TTL only once a session has it', async () => {
    const cluster = new ClusterWorld();
    const replica = await one(cluster, { ...auto, sessionTtlMs: 3_600_000 });
    expect(cluster.record!.lease!.sessionTtlMs).toBe(60_000);
    await token(cluster, replica);
    expect(cluster.record!.lease!.sessionTtlMs).toBe(3_600_000);
  });

  test('is waited out by a manual restore', async () => {
    const cluster = new ClusterWorld();
    const old = await one(cluster, auto);
    isolate(cluster, old);
    await cluster.run(cluster.restore({ force: true }));
    await one(cluster);
    expect(cluster.lines).toContainEqual(
      expect.stringContaining('waiting 3000 ms until the lease'),
    );
    expect((await cluster.run(old.store!.health())).status).toBe('no-quorum');
  });

  test('shows an unforced restore that an idle cluster is running', async () => {
    const cluster = new ClusterWorld();
    const old = await one(cluster, withAuto({ leaseMs: 30_000 }));
    cluster.world.node('operator2');
    cluster.world.network.partition([old.name], ['operator2']);
    await expect(cluster.run(cluster.restore())).rejects.toMatchObject({
      code: 'unsafe-change',
      message: expect.stringContaining('the lease is still being renewed'),
    });
    cluster.kill(old);
    expect((await cluster.run(cluster.restore())).source).toBe('backup');
  });

  test('outlasts a renewal that gets no response, and a slow bucket', async () => {
    const cluster = new ClusterWorld();
    const { name, member } = await one(cluster, auto);
    const { heldUntilMs } = cluster.bucket;
    const servesFor = async (durationMs: number, onStep = () => {}) => {
      for (let passedMs = 0; passedMs < durationMs; passedMs += 20) {
        onStep();
        await cluster.pass(20);
        expect(member!.manager!.obstacle()).toBeUndefined();
      }
    };
    heldUntilMs.set(name, Number.MAX_SAFE_INTEGER);
    await servesFor(leaseMs / 4);
    heldUntilMs.clear();
    await servesFor(leaseMs);
    await servesFor(2 * leaseMs, () => heldUntilMs.set(name, cluster.world.nowMs + leaseMs / 10));
  });

  test('ends before a member without `cluster` serves', async () => {
    const cluster = new ClusterWorld();
    const { member } = await one(cluster, auto);
    cluster.bucket.cutOff.add('*');
    const plain = cluster.start({
      cluster: undefined,
      name: 'plain',
      join: [member!.advertise],
      listen: '0.0.0.0:0',
    });
    await cluster.until(() => cluster.lines.some((line) => line.includes('lacks `cluster`')));
    expect(plain.store).toBeUndefined();
    cluster.bucket.cutOff.clear();
    await cluster.run(plain.opened);
    expect([cluster.record!.lease, await add(cluster, plain)]).toEqual([undefined, 1]);
  });

  test('ends its hold on sessions although the new cluster keeps crashing', async () => {
    const cluster = new ClusterWorld();
    cluster.kill(await one(cluster, { ...auto, sessionTtlMs: 6_000 }));
    let replica = await one(cluster, auto);
    expect(cluster.lines).toContainEqual(expect.stringMatching(/^warn .* resume in 6000 ms/));
    for (let crashes = 0; crashes < 4; crashes++) {
      await cluster.pass(2_200);
      cluster.kill(replica);
      replica = cluster.start({}, replica);
      await cluster.run(replica.opened);
    }
    expect(cluster.record!.sessionHoldMs).toBeUndefined();
  });

  test('is not revoked by a replica that could reach a quorum', async () => {
    const cluster = new ClusterWorld();
    const old = await one(cluster, auto);
    cluster.bucket.cutOff.add(old.name);
    // It reads the record, but gets no further than the test of its writes.
    cluster.bucket.onRequest = (_, __, key) => (key.startsWith('probe/') ? 'lost' : undefined);
    const fresh = cluster.start(auto);
    await cluster.pass(3 * leaseMs);
    cluster.bucket.onRequest = undefined;
    await cluster.run(fresh.opened);
    expect(cluster.record!.restores).toBe(0);
  });

  test('is watched to its end although a tenth of the requests fail', async () => {
    const cluster = new ClusterWorld();
    const long = withAuto({ leaseMs: 30_000 });
    cluster.kill(await one(cluster, long));
    cluster.start(long);
    await cluster.pass(3_000);
    cluster.bucket.cutOff.add('*');
    await cluster.pass(2_000);
    cluster.bucket.cutOff.clear();
    cluster.bucket.failureRate = 0.1;
    await cluster.until(() => cluster.record!.restores === 1, 900_000);
    expect(cluster.lines).toContainEqual(expect.stringMatching(/^warn .* which delays a recovery/));
  });

  test('is missing with a warning while a member lacks the option', async () => {
    const cluster = new ClusterWorld();
    await one(cluster, auto);
    await one(cluster);
    await cluster.until(() =>
      cluster.lines.some((line) => /^warn .* not in effect yet/.test(line)),
    );
  });

  test('is switched on and off by rolling deploys', async () => {
    const cluster = new ClusterWorld();
    let old = await cluster.scaleUp(2);
    const leases: boolean[] = [];
    for (const options of [auto, {}]) {
      const fresh: Replica[] = [];
      for (const replica of old) {
        fresh.push(await one(cluster, options));
        leases.push(cluster.record!.lease !== undefined);
        await cluster.run(cluster.stop(replica));
        await add(cluster, fresh[0]!);
      }
      await cluster.pass(500);
      leases.push(cluster.record!.lease !== undefined);
      old = fresh;
    }
    expect(leases).toEqual([false, false, true, false, false, false]);
    cluster.bucket.cutOff.add('*');
    await cluster.pass(2 * leaseMs);
    expect(await add(cluster, old[0]!)).toBe(5);
  });

  test('that is too short for the bucket is lengthened, with a warning', async () => {
    const cluster = new ClusterWorld();
    const replica = await one(cluster, withAuto({ leaseMs: 100 }));
    await cluster.until(() => cluster.record!.lease!.durationMs > 100);
    expect(cluster.lines).toContainEqual(expect.stringContaining('`cluster.leaseMs` is 100'));
    expect(await add(cluster, replica)).toBe(1);
  });

  test('records shorter terms only once the longer ones have run out', async () => {
    const cluster = new ClusterWorld();
    const first = await one(cluster, auto);
    await one(cluster, withAuto({ leaseMs: 600 }));
    await cluster.run(cluster.stop(first));
    await cluster.pass(leaseMs);
    expect(cluster.record!.lease!.durationMs).toBe(leaseMs);
    await cluster.until(() => cluster.record!.lease!.durationMs === 600, 5_000);
  });
});

describe('flush()', () => {
  const requestsOf = async (cluster: ClusterWorld, work: () => Promise<unknown>) => {
    const requests: string[] = [];
    cluster.bucket.onRequest = (_, method, key) =>
      void (key === recordKey || requests.push(method));
    await cluster.run(work());
    return requests;
  };

  test('takes one request, which concurrent calls of members and clients share', async () => {
    const cluster = new ClusterWorld();
    const options = { cluster: { backupEveryMs: 3_600_000, standbys: 0 } };
    const all = await cluster.scaleUp(4, options);
    await cluster.pass(2_000);
    await add(cluster, all[0]!);
    expect(await requestsOf(cluster, () => cluster.sleep(3_000))).toEqual([]);
    const flushAll = () => Promise.all(all.map(({ store }) => store!.flush(() => {})));
    expect(await requestsOf(cluster, flushAll)).toEqual(['swap']);
    expect(await requestsOf(cluster, flushAll)).toEqual([]);
    const calls = vi.spyOn(all[0]!.backend!, 'flush');
    await cluster.run(
      Promise.all(Array.from({ length: 100 }, () => all[0]!.store!.flush(() => {}))),
    );
    expect(calls).toHaveBeenCalledOnce();
    for (const replica of all) cluster.kill(replica);
    await cluster.run(cluster.restore());
    expect(await count(cluster, await one(cluster))).toBe(1);
  });

  test('works again soon after only the coordinator has lost the bucket', async () => {
    const cluster = new ClusterWorld();
    const all = await cluster.scaleUp(3, auto);
    const coordinator = all.find(
      ({ member }) => member!.engine.replica(SYSTEM_GROUP)!.role === 'leader',
    )!;
    cluster.bucket.cutOff.add(coordinator.name);
    await add(cluster, coordinator);
    await flush(cluster, coordinator);
    expect((await cluster.status()).backupAgeMs).toBe(0);
  });

  test('rejects with the cause in an outage, and honours its signal', async () => {
    const cluster = new ClusterWorld();
    const replica = await one(cluster);
    cluster.bucket.cutOff.add('*');
    await add(cluster, replica);
    await expect(
      cluster.run(replica.store!.flush(() => {}, { timeoutMs: 2_000 })),
    ).rejects.toMatchObject({
      code: 'timeout',
      message: expect.stringContaining('bucket outage'),
    });
    const abort = new AbortController();
    const aborted = replica.store!.flush(() => {}, { signal: abort.signal });
    abort.abort();
    await expect(cluster.run(aborted)).rejects.toMatchObject({ code: 'aborted' });
    cluster.bucket.cutOff.clear();
    await flush(cluster, replica);
  });

  test('of a replaced cluster never resolves, because its backup is fenced', async () => {
    const cluster = new ClusterWorld();
    const old = await one(cluster, lazy);
    await add(cluster, old);
    isolate(cluster, old);
    const outcome = old.store!.flush(() => {}, { timeoutMs: 30_000 }).catch((error) => error.code);
    const fresh = await one(cluster, auto);
    cluster.bucket.cutOff.clear();
    await cluster.pass(1_000);
    cluster.world.network.heal();
    expect([await cluster.run(outcome), await count(cluster, fresh)]).toEqual(['writes-lost', 0]);
  });
});
