/** A backup that has stalled is reported everywhere, and takes no replica out of service. */
import { expect, test } from 'vitest';
import { encodeJson } from '../../../src/base/json-bytes.ts';
import { recordKey } from '../../../src/cluster/record/record.ts';
import { ClusterWorld } from '../rigs/cluster-world.ts';

test('the status and the health of every role name the cause, until the backup catches up', async () => {
  const cluster = new ClusterWorld();
  const replicas = await cluster.scaleUp(3, { cluster: { voters: 1, standbys: 1 } });
  const health = () => cluster.run(Promise.all(replicas.map(({ store }) => store!.health())));
  const ok = { ok: true, ready: true, status: 'ok' };
  cluster.bucket.cutOff.add('*');
  await cluster.run(replicas[0]!.store!.put('key', 'value'));
  await cluster.pass(5_000);
  expect(await health()).toEqual([ok, ok, ok]);
  await cluster.pass(8_000);
  const warning = expect.stringMatching(/^the backup is 1\d s behind: .*bucket outage/);
  expect(await health()).toEqual(Array(3).fill({ ...ok, warning }));
  expect(await cluster.status()).toMatchObject({ backupProblem: warning, clients: 1 });
  cluster.bucket.cutOff.clear();
  await cluster.pass(5_000);
  expect(await health()).toEqual([ok, ok, ok]);
});

test("the cause is given if another store's record keeps the backup from running", async () => {
  const cluster = new ClusterWorld();
  const [replica] = await cluster.scaleUp(1);
  // A younger store would stop.
  await cluster.pass(61_000);
  const bytes = encodeJson({ ...cluster.record, storeId: 'other', clusterId: 1 });
  cluster.bucket.memory.objects.set(recordKey, { bytes, version: 'other' });
  await cluster.pass(20_000);
  expect((await cluster.run(replica!.store!.health())).warning).toContain('different cluster');
});

test('a damaged record is reported although uploads go on, until it is put back', async () => {
  const cluster = new ClusterWorld();
  const replicas = await cluster.scaleUp(2);
  const health = () => cluster.run(Promise.all(replicas.map(({ store }) => store!.health())));
  const { objects } = cluster.bucket.memory;
  const intact = objects.get(recordKey)!;
  objects.set(recordKey, { bytes: intact.bytes.subarray(1), version: 'damaged' });
  await cluster.pass(6_000);
  const warning = expect.stringMatching(/^cluster.json in BUCKET is not a cluster record/);
  expect(await health()).toEqual(Array(2).fill({ ok: true, ready: true, status: 'ok', warning }));
  expect(await cluster.status()).toMatchObject({ backupProblem: warning });
  objects.set(recordKey, intact);
  await cluster.pass(2_000);
  expect(await health()).toEqual(Array(2).fill({ ok: true, ready: true, status: 'ok' }));
});
