/** Retention for a store that runs for a moment at a time, as that of a scheduled job does. */
import { expect, test } from 'vitest';
import type { ClusterOptions } from '../../../src/cluster/options.ts';
import { sized } from '../../soak/sized.ts';
import { ClusterWorld } from '../rigs/cluster-world.ts';

const retentionMs = 60_000;

interface Run {
  readonly writes?: number | undefined;
  readonly crashes?: boolean;
  readonly hasVolume?: boolean;
  readonly cluster?: ClusterOptions;
}

/** Starts the store, rewrites one key, stops it, and lets the retention period pass. */
async function runOnce(cluster: ClusterWorld, value: string, run: Run = {}): Promise<void> {
  const options = { historyMs: 1, cluster: { retentionMs, ...run.cluster } };
  const replica = cluster.start(options, run.hasVolume ? cluster.replicas.at(-1) : undefined);
  const store = await cluster.run(replica.opened);
  for (let at = 0; at < (run.writes ?? 1); at++) await cluster.run(store.put('key', value));
  await cluster.run(run.crashes ? store.flush(() => {}) : cluster.stop(replica));
  cluster.kill(replica);
  await cluster.pass(2 * retentionMs);
}

/** A snapshot's upload takes longer than a run. */
function slowWorld(): ClusterWorld {
  const cluster = new ClusterWorld();
  const of = cluster.bucket.of.bind(cluster.bucket);
  cluster.bucket.of = (host, clock) => {
    const bucket = of(host, clock);
    const slowly = () => new Promise<void>((resolve) => clock.after(2_000, resolve));
    return { ...bucket, put: (...request) => slowly().then(() => bucket.put(...request)) };
  };
  return cluster;
}

const keysOf = ({ bucket }: ClusterWorld) => [...bucket.memory.objects.keys()];

test.each([
  ['closes', 'a new directory'],
  ...sized<[string, string][]>({ short: [], full: [['closes', 'its volume']] }),
  ['crashes', 'its volume'],
])('the log expires, although each run %s before its snapshot, on %s', async (end, place) => {
  const cluster = slowWorld();
  const run = (value: string, writes?: number) =>
    runOnce(cluster, value, {
      writes,
      crashes: end === 'crashes',
      hasVolume: place === 'its volume',
    });
  await run('x'.repeat(2 ** 15), 540);
  const early = keysOf(cluster).filter((key) => key.includes('/log/'));
  await run('x'.repeat(2 ** 15), 512);
  for (const value of 'abc') await run(value);
  expect(keysOf(cluster).filter((key) => early.includes(key))).toEqual([]);
  const last = cluster.start({}, end === 'crashes' ? cluster.replicas.at(-1) : undefined);
  expect(await cluster.run(last.opened.then((store) => store.get('key')))).toBe('c');
});

test('replaced backups expire, although each run crashes and is recovered', async () => {
  const cluster = slowWorld();
  for (const value of 'abcde')
    await runOnce(cluster, value, { crashes: true, cluster: { recover: 'auto', leaseMs: 3_000 } });
  const archives = new Set(keysOf(cluster).map((key) => /^archive\/(\w+)/.exec(key)?.[1] ?? ''));
  archives.delete('');
  expect(archives.size).toBeLessThanOrEqual(2);
});

test('a backup that a restore has replaced expires', async () => {
  const cluster = new ClusterWorld();
  cluster.kill((await cluster.scaleUp(1))[0]!);
  const replaced = cluster.record!.archive;
  await cluster.run(cluster.restore());
  for (const value of ['a', 'b']) await runOnce(cluster, value);
  expect(keysOf(cluster).filter((key) => key.includes(replaced))).toEqual([]);
});
