/** What happens beside releases before 0.9, and below the minimum level. */
import { cpSync } from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { restoreCluster } from '../../src/cluster.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import type { Store } from '../../src/store.ts';
import { freePorts } from '../processes/ports.ts';
import { patienceMs, until } from '../processes/waiting.ts';
import { type Build, platform } from './deploy-platform.ts';
import { access } from './write-cluster.mjs';

const mismatch = (step: string) => ({
  code: 'version-mismatch',
  message: expect.stringContaining(step),
});
const tooOld = mismatch('upgrade every process to 0.9 first');
const tooLow = mismatch('quorate finalize --release');

test.for([{}, { recover: 'auto' }, { role: 'client' }])(
  'a new replica with %j fails beside live members of 0.8, and leaves their bucket alone',
  async (cluster, context) => {
    const { open, record, bucket } = await platform(context);
    const shared = 'recover' in cluster ? cluster : {};
    const members = [await open('older', shared), await open('older', shared)];
    await members[0]!.counter('n').add();
    const { epoch, clusterId } = await record();
    await expect(open('new', cluster)).rejects.toMatchObject(tooOld);
    const restoring = restoreCluster({ bucket, secret: access.secret, force: true });
    await expect(restoring).rejects.toMatchObject(tooOld);
    expect(await members[1]!.counter('n').add()).toBe(2);
    expect(await record()).toMatchObject({ epoch, clusterId, state: 'running', restores: 0 });
  },
);

test('a new replica does not restore the bucket of live members of 0.8 whose lease stands still', async (context) => {
  const { open, record, bucket, folder } = await platform(context);
  const cluster = { recover: 'auto' };
  await (await open('older', cluster)).flush();
  expect(await record()).toHaveProperty('lease');
  // The members never renew the lease in a copy, as if they could not reach their bucket.
  const copy = path.join(folder, 'copy');
  await until('a copy', () => {
    try {
      cpSync(bucket, copy, { recursive: true });
      return true;
    } catch (error) {
      // The members replace objects meanwhile.
      if (Object(error).code === 'ENOENT') return false;
      throw error;
    }
  });
  const before = await record(copy);
  await expect(open('new', { ...cluster, bucket: copy })).rejects.toMatchObject(tooOld);
  expect(await record(copy)).toEqual(before);
});

test('a replica of 0.8 fails beside new members, also at the level of 0.8', async (context) => {
  const { open, status } = await platform(context);
  await (await open('older')).close();
  const store = await open('new');
  expect((await status())?.release).toBe('0.8');
  for (const cluster of [{}, { role: 'client' }])
    await expect(open('older', cluster)).rejects.toMatchObject(tooOld);
  expect(await store.counter('n').add()).toBe(1);
});

test('a member that restarts with the new release among members of 0.8 fails, and can go back', async (context) => {
  const { entry, folder } = await platform(context);
  const peers = (await freePorts(3)).map((port, at) => ({
    name: `m${at}`,
    address: `127.0.0.1:${port}`,
  }));
  const open = async (build: Build, name: string): Promise<Store> => {
    const dataDir = path.join(folder, name);
    const options = { name, dataDir, peers, logger: silentLogger, timeoutMs: patienceMs };
    const store: Store = await (await entry(build, 'store')).openStore(options);
    onTestFinished(() => store.close());
    try {
      await store.counter('starts').add();
      return store;
    } catch (error) {
      await store.close();
      throw error;
    }
  };
  const stores = await Promise.all(peers.map(({ name }) => open('older', name)));
  await stores[0]!.close();
  await expect(open('new', 'm0')).rejects.toMatchObject(tooOld);
  expect(await (await open('older', 'm0')).counter('starts').get()).toBe(4);
});

test('a rolling deploy at the level of 0.7 fails harmlessly, and works after finalize --release', async (context) => {
  const { open, status, deadline, cli } = await platform(context);
  await (await open('oldest')).close();
  const old = await open('old');
  await old.counter('n').add();
  const untilMs = await deadline();
  for (const cluster of [{}, { role: 'client' }])
    await expect(open('new', cluster)).rejects.toMatchObject(tooLow);
  expect(await status()).toMatchObject({ release: '0.7', rollback: { untilMs }, roles: [{}] });
  expect(await old.counter('n').add()).toBe(2);

  await cli('old', 'finalize', '--release');
  const upgraded = await open('new');
  await old.close();
  expect(await upgraded.counter('n').add()).toBe(3);
});

test('a store at the level of 0.7 is lifted past 0.8 once its members have stopped', async (context) => {
  const { open, status } = await platform(context);
  for (const [at, build] of (['oldest', 'old', 'new', 'old'] as const).entries()) {
    const store = await open(build);
    expect(await store.counter('starts').add()).toBe(at + 1);
    if (build === 'new') expect(await status()).toMatchObject({ release: '0.9', rollback: {} });
    await store.close();
  }
});
