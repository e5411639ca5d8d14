/** Upgrades stores of the latest release to the current build, over real connections. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, type TestContext, test } from 'vitest';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { openStore, type Store } from '../../../src/store.ts';
import { latestRelease, releasedCheckout } from '../../compat/released.ts';
import { freePorts } from '../../processes/ports.ts';
import { patienceMs, until } from '../../processes/waiting.ts';

async function startReleased(context: TestContext) {
  const checkout = await releasedCheckout(context, latestRelease);
  const released = await import(pathToFileURL(path.join(checkout, 'dist/src/store.js')).href);
  const folder = mkdtempSync(path.join(tmpdir(), 'quorate-adoption-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const peers = (await freePorts(3)).map((port, at) => ({
    name: `m${at}`,
    address: `127.0.0.1:${port}`,
  }));
  const open = async (name: string, more: object, opener = openStore): Promise<Store> => {
    const dataDir = path.join(folder, name);
    const store = await opener({
      name,
      dataDir,
      secret: 'shared',
      logger,
      timeoutMs: patienceMs,
      ...more,
    });
    onTestFinished(() => store.close());
    return store;
  };
  const stores = await Promise.all(
    peers.map(({ name }) => open(name, { peers }, released.openStore)),
  );
  await until('three voters', async () => {
    return (await stores[0]!.members()).filter(({ voter }) => voter).length === 3;
  });
  /** Restarts each member with the current build, and writes through all of them each time. */
  const deploy = async (more: object): Promise<void> => {
    for (const [at, { name }] of peers.entries()) {
      await stores[at]!.close();
      stores[at] = await open(name, { peers, ...more });
      for (const store of stores) await store.counter('n').add();
    }
  };
  return { folder, stores, open, deploy };
}

test('a released cluster adopts `cluster` in the deploy that upgrades it, and then scales to zero', async (context) => {
  const { folder, stores, open, deploy } = await startReleased(context);
  const patient = { leaveTimeoutMs: patienceMs, failAfterMs: patienceMs };
  const options = { thread: false, cluster: { bucket: path.join(folder, 'bucket'), ...patient } };
  await deploy(options);
  await until('managed voters', async () => {
    return /^quorate_cluster_replicas\{role="voter"\} 3$/m.test(await stores[0]!.metrics());
  });
  await Promise.all(stores.map((store) => store.close()));
  const fresh = await open('fresh', { ...options, listen: '127.0.0.1:0' });
  expect(await fresh.counter('n').get()).toBe(9);
});
