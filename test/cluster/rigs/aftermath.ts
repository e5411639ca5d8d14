/** The end of every simulated run: whatever happened must not outlive the replicas that saw it. */
import type { Store } from '../../../src/store/store.ts';
import type { ClusterWorld, Replica } from './cluster-world.ts';

const patient = { timeoutMs: 50_000 };

/** Gives an alarm time to end. If it doesn't, the caller's next write fails. */
export async function untilHealthy(cluster: ClusterWorld, store: Store): Promise<void> {
  const untilMs = cluster.world.nowMs + 30_000;
  while (!(await cluster.run(store.health())).ok && cluster.world.nowMs < untilMs)
    await cluster.pass(500);
}

/** Replaces every replica, and then requires a working store and a restorable backup. */
export async function checkAftermath(cluster: ClusterWorld, start: () => Replica): Promise<void> {
  const old = cluster.running;
  const heir = start();
  const store = await cluster.run(heir.opened);
  // A run can end before it has deleted these, because a member measures its size only at intervals.
  await cluster.run(store.deleteAll({ prefix: 'filler/', ...patient }));
  await cluster.pass(500);
  for (const replica of old) await cluster.run(cluster.stop(replica));
  await untilHealthy(cluster, store);
  await cluster.run(store.put('aftermath', 'kept', patient));
  if (cluster.record === undefined) return;
  await cluster.run(store.flush(() => {}, patient));
  cluster.kill(heir);
  if (cluster.record.lease === undefined) await cluster.run(cluster.restore());
  const restored = await cluster.run(start().opened);
  if ((await cluster.run(restored.get('aftermath', patient))) !== 'kept')
    throw new Error('the backup lacks a flushed write');
}
