/** A store that runs out of space heals, whichever member noticed it, and its replicas stay ready. */
import { expect, test, vi } from 'vitest';
import type { KvParts } from '../../../src/kv/service.ts';
import { spaceUsage } from '../../../src/store/runtime/space-usage.ts';
import { ClusterWorld, type Replica, type ReplicaOptions } from '../rigs/cluster-world.ts';

const quotaBytes = 2 ** 20;
const page = 'x'.repeat(10_000);
const partsOf = ({ backend }: Replica): KvParts => Reflect.get(backend!.served!.kv, 'parts');
const machineOf = (replica: Replica) => partsOf(replica).machine;
const put = (cluster: ClusterWorld, key = 'probe', value = '') =>
  cluster.run(
    cluster.running[0]!.store!.put(key, value).then(
      () => 'ok',
      ({ code }) => code,
    ),
  );
const health = (cluster: ClusterWorld, replica = cluster.running[0]!) =>
  cluster.run(replica.store!.health());

/** Writes new keys until this share of the quota is in use. */
async function fill(cluster: ClusterWorld, share: number): Promise<void> {
  const { model } = machineOf(cluster.running[0]!);
  while (model.size().usedBytes < share * quotaBytes)
    if ((await put(cluster, `pages/${model.revision}`, page)) !== 'ok') break;
  await cluster.pass(2_000);
}

async function fullCluster(size: number): Promise<ClusterWorld> {
  const cluster = new ClusterWorld();
  await cluster.scaleUp(size, { quotaBytes });
  await fill(cluster, 3);
  expect(await put(cluster)).toBe('no-space');
  return cluster;
}

/** Like a platform, it stops no replica until its successor is ready. */
async function deploy(cluster: ClusterWorld, options: ReplicaOptions): Promise<void> {
  for (const old of cluster.running) {
    const [next] = await cluster.scaleUp(1, options);
    expect(await health(cluster, next)).toMatchObject({ ready: true });
    await cluster.run(cluster.stop(old));
  }
  await cluster.pass(8_000);
}

test('a deploy raises the quota of a full store, and leaves no rows of former members', async () => {
  const cluster = await fullCluster(3);
  expect(await health(cluster)).toMatchObject({ ok: false, ready: true, status: 'no-space' });
  await deploy(cluster, { quotaBytes: 4 * quotaBytes });
  expect(await put(cluster)).toBe('ok');
  expect(
    machineOf(cluster.running[0]!).cluster.rows.filter(({ peerUrls }) => peerUrls.length > 0),
  ).toHaveLength(3);
  expect(await cluster.run(cluster.running[0]!.store!.members())).toHaveLength(3);
});

test('the alarm outlives its member for as long as its cause', async () => {
  const cluster = await fullCluster(1);
  await deploy(cluster, { quotaBytes });
  expect(await put(cluster)).toBe('no-space');
  await cluster.run(cluster.running[0]!.store!.deleteAll({ prefix: 'pages/' }));
  await cluster.pass(10_000);
  expect(await put(cluster)).toBe('ok');
});

test('an alarm in the backup ends after a restore', async () => {
  const cluster = await fullCluster(1);
  await deploy(cluster, { quotaBytes });
  cluster.kill(cluster.running[0]!);
  await cluster.run(cluster.restore());
  await cluster.scaleUp(1);
  await cluster.pass(1_000);
  expect(await put(cluster)).toBe('ok');
});

test('the alarm of a dead member ends before the member is removed', async () => {
  const cluster = await fullCluster(3);
  await cluster.pass(1_000);
  cluster.kill(cluster.running.find((replica) => partsOf(replica).housekeeping.hasAlarm)!);
  await cluster.run(cluster.running[0]!.store!.deleteAll({ prefix: 'pages/' }));
  await cluster.pass(20_000);
  expect(await put(cluster)).toBe('ok');
});

test('near the quota, health() warns, and history goes only if that frees space', async () => {
  const cluster = new ClusterWorld();
  const [replica] = await cluster.scaleUp(1, { quotaBytes });
  const { model } = machineOf(replica!);
  await fill(cluster, 0.7);
  expect(await health(cluster)).toEqual({ ok: true, ready: true, status: 'ok' });
  await fill(cluster, 0.85);
  for (let at = 0; at < 20; at++) await put(cluster);
  await cluster.pass(3_000);
  expect(model.compactRevision).toBe(-1);
  expect(await health(cluster)).toMatchObject({
    ok: true,
    warning: expect.stringMatching(/^live data uses 8\d%/),
  });
  await cluster.run(replica!.store!.deleteAll({ prefix: 'pages/' }));
  await cluster.pass(3_000);
  for (let at = 0; at < 250; at++) {
    expect(await put(cluster, 'churn', page)).toBe('ok');
    expect(await health(cluster)).not.toHaveProperty('warning');
    await cluster.pass(100);
  }
});

test('history expires on time, although every replica is shorter-lived', async () => {
  const cluster = new ClusterWorld();
  const written: [atMs: number, revision: number][] = [];
  for (let run = 0; run < 8; run++) {
    const [replica] = await cluster.scaleUp(1, { historyMs: 60_000 });
    written.push([cluster.world.nowMs, await cluster.run(replica!.store!.put('key', 'value'))]);
    await cluster.pass(600);
    const { compactRevision } = machineOf(replica!).model;
    for (const [atMs, revision] of written) {
      const ageMs = cluster.world.nowMs - atMs;
      if (ageMs < 60_000) expect(compactRevision).toBeLessThan(revision);
      if (ageMs > 100_000) expect(compactRevision).toBeGreaterThanOrEqual(revision);
    }
    await cluster.run(cluster.stop(replica!));
    await cluster.pass(20_000);
  }
});

test('a client learns which prefixes, queues and topics use the space', async () => {
  const cluster = new ClusterWorld();
  await cluster.scaleUp(1);
  const [client] = await cluster.scaleUp(1, { cluster: { role: 'client' } });
  const store = client!.store!;
  const times = async (count: number, write: (at: number) => Promise<unknown>) => {
    for (let first = 0; first < count; first += 10)
      await cluster.run(Promise.all(Array.from({ length: 10 }, (_, at) => write(first + at))));
  };
  await times(50, () => store.put('history/only', page));
  await times(1_200, (at) => store.put(`sess:${at}`, 'x'.repeat(300)));
  await times(30, () => store.queue('mail/é').push(page));
  await times(20, () => store.topic('news').publish(page));
  const usage = await cluster.run(
    spaceUsage(client!.backend!, { signal: client!.abort.signal, timeoutMs: 5_000 }),
  );
  expect(usage!.usedBytes).toBeGreaterThan(1_360_000);
  expect(usage).toMatchObject({ isPartial: false, quotaBytes: 2 ** 31 });
  expect(
    usage!.largest
      .slice(0, 3)
      .map(({ kind, name, bytes }) => [kind, name, Math.round(bytes / 100_000)]),
  ).toEqual([
    ['prefix', 'sess:', 4],
    ['queue', 'mail/é', 3],
    ['topic', 'news', 2],
  ]);
});

test('during an outage, running replicas stay ready, a deploy waits, and an eviction loses nothing', async () => {
  const cluster = new ClusterWorld();
  const options = { cluster: { recover: 'auto', leaseMs: 4_000, standbys: 0 } } as const;
  const replicas = await cluster.scaleUp(4, options);
  await put(cluster, 'key', 'kept');
  cluster.bucket.cutOff.add('*');
  const next = cluster.start(options);
  await cluster.pass(8_000);
  for (const replica of replicas)
    expect(await health(cluster, replica)).toMatchObject({
      ok: false,
      ready: true,
      status: 'no-quorum',
    });
  expect(next.store).toBeUndefined();
  const [evicted] = cluster.voters;
  const stopping = cluster.stop(evicted!);
  await cluster.pass(1);
  expect(await health(cluster, evicted)).toMatchObject({ ready: false, status: 'closed' });
  await cluster.run(stopping);
  cluster.bucket.cutOff.clear();
  expect(await cluster.run((await cluster.run(next.opened)).get('key'))).toBe('kept');
});

test("a dead replica's lock and a key's TTL end, although the members that timed them are replaced", async () => {
  const cluster = new ClusterWorld();
  const [holder] = await cluster.scaleUp(3);
  await cluster.run(holder!.store!.put('key', 'value', { ttlMs: 8_000 }));
  await cluster.run(new Promise((held) => void holder!.store!.lock('l', () => new Promise(held))));
  cluster.kill(holder!);
  await deploy(cluster, {});
  const store = cluster.running[0]!.store!;
  expect(
    await cluster.run(
      store.lock('l', () => store.get('key')),
      10_000,
    ),
  ).toBeUndefined();
});

test('a restart with a quota that just fits the data ends the alarm', async () => {
  const cluster = await fullCluster(1);
  const full = cluster.running[0]!;
  const { usedBytes } = machineOf(full).model.size();
  cluster.kill(full);
  await cluster.run(cluster.start({ quotaBytes: Math.ceil(usedBytes / 0.95) }, full).opened);
  await cluster.pass(7_000);
  expect(await put(cluster)).toBe('ok');
});

test('the alarm of a full disk ends with it, also near the quota', async () => {
  const cluster = new ClusterWorld();
  const { volume } = (await cluster.scaleUp(1, { quotaBytes }))[0]!.node;
  while (machineOf(cluster.running[0]!).model.size().usedBytes < 0.95 * quotaBytes) {
    await put(cluster, `pages/${cluster.world.nowMs}`, page);
    await cluster.pass(100);
  }
  volume.capacityBytes = 4096;
  await cluster.pass(1_000);
  expect(await health(cluster)).toMatchObject({ status: 'no-space' });
  volume.capacityBytes = 2 ** 30;
  await cluster.pass(7_000);
  expect(machineOf(cluster.running[0]!).model.size().usedBytes).toBeGreaterThan(0.9 * quotaBytes);
  expect(await put(cluster)).toBe('ok');
});

test('health() warns near the quota while churn keeps the compaction busy', async () => {
  const cluster = new ClusterWorld();
  await cluster.scaleUp(1, { quotaBytes });
  await fill(cluster, 0.7);
  for (let at = 0; at < 100; at++) {
    if (at >= 40 && at < 54) await put(cluster, `more/${at}`, page);
    expect(await put(cluster, 'churn', page)).toBe('ok');
    await cluster.pass(100);
  }
  expect((await health(cluster)).warning).toMatch(/^live data uses 8\d%/);
});

test('history is compacted early while the log accepts only what frees space', async () => {
  const cluster = new ClusterWorld();
  const [replica] = await cluster.scaleUp(1, { historyMs: 30_000 });
  for (let at = 0; at < 20; at++) await put(cluster, 'churn', page);
  await cluster.pass(500);
  await put(cluster);
  vi.spyOn(replica!.member!.engine.log, 'space', 'get').mockReturnValue('reserve');
  await cluster.pass(4_000);
  replica!.node.volume.capacityBytes = 4096;
  await cluster.pass(3_000);
  expect(machineOf(replica!).model.compactRevision).toBeGreaterThan(20);
});

test('a dead member is removed although the members that saw it die are replaced', async () => {
  const cluster = new ClusterWorld();
  const options = { cluster: { forgetAfterMs: 6_000 } };
  cluster.kill((await cluster.scaleUp(3, options))[0]!);
  await deploy(cluster, options);
  expect(await cluster.run(cluster.running[0]!.store!.members())).toHaveLength(2);
});

test('a slow count of the space is repeated once data has been deleted', async () => {
  const cluster = await fullCluster(1);
  const replica = cluster.running[0]!;
  const largest = async () => {
    const limits = { signal: replica.abort.signal, timeoutMs: 5_000 };
    return (await cluster.run(spaceUsage(replica.backend!, limits)))!.largest[0]?.name;
  };
  // Each record that is written back costs the count a pause.
  const slow = vi.spyOn(machineOf(replica), 'saveSome').mockReturnValue(true);
  expect(await largest()).toBe('pages/');
  slow.mockRestore();
  await cluster.run(replica.store!.deleteAll({ prefix: 'pages/' }));
  await cluster.until(() => machineOf(replica).model.size().usedBytes < quotaBytes / 2, 4_000);
  expect(await largest()).not.toBe('pages/');
});

test('a client that starts while the store is full is told so, and can drain a queue', async () => {
  const cluster = new ClusterWorld();
  const [member] = await cluster.scaleUp(1, { quotaBytes });
  await cluster.run(member!.store!.queue('mail').push('letter'));
  await fill(cluster, 3);
  const [client] = await cluster.scaleUp(1, { cluster: { role: 'client' } });
  const [handler, rejected] = [vi.fn(), vi.fn()];
  void client!.store!.queue('mail').work(handler);
  client!.store!.lock('report', () => {}).catch(rejected);
  await cluster.pass(3_000);
  expect([handler.mock.calls.length, rejected.mock.lastCall?.[0].code]).toEqual([1, 'no-space']);
});
