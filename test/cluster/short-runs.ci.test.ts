/** Retention for a store that runs for a moment at a time, as that of a scheduled job does. */
import { expect, test } from 'vitest';
import { ClusterWorld } from './cluster-world.ts';

const retentionMs = 60_000;

/** Starts the store, rewrites one key, closes it, and lets the retention period pass. */
async function runOnce(cluster: ClusterWorld, value: string, writes = 1): Promise<void> {
  const [replica] = await cluster.scaleUp(1, { historyMs: 1, cluster: { retentionMs } });
  for (let at = 0; at < writes; at++) await cluster.run(replica!.store!.put('key', value));
  await cluster.run(cluster.stop(replica!));
  await cluster.pass(2 * retentionMs);
}

const keysOf = ({ bucket }: ClusterWorld) => [...bucket.memory.objects.keys()];

test('the log expires, although each run is shorter than the upload of a snapshot', async () => {
  const cluster = new ClusterWorld();
  const of = cluster.bucket.of.bind(cluster.bucket);
  cluster.bucket.of = (host, clock) => {
    const bucket = of(host, clock);
    const slowly = () => new Promise<void>((resolve) => clock.after(2_000, resolve));
    return { ...bucket, put: (...request) => slowly().then(() => bucket.put(...request)) };
  };
  await runOnce(cluster, 'x'.repeat(2 ** 15), 540);
  const early = keysOf(cluster).filter((key) => key.includes('/log/'));
  await runOnce(cluster, 'x'.repeat(2 ** 15), 512);
  for (const value of ['a', 'b']) await runOnce(cluster, value);
  expect(keysOf(cluster).filter((key) => early.includes(key))).toEqual([]);
  const [last] = await cluster.scaleUp(1);
  expect(await cluster.run(last!.store!.get('key'))).toBe('b');
});

test('a backup that a restore has replaced expires', async () => {
  const cluster = new ClusterWorld();
  cluster.kill((await cluster.scaleUp(1))[0]!);
  const replaced = cluster.record!.archive;
  await cluster.run(cluster.restore());
  for (const value of ['a', 'b']) await runOnce(cluster, value);
  expect(keysOf(cluster).filter((key) => key.includes(replaced))).toEqual([]);
});
