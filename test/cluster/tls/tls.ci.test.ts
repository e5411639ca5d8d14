/** Replicas that authenticate each other with certificates instead of a secret. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { recordKey } from '../../../src/cluster/record/record.ts';
import { openBucket } from '../../../src/platform/bucket/open-bucket.ts';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { openStore } from '../../../src/store.ts';
import { patienceMs, patientStore } from '../../processes/waiting.ts';

const pem = (name: string): string =>
  readFileSync(new URL(`../../ports/certificates/${name}.pem`, import.meta.url), 'utf8');

const credentials = {
  certificate: pem('server'),
  key: pem('server-key'),
  authorities: [pem('authority')],
};
const tls = { credentials, dialedName: 'host' } as const;

async function opener() {
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const path = (name: string) => join(directory.path, name);
  const open = async (name: string, bucket: string, options: object) => {
    const store = await openStore({
      ...{ ...patientStore, logger, thread: false, listen: '127.0.0.1:0', secret: 'shared' },
      ...{ dataDir: path(name), cluster: { bucket: path(bucket) }, ...options },
    });
    onTestFinished(() => store.close());
    return store;
  };
  return { open, path };
}

test('a replica with `tls` is rejected if the members lack it', async () => {
  const { open } = await opener();
  await open('old', 'bucket', {});
  await expect(open('new', 'bucket', { tls })).rejects.toMatchObject({
    code: 'tls-failed',
    message: expect.stringMatching(/^`tls` .* does not use TLS/),
  });
});

test.each([
  ['a plain', {}, { tls }],
  ['a TLS', { tls }, {}],
])(
  "%s replica recovers although another cluster has a dead member's address",
  async (_, own, other) => {
    const { open, path } = await opener();
    const recovering = (name: string) => ({ bucket: path(name), recover: 'auto', leaseMs: 2_000 });
    const first = await open('first', '', { ...own, cluster: recovering('live') });
    await first.counter('n').add();
    await first.flush(() => {});
    const { bucket } = await openBucket(path('live'));
    const { bytes } = (await bucket.get(recordKey))!;
    await first.close();
    // Put the record back, as if the replica had crashed.
    await bucket.swap(recordKey, bytes, (await bucket.get(recordKey))!.version);
    const [listen] = /127\.0\.0\.1:\d+/.exec(new TextDecoder().decode(bytes))!;
    await open('stranger', 'other', { ...other, listen });
    const next = await open('next', '', { ...own, cluster: recovering('live') });
    expect(await next.counter('n').get()).toBe(1);
  },
);

test('replicas with one certificate for their IP address replace each other, and serve a client', async () => {
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const patient = { leaveTimeoutMs: patienceMs, failAfterMs: patienceMs };
  const open = async (name: string, role: 'auto' | 'client' = 'auto') => {
    const store = await openStore({
      ...{ ...patientStore, logger, thread: false, listen: '127.0.0.1:0' },
      tls,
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
