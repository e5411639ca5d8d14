/** Tenants beside members and workers of the previous release, which know none. */
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../src/client.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import * as current from '../../src/store.ts';
import { freePorts } from '../processes/ports.ts';
import { rejects } from '../store/support/rig.ts';
import { releasedCheckout } from './released.ts';

test('tenants, batches and run.group throw on members of release 0.9', async (context) => {
  const checkout = await releasedCheckout(context, 'd325c1ad');
  const released: typeof current = await import(join(checkout, 'dist/src/store.js'));
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const peers = [{ name: 'a', address }];
  const options = { name: 'a', dataDir: directory.path, peers, thread: false, logger };
  const member = await released.openStore(options);
  onTestFinished(() => member.close());
  const store = current.connectStore({ client: connect({ endpoints: [address], logger }), logger });
  onTestFinished(() => store.close());

  const queue = store.queue('q');
  await rejects(queue.push(1, { tenant: 'a' }), 'native-store-required');
  await rejects(
    queue.workBatch(() => {}),
    'native-store-required',
  );
  await queue.push(1, { group: 'g' });
  const run = await new Promise<current.ItemRun>((resolve) => {
    void queue.work((_, given) => resolve(given));
  });
  await rejects(() => run.group, 'native-store-required', 'run.group');
  expect({ ...run }).toMatchObject({ attempt: 1, tenant: undefined });
}, 600_000);

test("a worker of release 0.9 leaves a tenant's schedule to a newer one", async (context) => {
  const checkout = await releasedCheckout(context, 'd325c1ad');
  const released: typeof current = await import(join(checkout, 'dist/src/store.js'));
  const client: { connect: typeof connect } = await import(join(checkout, 'dist/src/client.js'));
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const peers = [{ name: 'a', address }];
  const options = { name: 'a', dataDir: directory.path, peers, thread: false, logger };
  const member = await current.openStore(options);
  onTestFinished(() => member.close());
  const old = released.connectStore({
    client: client.connect({ endpoints: [address], logger }),
    logger,
  });
  onTestFinished(() => old.close());

  const queue = member.queue('q');
  const once = { everyMs: 1_000, limit: 1, startAt: Date.now() };
  await queue.schedules.put('first', 1, { ...once, tenant: 'a' });
  await queue.schedules.put('second', 2, once);
  const seen: unknown[] = [];
  void old.queue('q').work((value) => void seen.push(value));
  await vi.waitUntil(() => seen.includes(2), 60_000);
  await old.close();
  void queue.work((value, { tenant }) => void seen.push([value, tenant]));
  await vi.waitUntil(() => seen.length === 2, 60_000);
  expect(seen).toEqual([2, [1, 'a']]);
  expect(await queue.schedules.get('first')).not.toHaveProperty('delayMs');
}, 600_000);
