/** A restore on real files, and the directory that it replaces. */
import { cpSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { restoreCluster } from '../../../src/cluster.ts';
import { silentLogger } from '../../../src/ports/logger.ts';
import { openStore } from '../../../src/store.ts';
import { patienceMs } from '../../processes/waiting.ts';

test('a directory that a restore replaces is set aside, and still has its writes', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-aside-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const bucket = join(folder, 'bucket');
  const dataDir = join(folder, 'data');
  const usual = { logger: silentLogger, thread: false, timeoutMs: patienceMs };
  const cluster = { bucket, leaveTimeoutMs: patienceMs };

  const first = await openStore({ ...usual, dataDir, name: 'a', cluster });
  await first.put('early', 'kept');
  await first.flush(() => {});
  const at = new Date();
  await expect.poll(() => Date.now()).toBeGreaterThan(at.getTime() + 1);
  await first.put('late', 'lost');
  await first.close();
  await restoreCluster({ bucket, at });

  const second = await openStore({ ...usual, dataDir, cluster });
  const values = [await second.get('early'), await second.get('late')];
  await second.close();
  expect(values).toEqual(['kept', undefined]);

  const copy = join(folder, 'copy');
  cpSync(join(dataDir, 'set-aside'), copy, { recursive: true });
  expect(readdirSync(copy)).toEqual(expect.arrayContaining(['identity', 'log', 'snapshots']));
  const aside = await openStore({ ...usual, dataDir: copy, name: 'a' });
  const late = await aside.get('late');
  await aside.close();
  expect(late).toBe('lost');
});
