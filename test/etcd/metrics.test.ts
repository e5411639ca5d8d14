/** Metrics with etcd's names have the same meaning as in etcd. */

import { readFileSync } from 'node:fs';
import { create } from '@bufbuild/protobuf';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { methodOf } from '../../src/etcd/methods.ts';
import * as pb from '../../src/etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { deleteRequest, type Kv, putRequest, txnRequest } from '../../src/server.ts';
import { connectStore } from '../../src/store.ts';
import { until } from '../processes/waiting.ts';
import { type OwnServer, startServer } from './in-process-server.ts';
import { Peer } from './peer.ts';

let own: OwnServer;
let kv: Kv;
beforeAll(async () => {
  own = await startServer(['--quota-backend-bytes', '-1']);
  ({ kv } = own.server);
});
afterAll(() => own?.stop());

const page = async (path: string): Promise<string> =>
  (await fetch(`http://${own.endpoint}${path}`)).text();

interface RaftStatus {
  readonly commit: number;
  readonly applied: number;
}

async function figures(...names: readonly string[]): Promise<number[]> {
  const text = await page('/metrics');
  return names.map((name) => Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(text)?.[1]));
}

const [committed, applied, failed] = ['committed', 'applied', 'failed'].map(
  (each) => `etcd_server_proposals_${each}_total`,
) as [string, string, string];

test('the committed and applied metrics are log indexes, and converge', async () => {
  const [before] = await figures(committed);
  for (const each of ['a', 'b', 'c']) await kv.put(putRequest(each, 'x'));
  await expect(kv.put(putRequest('a', 'x', { lease: 7n }))).rejects.toThrow();
  await until('all to tell the same', async () => {
    const [last, done] = await figures(committed, applied);
    const { raftIndex, raftAppliedIndex } = await kv.status();
    const variables = JSON.parse(await page('/debug/vars')) as Record<string, RaftStatus>;
    const { commit, applied: reached } = variables['raft.status']!;
    const told = new Set([last, done, raftIndex, raftAppliedIndex, commit, reached]);
    return told.size === 1 && last! >= before! + 4;
  });
});

test('the failed-proposals metric counts a canceled put, but not one that is rejected with lease-not-found', async () => {
  const [before] = await figures(failed);
  for (let time = 0; time < 5; time++) {
    const refused = kv.put(putRequest('a', 'x', { lease: 7n }));
    await expect(refused).rejects.toMatchObject({ code: 'lease-not-found' });
  }
  expect(await figures(failed)).toEqual([before]);
  const given = kv.put(putRequest('a', 'x'), { signal: AbortSignal.abort() });
  await expect(given).rejects.toMatchObject({ code: 'request-canceled' });
  expect(await figures(failed)).toEqual([before! + 1]);
});

test("counts puts and deletions per operation, and a revoked lease's keys individually", async () => {
  const counts = () => figures('etcd_mvcc_put_total', 'etcd_mvcc_delete_total');
  const [puts, deletions] = (await counts()) as [number, number];
  const { id } = await kv.leaseGrant({ id: 0n, ttlSeconds: 100 });
  const operations = [
    putRequest('l1', 'x', { lease: id }),
    putRequest('l2', 'x', { lease: id }),
    deleteRequest('nothing'),
  ];
  await kv.txn(txnRequest([], [txnRequest([], operations)]));
  expect(await counts()).toEqual([puts + 2, deletions + 1]);
  await kv.leaseRevoke(id);
  expect(await counts()).toEqual([puts + 2, deletions + 3]);
  await kv.deleteRange(deleteRequest('a', { end: 'd' }));
  expect(await counts()).toEqual([puts + 2, deletions + 4]);
});

test('compaction reduces the size in use without further writes', async () => {
  const inUse = async () => (await figures('etcd_mvcc_db_total_size_in_use_in_bytes'))[0]!;
  const value = 'x'.repeat(100_000);
  for (let time = 0; time < 20; time++) await kv.put(putRequest('large', value));
  expect(await inUse()).toBeGreaterThan(2_000_000);
  const { revision } = await kv.deleteRange(deleteRequest('large'));
  await kv.compact({ type: 'compact', revision, physical: true });
  await until('it to be free', async () => (await inUse()) < 100_000);
});

test('reports an unlimited quota as -1', async () => {
  expect(await figures('etcd_server_quota_backend_bytes')).toEqual([-1]);
  const peer = await Peer.connect(own.port);
  const status = await peer.client.unary(
    methodOf(pb.Maintenance.method.status),
    create(pb.StatusRequestSchema),
  );
  peer.close();
  expect(status.dbSizeQuota).toBe(-1n);
});

test("counts the gateway's calls, by their status", async () => {
  const labels = 'grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"';
  for (const body of ['{"key":"YQ=="}', '{"key":"YQ=="}', '{}', 'no request'])
    await (await fetch(`http://${own.endpoint}/v3/kv/put`, { method: 'POST', body })).text();
  expect(
    await figures(
      `grpc_server_started_total{${labels}}`,
      `grpc_server_handled_total{grpc_code="OK",${labels}}`,
      `grpc_server_handled_total{grpc_code="InvalidArgument",${labels}}`,
    ),
  ).toEqual([3, 2, 1]);
});

test('has the metric of every suggested alert', async () => {
  const manual = readFileSync(`${import.meta.dirname}/../../docs/operations/monitoring.md`, 'utf8');
  const names = manual.slice(manual.indexOf('### Suggested alerts')).match(/quorate_\w+/g)!;
  expect(names.length).toBeGreaterThan(10);
  const text = await page('/metrics');
  expect(names.filter((name) => !text.includes(`# TYPE ${name} `))).toEqual([]);
  expect(text).toMatch(/^quorate_group_has_leader\{group="kv"\} 1$/m);
  expect(text).toMatch(/^quorate_store_quota_bytes \+Inf$/m);
});

test("sums up its clients' schedules without naming them", async () => {
  const store = await connectStore({ endpoints: `http://${own.endpoint}`, logger: silentLogger });
  onTestFinished(() => store.close());
  await kv.put(putRequest('quorate/schedule/corrupt', 'null'));
  const lastDate = { cron: '* * * * *', timeZone: 'Europe/Paris', after: new Date(8.64e15) };
  await kv.put(putRequest('quorate/schedule/far', JSON.stringify(lastDate)));
  const fail = () => Promise.reject(new Error('no report today'));
  await store.schedule('secret-report', '0 0 1 1 *', fail, { attempts: 1 });
  const names = ['quorate_schedule_last_run_failed', 'quorate_schedule_next_run_timestamp_seconds'];
  await until('the next run', async () => (await figures(...names))[1]! > Date.now() / 1000);
  expect((await figures(...names))[0]).toBe(0);
  await store.runSchedule('secret-report');
  await until('the failure', async () => (await figures(...names))[0] === 1);
  expect(await page('/metrics')).not.toContain('secret-report');
});
