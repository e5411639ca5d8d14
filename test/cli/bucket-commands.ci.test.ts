/** `quorate backup` and `quorate restore` with `--bucket`, against an S3 mock. */
import { existsSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import type { ClusterOptions } from '../../src/cluster/options.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import { openStore } from '../../src/store.ts';
import { type Fault, s3Error, startMockS3 } from '../cluster/rigs/mock-s3.ts';
import { patienceMs, until } from '../processes/waiting.ts';
import { Shell } from './shell.ts';

const credentials = { accessKeyId: 'dummy-id', secretAccessKey: 'dummy-secret' };
const says = (code: number, text: string) => ({ code, text: expect.stringContaining(text) });

async function setUp() {
  const [shell, mock] = [new Shell(), await startMockS3()];
  onTestFinished(() => mock.close());
  const { endpoint } = mock;
  let replicas = 0;
  const open = async (prefix: string, encryptionKey = 'key\n', more: ClusterOptions = {}) => {
    const bucket = { url: `s3://test/${prefix}`, endpoint, credentials };
    const store = await openStore({
      ...{ dataDir: shell.path(`data-${++replicas}`), listen: '127.0.0.1:0', secret: 'secret\n' },
      ...{ logger, thread: false, timeoutMs: patienceMs },
      cluster: { bucket, encryptionKey, ...more },
    });
    onTestFinished(() => store.close());
    return store;
  };
  const store = await open('shop');
  await store.put('card', 'confidential');
  const env = {
    AWS_ENDPOINT_URL: endpoint,
    AWS_ACCESS_KEY_ID: credentials.accessKeyId,
    AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
  };
  return { shell, mock, open, store, env };
}

test('a backup is taken through a replica, or from the bucket alone, and can be restored', async () => {
  const { shell, store, env } = await setUp();
  shell.write('secret', 'secret\n');
  const backup = 'quorate backup --bucket s3://test/shop --out';
  expect(await shell.run(`${backup} live --secret-file secret`, env)).toEqual(says(0, 'verified'));
  await store.close();
  expect(await shell.run(`${backup} cold`, env)).toEqual(says(1, 'is encrypted'));
  const cold = await shell.run(`${backup} cold --encryption-key-env K`, { ...env, K: 'key' });
  expect(cold).toEqual({ code: 0, text: expect.not.stringContaining('lacks any writes') });
  for (const name of ['live', 'cold']) {
    await shell.run(`quorate restore ${name} --data ${name}-data --name a`);
    const restored = await openStore({ name: 'a', dataDir: shell.path(`${name}-data`), logger });
    expect(await restored.get('card').finally(() => restored.close())).toBe('confidential');
  }
});

test('`--into` makes an independent, encrypted store, and only reads the original', async () => {
  const { shell, mock, open, store, env } = await setUp();
  await store.close();
  mock.requests.length = 0;
  const copy = (into: string) =>
    shell.run(`quorate restore --bucket s3://test/shop --into s3://test/${into}`, {
      ...env,
      STORE_ENCRYPTION_KEY: 'key',
    });
  expect(await copy('staging')).toEqual(says(0, 'Restored into s3://test/staging'));
  expect(await copy('shop')).toEqual(says(1, 'holds a store already'));
  const writes = mock.requests.filter(({ method }) => method !== 'GET');
  expect(writes.filter(({ url }) => !url.startsWith('/test/staging/'))).toEqual([]);
  for (const bytes of mock.objects.values()) expect(bytes.includes('confidential')).toBe(false);
  const [shop, staging] = [await open('shop'), await open('staging')];
  expect(await staging.get('card')).toBe('confidential');
  await staging.put('card', 'changed');
  expect(await shop.get('card')).toBe('confidential');
});

test('a restore and a copy send the encryption headers of their flags', async () => {
  const { shell, mock, store, env } = await setUp();
  await store.close();
  mock.demands = ['aws:kms:dsse', 'key'];
  const restore = (flags: string) =>
    shell.run(`quorate restore --bucket s3://test/shop ${flags}`, {
      ...env,
      STORE_ENCRYPTION_KEY: 'key',
    });
  const headers = '--s3-encryption aws:kms:dsse --s3-kms-key-id key';
  expect(await restore('--into s3://test/copy')).toEqual(says(1, '--s3-kms-key-id'));
  expect(await restore(`--into s3://test/copy ${headers}`)).toEqual(says(0, 'Restored into'));
  expect(await restore(`--keep-time --yes ${headers}`)).toEqual(says(0, 'Restored'));
});

test.each([
  ['a byte-order mark and CRLF', '\ufeffkey\r\n', (text: string) => text],
  ['a final space', 'key \n', (text: string) => text.replace('\n', '')],
  ['blank lines', 'key\n\n', (text: string) => text.trim()],
])('a secret and key file with %s works as the service has read it', async (_, text, read) => {
  const shell = new Shell();
  shell.write('file', text);
  const store = await openStore({
    ...{
      dataDir: shell.path('data'),
      listen: '127.0.0.1:0',
      secret: read(text),
      logger,
      thread: false,
    },
    cluster: { bucket: shell.path('bucket'), encryptionKey: read(text) },
  });
  onTestFinished(() => store.close());
  const restore =
    'quorate restore --bucket ./bucket/ --secret-file file --encryption-key-file file';
  expect(await shell.run(`${restore} --force`)).toEqual(says(2, 'restore from the replica'));
});

test('a service that does not trim its key file reads the backup that replaces one with a lost key', async () => {
  const { shell, open, store, env } = await setUp();
  shell.write('new', 'new key\n');
  const restore = 'quorate restore --bucket s3://test/shop --encryption-key-file new --force --yes';
  expect(await shell.run(restore, { ...env, STORE_SECRET: 'secret' })).toEqual(says(0, 'Restored'));
  await store.closed;
  expect(await (await open('shop', 'new key\n')).get('card')).toBe('confidential');
});

test('a command creates no mistyped bucket directory', async () => {
  const shell = new Shell();
  expect(await shell.run('quorate status --bucket ./typo')).toEqual(says(1, 'does not exist'));
  expect(existsSync(shell.path('typo'))).toBe(false);
});

test("role credentials come from the application's SDK, and `--at` is checked", async () => {
  const { shell, mock, store } = await setUp();
  await store.close();
  const env = { AWS_ENDPOINT_URL: mock.endpoint, QUORATE_ENCRYPTION_KEY: 'key\n' };
  const restore = (flags = '') =>
    shell.run(`quorate restore --bucket s3://test/shop ${flags}`, env);
  expect((await restore()).text).toContain('aws configure export-credentials');
  const role = JSON.stringify({ ...credentials, accessKeyId: 'role-id' });
  shell.write(
    'node_modules/@aws-sdk/client-s3/index.js',
    `exports.S3Client = class {
      constructor({ region }) {
        this.config = { region: async () => region ?? Promise.reject(new Error('Region is missing')), credentials: async () => (${role}) };
      }
    };`,
  );
  expect(await restore('--at 2999-01-01T00:00Z')).toEqual(says(2, 'is in the future'));
  expect(mock.requests.at(-1)!.headers.authorization).toContain('Credential=role-id/');
  expect((await restore('--at 2026-02-30T00:00Z')).text).toContain('must be a time that exists');
});

test('`quorate status` fails with the cause while the backup is stalled', async () => {
  const { shell, mock, store, env } = await setUp();
  let isDenied = true;
  const denyUploads: Fault = (response, serve, { method }) => {
    mock.faults.push(denyUploads);
    return isDenied && method === 'PUT' ? s3Error(403, 'AccessDenied')(response) : serve();
  };
  mock.faults.push(...Array(50).fill(denyUploads));
  await store.put('card', 'changed');
  await until('the warning', async () => (await store.health()).warning !== undefined);
  const status = await shell.run('quorate status --bucket s3://test/shop', {
    ...env,
    STORE_SECRET: 'secret',
  });
  isDenied = false;
  expect(status).toEqual({ code: 1, text: expect.stringMatching(/is unhealthy: .*AccessDenied/) });
});

test('`quorate status` names the lease while that pauses the store', async () => {
  const { shell, mock, open, env } = await setUp();
  const store = await open('leased', 'key', { recover: 'auto', leaseMs: 2_000 });
  let isDown = true;
  const failWrites: Fault = (response, serve, { method }) => {
    mock.faults.push(failWrites);
    return isDown && method === 'PUT' ? s3Error(503, 'SlowDown')(response) : serve();
  };
  mock.faults.push(...Array(50).fill(failWrites));
  await until('the pause', async () => !(await store.health()).ok);
  const status = await shell.run('quorate status --bucket s3://test/leased --timeout 1s', {
    ...env,
    STORE_SECRET: 'secret',
  });
  isDown = false;
  expect(status).toEqual({ code: 1, text: expect.stringMatching(/a test write failed: .* lease/) });
});
