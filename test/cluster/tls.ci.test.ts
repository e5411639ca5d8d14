/** Replicas that authenticate each other with certificates instead of a secret. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import { openStore } from '../../src/store.ts';
import { patienceMs, patientStore } from '../processes/waiting.ts';

const pem = (name: string): string =>
  readFileSync(new URL(`../ports/certificates/${name}.pem`, import.meta.url), 'utf8');

test('replicas with one certificate for their IP address replace each other, and serve a client', async () => {
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const credentials = {
    certificate: pem('server'),
    key: pem('server-key'),
    authorities: [pem('authority')],
  };
  const patient = { leaveTimeoutMs: patienceMs, failAfterMs: patienceMs };
  const open = async (name: string, role: 'auto' | 'client' = 'auto') => {
    const store = await openStore({
      ...{ ...patientStore, logger, thread: false, listen: '127.0.0.1:0' },
      tls: { credentials, dialedName: 'host' },
      dataDir: join(directory.path, name),
      cluster: { bucket: join(directory.path, 'bucket'), role, ...patient },
    });
    onTestFinished(() => store.close());
    return store;
  };
  const old = await open('old');
  await old.counter('n').add();
  const next = await open('next');
  await old.close();
  expect(await next.counter('n').add()).toBe(2);
  expect(await (await open('script', 'client')).counter('n').add()).toBe(3);
});
