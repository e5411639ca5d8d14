/** Streams in a member's store that has reached its quota. */
import { expect, it, onTestFinished } from 'vitest';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { bytes, json, openStore } from '../../../src/store.ts';
import { patienceMs as timeoutMs } from '../../processes/waiting.ts';

it('refuses a stream while the margin still has room for the steps of other jobs', async () => {
  const directory = await temporaryDirectory();
  const options = { name: 'a', dataDir: directory.path, quotaBytes: 2 ** 20, logger, timeoutMs };
  const store = await openStore(options);
  onTestFinished(async () => {
    await store.close();
    await directory.remove();
  });
  const talks = store.queue('talks', json(), { output: bytes, attempts: 1 });
  const orders = store.workflow('orders', json(), { attempts: 1 });
  const [talk, order] = await Promise.all([talks.push(0), orders.push(0)]);
  void talks.work(async (_, { output }) => {
    for (;;) await output.write(crypto.getRandomValues(new Uint8Array(65_536)));
  });
  await expect(talks.result(talk)).rejects.toThrow('the store is full');
  void orders.work((_, run) => run.step('charge', () => 'paid', { attempts: 1 }));
  expect(await orders.result(order)).toBe('paid');
});
