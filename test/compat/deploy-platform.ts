/** Deploys this build (`new`), the latest release (`old`), 0.8 (`older`) and 0.7 (`oldest`) on one bucket. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { onTestFinished, type TestContext } from 'vitest';
import { connect } from '../../src/client.ts';
import { recordKey } from '../../src/cluster/record/record.ts';
import { findCluster } from '../../src/cluster.ts';
import { openBucket } from '../../src/platform/bucket/open-bucket.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { connectOperator, type Store } from '../../src/store.ts';
import { patienceMs, until } from '../processes/waiting.ts';
import { latestRelease, releasedCheckout } from './released.ts';
import { access } from './write-cluster.mjs';

export type Build = 'oldest' | 'older' | 'old' | 'new';
const root = path.resolve(import.meta.dirname, '../..');
const { secret } = access;

export async function platform(context: TestContext) {
  const checkouts = {
    oldest: await releasedCheckout(context, '01d60b18'),
    older: await releasedCheckout(context, '5f9d711c'),
    old: await releasedCheckout(context, latestRelease),
    new: root,
  };
  const folder = mkdtempSync(path.join(tmpdir(), 'quorate-rollback-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const bucket = path.join(folder, 'bucket');
  mkdirSync(bucket);
  let started = 0;
  const entry = (build: Build, name: string) =>
    import(pathToFileURL(path.join(checkouts[build], `dist/src/${name}.js`)).href);
  const optionsOf = (cluster: object) => ({
    ...access,
    logger: silentLogger,
    dataDir: path.join(folder, `r${++started}`),
    // A stalled machine must not look like a failure.
    cluster: { bucket, leaveTimeoutMs: patienceMs, failAfterMs: 10_000, ...cluster },
  });
  const open = async (build: Build, cluster: object = {}, more: object = {}): Promise<Store> => {
    const { openStore } = await entry(build, 'store');
    const store = await openStore({
      ...optionsOf(cluster),
      thread: false,
      timeoutMs: patienceMs,
      ...more,
    });
    onTestFinished(() => store.close());
    return store;
  };
  const status = async (endpoint?: string) => {
    const found = endpoint
      ? { endpoints: [endpoint], secret }
      : await findCluster({ bucket, secret });
    const operator = connectOperator({
      client: connect({ ...found, logger: silentLogger }),
      timeoutMs: patienceMs,
    });
    return (await operator.health().finally(() => operator.close())).cluster;
  };
  /** Waits until the deadline is recorded, after which it stops moving. */
  const deadline = async (endpoint?: string): Promise<number> => {
    let last: number | undefined;
    await until('the deadline', async () => {
      const before = last;
      last = (await status(endpoint))?.rollback?.untilMs;
      return last !== undefined && last === before;
    });
    return last!;
  };
  const cli = async (build: Build, ...args: string[]) => {
    const command = [
      path.join(checkouts[build], 'dist/cli/main.js'),
      ...args,
      '--bucket',
      bucket,
      '--timeout',
      '60s',
    ];
    const env = { ...process.env, QUORATE_SECRET: secret };
    return (await promisify(execFile)(process.execPath, command, { env })).stdout;
  };
  /** Moves the start of the window of release 0.9 back. */
  const backdate = async (byMs: number) => {
    const { bucket: objects } = await openBucket(bucket);
    const { bytes, version } = (await objects.get(recordKey))!;
    const record = JSON.parse(Buffer.from(bytes).toString());
    record.laterUpgrades.find(
      ({ release }: { release: string }) => release === 'release-0.9',
    ).sinceMs -= byMs;
    await objects.swap(recordKey, Buffer.from(JSON.stringify(record)), version);
  };
  const record = async (location = bucket) => {
    const { bytes } = (await (await openBucket(location)).bucket.get(recordKey))!;
    return JSON.parse(Buffer.from(bytes).toString());
  };
  return { folder, bucket, record, entry, optionsOf, open, status, deadline, cli, backdate };
}
