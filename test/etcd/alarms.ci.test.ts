/** Alarms on a server with a small quota. Automatic alarms clear themselves; manual ones do not. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { deleteRequest, type Kv, putRequest, rangeRequest } from '../../src/server.ts';
import { kvCluster } from '../kv/kv-cluster.ts';
import { until } from '../processes/waiting.ts';
import { type OwnServer, startServer } from './in-process-server.ts';

let own: OwnServer;
let kv: Kv;
beforeAll(async () => {
  own = await startServer(['--quota-backend-bytes', String(2 ** 20)]);
  ({ kv } = own.server);
});
afterAll(() => own?.stop());

const all = { action: 'get', memberId: 0n, alarm: 'no-space' } as const;

test('rejects puts once the storage quota is exceeded, until space is freed', async () => {
  const value = 'v'.repeat(100_000);
  const fill = async (): Promise<void> => {
    for (;;) await kv.put(putRequest('full', value));
  };
  await expect(fill()).rejects.toMatchObject({ code: 'no-space' });
  expect(await kv.alarm(all)).toEqual([{ memberId: kv.memberId, alarm: 'no-space' }]);
  await expect(kv.leaseGrant({ id: 0n, ttlSeconds: 10 })).rejects.toMatchObject({
    code: 'no-space',
  });
  const { revision } = await kv.deleteRange(deleteRequest('full'));
  await kv.compact({ type: 'compact', revision, physical: true });
  expect((await kv.status()).dbSizeBytes).toBeGreaterThan(2 ** 20);
  await kv.defragment();
  // The size is back below the quota, so a monitoring alert on it would clear.
  expect((await kv.status()).dbSizeBytes).toBeLessThan(2 ** 17);
  // Disarming the alarm right away returns the alarm that was active.
  const ended = await kv.alarm({ action: 'deactivate', memberId: 0n, alarm: 'no-space' });
  expect(ended).toHaveLength(1);
  await kv.put(putRequest('full', 'again'));
  // Exceed the quota again. This time the alarm must clear by itself.
  await expect(fill()).rejects.toMatchObject({ code: 'no-space' });
  const { revision: last } = await kv.deleteRange(deleteRequest('full'));
  await kv.compact({ type: 'compact', revision: last, physical: true });
  await until('the alarm to end', async () => (await kv.alarm(all)).length === 0);
  await kv.put(putRequest('full', 'again'));
});

test('removing a member ends its NOSPACE alarm, which nobody else would clear', async () => {
  const cluster = await kvCluster(3, { quotaBytes: 2 ** 20, strictReconfiguration: false });
  onTestFinished(() => cluster.close());
  const leader = cluster.leader();
  const full = cluster.kvs.find((each) => each !== leader)!;
  const put = (at: Kv) => at.put(putRequest('full', 'v'.repeat(100_000)));
  const fill = async (at: Kv): Promise<void> => {
    for (;;) await put(at);
  };
  await expect(fill(full)).rejects.toMatchObject({ code: 'no-space' });
  await leader.memberRemove(full.memberId);
  expect(await leader.alarm(all)).toEqual([]);
  // The quota still holds.
  await expect(fill(leader)).rejects.toMatchObject({ code: 'no-space' });
  expect(await leader.alarm(all)).toEqual([{ memberId: leader.memberId, alarm: 'no-space' }]);
});

test('a manual alarm, with or without a member id, stays until it is disarmed', async () => {
  const lease = await kv.leaseGrant({ id: 0n, ttlSeconds: 2 });
  await kv.put(putRequest('short', 'x', { lease: lease.id }));
  for (const memberId of [0n, kv.memberId]) {
    const raised = { memberId, alarm: 'no-space' } as const;
    expect(await kv.alarm({ action: 'activate', ...raised })).toEqual([raised]);
  }
  await expect(kv.put(putRequest('k', 'x'))).rejects.toMatchObject({ code: 'no-space' });
  // The server checks its space usage many times during this wait.
  await until('the lease to end', async () => {
    return (await kv.range(rangeRequest('short'))).count === 0;
  });
  expect(await kv.alarm(all)).toHaveLength(2);
  await kv.alarm({ action: 'deactivate', memberId: 0n, alarm: undefined });
  expect(await kv.alarm(all)).toEqual([]);
  await kv.put(putRequest('k', 'x'));
});

test('a CORRUPT alarm blocks reads only on the corrupt member, and fails /health even when the request excludes NOSPACE', async () => {
  const health = async (query = ''): Promise<string> =>
    (await fetch(`http://${own.endpoint}/health${query}`)).text();
  const read = () => kv.range(rangeRequest('k'));
  const corrupt = { memberId: 77n, alarm: 'corrupt' } as const;
  await kv.alarm({ action: 'activate', memberId: 0n, alarm: 'no-space' });
  await kv.alarm({ action: 'activate', ...corrupt });
  await expect(read()).resolves.toMatchObject({ count: 1 });
  await expect(kv.deleteRange(deleteRequest('k'))).rejects.toMatchObject({
    code: 'corrupt-cluster',
  });
  expect(await health()).toContain('ALARM NOSPACE');
  expect(await health('?exclude=NOSPACE')).toContain('ALARM CORRUPT');
  expect(await health('?exclude=NOSPACE&exclude=CORRUPT')).toContain('"health":"true"');
  expect(await (await fetch(`http://${own.endpoint}/readyz`)).text()).toContain(
    '[-]data_corruption failed',
  );
  await kv.alarm({ action: 'activate', memberId: kv.memberId, alarm: 'corrupt' });
  await expect(read()).rejects.toMatchObject({ code: 'corrupt-cluster' });
  await kv.alarm({ action: 'deactivate', memberId: 0n, alarm: undefined });
  await expect(read()).resolves.toMatchObject({ count: 1 });
});
