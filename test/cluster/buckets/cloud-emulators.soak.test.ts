/**
 * Google's and Azure's buckets on their emulators. The file installs the tools, and then runs itself in a
 * network namespace with only loopback, so that no SDK can reach a metadata service or a real account.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { createRequire } from 'node:module';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { openBucket } from '../../../src/platform/bucket/open-bucket.ts';
import { NewProject } from '../../package/new-project.ts';
import { freePort } from '../../processes/ports.ts';
import { Program } from '../../processes/program.ts';
import { until } from '../../processes/waiting.ts';
import { bucketSuite, bytesOf, textAt } from '../rigs/bucket-suite.ts';

const root = join(import.meta.dirname, '../../..');
const project = new NewProject();
afterAll(() => project.remove());
const tools = process.env.QUORATE_CLOUD_TOOLS ?? project.folder;
const require = createRequire(`${tools}/`);
const servers: ChildProcess[] = [];
afterAll(() => {
  for (const server of servers) server.kill('SIGKILL');
});

async function serve(url: string, command: string, args: string[]): Promise<void> {
  servers.push(spawn(command, args, { cwd: project.folder, stdio: 'ignore' }));
  await until(`${url} to listen`, () => fetch(url).then(Boolean, () => false), 180_000);
}

async function startGoogle(port: number) {
  const url = `http://127.0.0.1:${port}`;
  const flags = `-scheme http -host 127.0.0.1 -port ${port} -backend memory -public-host 127.0.0.1:${port}`;
  await serve(url, join(tools, 'fake-gcs-server'), flags.split(' '));
  await fetch(`${url}/storage/v1/b`, { method: 'POST', body: '{"name":"test"}' });
  process.env.STORAGE_EMULATOR_HOST = url;
  return undefined;
}

async function startAzure(port: number) {
  const url = `http://127.0.0.1:${port}/dummy`;
  process.env.AZURITE_ACCOUNTS = 'dummy:ZHVtbXk=';
  const flags = `--blobHost 127.0.0.1 --blobPort ${port} --inMemoryPersistence --disableTelemetry --skipApiVersionCheck --silent`;
  await serve(url, process.execPath, [
    join(tools, 'node_modules/.bin/azurite-blob'),
    ...flags.split(' '),
  ]);
  const connection = `DefaultEndpointsProtocol=http;AccountName=dummy;AccountKey=ZHVtbXk=;BlobEndpoint=${url}`;
  process.env.AZURE_STORAGE_CONNECTION_STRING = connection;
  const { ContainerClient, ContainerSASPermissions } = require('@azure/storage-blob');
  const client = new ContainerClient(connection, 'test');
  await client.create();
  const terms = {
    permissions: ContainerSASPermissions.parse('rwdl'),
    expiresOn: new Date(Date.now() + 3_600_000),
  };
  return [client, new ContainerClient(await client.generateSasUrl(terms))];
}

let names = 0;

function replica(url: string, ...more: string[]): Program {
  const args = [url, join(project.folder, `data-${++names}`), ...more];
  const program = new Program(
    'a replica',
    fileURLToPath(new URL('../rigs/cloud-replica.mjs', import.meta.url)),
    args,
    undefined,
    {
      cwd: tools,
    },
  );
  onTestFinished(async () => void (await program.end('SIGKILL')));
  return program;
}

async function quorate(...args: string[]): Promise<void> {
  const command = new Program('quorate', 'dist/cli/main.js', args, undefined, { cwd: tools });
  expect(await command.ended(), command.log).toBe(0);
}

function emulatorSuite(cloud: string, start: (port: number) => Promise<object[] | undefined>) {
  let clients: readonly (object | undefined)[] = [];
  beforeAll(async () => {
    expect(Object.keys(networkInterfaces())).toEqual(['lo']);
    clients = (await start(await freePort())) ?? [undefined];
  }, 300_000);
  const newUrl = () => `${cloud}://test/shop & café+(${++names})`;
  const open = async (url = newUrl(), client = clients[0]) =>
    (await openBucket({ url, client })).bucket;

  bucketSuite('on the emulator', () => open());

  it('works with each kind of credential, and rejects a missing bucket', async () => {
    for (const client of clients) {
      const bucket = await open(newUrl(), client);
      await bucket.put('k', bytesOf('v'));
      expect(await bucket.list('')).toEqual(['k']);
    }
    await expect((await open(`${cloud}://missing`)).get('k')).rejects.toMatchObject({
      code: 'bucket-rejected',
    });
  });

  it('survives a deploy, a blocked main thread, a crash and a restore', async () => {
    const [url, copy] = [newUrl(), newUrl()];
    const first = await replica(url).ready();
    const second = await replica(url).ready();
    expect(await first.end('SIGTERM')).toBe(0);

    second.signal('SIGUSR2');
    await until('the main thread to block', () => second.log.includes('blocked\n'));
    const bucket = await open(url);
    const renewals = async () =>
      JSON.parse((await textAt(bucket, 'cluster.json'))!).lease?.renewals ?? 0;
    const before = await renewals();
    await until('three renewals', async () => (await renewals()) >= before + 3);

    await second.end('SIGKILL');
    const third = await replica(url).ready();
    expect(third.log).toMatch(/recovered automatically.*start 3 /s);
    await quorate('backup', '--bucket', url, '--out', join(project.folder, cloud));
    await third.end('SIGKILL');
    await quorate('restore', '--bucket', url, '--yes');
    await quorate('restore', '--bucket', url, '--into', copy);
    expect((await replica(copy).ready()).log).toContain('start 4 ');
  });

  it('a replica that cannot reach the running cluster says so', async () => {
    const url = newUrl();
    await replica(url, `127.0.0.1:${await freePort()}`).ready();
    const other = replica(url);
    await expect.poll(() => other.log, { timeout: 90_000 }).toContain('reaches no member');
  });
}

if (process.env.QUORATE_IN_NAMESPACE) {
  describe('fake-gcs-server', () => emulatorSuite('gs', startGoogle));
  describe('Azurite', () => emulatorSuite('azblob', startAzure));
} else {
  it('the emulators pass in a namespace with only loopback', (context) => {
    context.skip(process.platform !== 'linux', 'needs network namespaces');
    if (tools === project.folder) {
      project.npm('init', '-y');
      project.npm(
        'install',
        '--no-audit',
        '--no-fund',
        '--ignore-scripts',
        '@google-cloud/storage@9.1.0',
        '@azure/storage-blob@12.34.0',
        'azurite@3.38.0',
      );
      project.run('env', [
        `GOBIN=${tools}`,
        'go',
        'install',
        'github.com/fsouza/fake-gcs-server@v1.56.1',
      ]);
    }
    const node = process.execPath;
    const env = Object.entries({
      ...{
        PATH: process.env.PATH,
        HOME: project.folder,
        METADATA_SERVER_DETECTION: 'none',
        NO_COLOR: 1,
      },
      ...{ QUORATE_TIER: 'soak', QUORATE_IN_NAMESPACE: 1, QUORATE_CLOUD_TOOLS: tools },
      STORE_SECRET: 'a dummy secret for these replicas',
    }).map((pair) => pair.join('='));
    const vitest = [node, 'node_modules/vitest/vitest.mjs', 'run', import.meta.filename];
    project.run(
      'unshare',
      ['-rn', 'sh', '-c', 'ip link set lo up && exec env -i "$@"', 'sh', ...env, ...vitest],
      { cwd: root },
    );
  });
}
