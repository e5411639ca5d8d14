/** What a newer program learns from members of the previous release, which know no tenants. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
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
