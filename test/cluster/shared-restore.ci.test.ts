/** Stores that share a replica's data directory, on real files. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { restoreCluster } from '../../src/cluster.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { type Logger, silentLogger } from '../../src/ports/logger.ts';
import { openStore } from '../../src/store.ts';
import { patienceMs } from '../processes/waiting.ts';

test('stores stop if their owner closes before it has noticed a restore, and a new one starts', async () => {
  const folder = await temporaryDirectory();
  onTestFinished(() => folder.remove());
  const bucket = join(folder.path, 'bucket');
  const codes = new Set<unknown>();
  const logger: Logger = {
    ...silentLogger,
    error: ({ err }) => void codes.add(Object(err).code),
    child: () => logger,
  };
  const open = async () => {
    const options = { dataDir: join(folder.path, 'data'), logger, timeoutMs: patienceMs };
    const store = await openStore({ ...options, thread: false, cluster: { bucket } });
    onTestFinished(() => store.close());
    return store;
  };
  const [owner, ...others] = [await open(), await open(), await open()];
  await owner.put('key', 'value');
  await restoreCluster({ bucket, force: true });
  await owner.close();
  for (const store of others) {
    await expect(store.get('key')).rejects.toThrow(/was restored|is closed/);
    await store.close();
  }
  expect(codes).toContain('cluster-restored');
  expect(await (await open()).get('key')).toBe('value');
});
