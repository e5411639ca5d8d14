/** Code shared by the application processes of all benchmark workloads. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type * as current from '../../src/store.ts';
import type { Measured, Setup } from './protocol.ts';

export const { contender, at, ports, remotePorts, directory, libraries, build, recover } =
  JSON.parse(process.argv[2]!) as Setup;
export const library = createRequire(join(libraries, 'index.js'));
export const value = 'x'.repeat(256);
export const secret = 'the benchmark on loopback';
export const concurrency = 32;
export const any = (): number => Math.floor(Math.random() * 10_000);
/** The first instance is in the zone of the Redis primary. */
export const connection = { host: '127.0.0.1', port: (at === 0 ? ports : remotePorts)[0]! };

/** Loads only the measured build: unused code would change when and how long V8 collects garbage. */
export const loadQuorate = (): Promise<typeof current> =>
  build === undefined ? import('../../src/store.ts') : import(build);

export async function connectQuorate(
  settings?: Pick<current.OpenStoreOptions, 'historyMs' | 'logger'>,
): Promise<current.Store> {
  const quorate = await loadQuorate();
  const options = { name: `m${at}`, timeoutMs: 60_000 };
  if (contender === 'etcd')
    return quorate.connectStore({ ...options, endpoints: `127.0.0.1:${ports[0]}` });
  const peers = remotePorts.map((port, index) => ({
    name: `m${index}`,
    address: `127.0.0.1:${port}`,
  }));
  const member = {
    ...options,
    ...settings,
    dataDir: join(directory, `${at}`),
    listen: `127.0.0.1:${ports[at]}`,
    advertise: peers[at]!.address,
  };
  if (contender === 'fixed') return quorate.openStore({ ...member, peers });
  const cluster = { bucket: join(directory, 'bucket'), recover };
  const store = await quorate.openStore({ ...member, cluster, secret });
  store.schedule('nightly', '0 3 * * *', () => {});
  // The first replica serves alone until the others have joined, which would flatter the results.
  while ((await store.members()).filter(({ voter }) => voter).length < 3) await sleep(100);
  return store;
}

export async function connectRedis() {
  const redis = new (library('ioredis'))(connection);
  while (
    contender === 'synced' &&
    (await redis.info('replication')).split('state=online').length < 3
  )
    await sleep(50);
  return redis;
}

/** Keeps `lanes` calls in flight. */
export async function repeat(
  operation: () => unknown,
  durationMs: number,
  lanes = concurrency,
): Promise<Measured> {
  const startMs = performance.now();
  const latencies: number[] = [];
  const lane = async (): Promise<void> => {
    for (
      let beforeMs = performance.now();
      beforeMs < startMs + durationMs;
      beforeMs = performance.now()
    ) {
      await operation();
      latencies.push(performance.now() - beforeMs);
    }
  };
  await Promise.all(Array.from({ length: lanes }, lane));
  return {
    count: latencies.length,
    elapsedMs: performance.now() - startMs,
    latenciesMs: latencies,
  };
}
