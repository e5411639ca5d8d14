import path from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { recordKey } from '../../src/cluster/record/record.ts';
import { restoreCluster } from '../../src/cluster.ts';
import { openBucket } from '../../src/platform/bucket/open-bucket.ts';
import { type Logger, silentLogger } from '../../src/ports/logger.ts';
import { openStore, type Store } from '../../src/store.ts';
import { patienceMs, until } from '../processes/waiting.ts';
import { sized } from '../soak/sized.ts';
import { fixtures, readdress } from './fixtures.ts';
import { access, encryptionKey } from './write-cluster.mjs';

const patient = { ...access, thread: false, timeoutMs: patienceMs };

async function open(folder: string, directory: string, more: object = {}, opener = openStore) {
  // A stalled machine must not look like a failure.
  const limits = { leaveTimeoutMs: patienceMs, failAfterMs: 10_000 };
  const cluster = { bucket: path.join(folder, 'bucket'), encryptionKey, ...limits };
  const dataDir = path.join(folder, directory);
  const store = await opener({ ...patient, logger: silentLogger, dataDir, cluster, ...more });
  onTestFinished(() => store.close());
  return store;
}

/** Expects what write-cluster.mjs wrote. */
async function expectWhole(store: Store): Promise<void> {
  expect(await store.get('greeting')).toBe('hello');
  expect(await store.counter('n').add()).toBe(8);
  expect(await store.queue('mail').size()).toBe(1);
  expect(await store.topic('news').publish('second')).toBe(2);
  const token = await store.lock('l', ({ fencingToken }) => fencingToken);
  expect(token).toBeGreaterThan(Number(await store.get('token')));
}

const withBuckets = fixtures.slice(3);
const buckets = sized({ short: [withBuckets[0]!, withBuckets.at(-1)!], full: withBuckets });

describe.each(buckets)('a bucket of release $release', ({ unpacked }) => {
  test.each([
    ['sealed', 'empty'],
    ['sealed', 'data'],
    ['unsealed', 'data'],
  ])('that is %s opens whole with the directory "%s"', async (state, directory) => {
    const folder = path.join(unpacked('cluster'), state);
    await readdress(folder);
    const store = await open(folder, directory);
    await expectWhole(store);
    await store.close();
    const { bucket } = await openBucket(path.join(folder, 'bucket'));
    const { bytes } = (await bucket.get(recordKey))!;
    expect(JSON.parse(Buffer.from(bytes).toString()).state).toBe('sealed');
  });

  test('that is unsealed makes a new replica wait, until it is restored', async () => {
    const folder = path.join(unpacked('cluster'), 'unsealed');
    await readdress(folder);
    const warnings: string[] = [];
    const warn = (_: unknown, text: string) => void warnings.push(text);
    const logger: Logger = { ...silentLogger, warn, child: () => logger };
    const opening = open(folder, 'empty', { logger });
    await until('the advice', () => warnings.some((text) => text.includes('quorate restore')));
    const bucket = path.join(folder, 'bucket');
    const restored = await restoreCluster({ bucket, encryptionKey, secret: access.secret });
    expect(restored.source).toBe('backup');
    await expectWhole(await opening);
  });
});
