import { expect, vi } from 'vitest';
import { FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { down, test } from '../../../test/cluster/unit/rig.ts';
import type { ManagedStatus } from '../../member/cluster/manager.ts';
import { clusterMetricNames, registerMetrics } from './metrics.ts';

test('a scrape takes one status, and drops the samples that this lacks', async (rig) => {
  const { member } = new FakeMember(rig);
  const roles = (['voter', 'voter', 'voter', 'leaving'] as const).map((role, at) => ({
    name: '',
    role,
    responding: at > 0,
  }));
  const plain: ManagedStatus = { roles, clients: 4, failuresTolerated: 1 };
  const clusterStatus = vi
    .fn<() => Promise<ManagedStatus>>(down)
    .mockResolvedValueOnce({ ...plain, backupAgeMs: 1_500, recoveries: 3 })
    .mockResolvedValueOnce(plain);
  registerMetrics(Object.assign(member, { clusterStatus }));
  const scrape = async () => (await member.metricsRegistry.metrics()).match(/^quorate.*/gm);
  const counts = Object.entries({ voter: 2, standby: 0, joining: 0, leaving: 1, client: 4 });
  const samples = [
    ...counts.map(([role, count]) => `quorate_cluster_replicas{role="${role}"} ${count}`),
    'quorate_cluster_failures_tolerated 1',
  ];
  expect(await scrape()).toEqual([
    ...samples,
    'quorate_backup_age_seconds 1.5',
    'quorate_cluster_recoveries 3',
  ]);
  expect(await scrape()).toEqual(samples);
  expect(await scrape()).toBeNull();
  rig.expectLog('debug: no cluster status for metrics err=down');
  expect(clusterMetricNames).toEqual(
    member.metricsRegistry
      .getMetricsAsArray()
      .map(({ name, help, type }) => ({ name, help, type })),
  );
});
