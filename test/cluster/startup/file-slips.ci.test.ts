/** Mistakes in `dataDir`, `secret` and the bucket's name, on real files. */
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { Registry } from '@prometheus-io/client';
import { Registry as OldRegistry } from 'prom-client';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { type Logger, silentLogger } from '../../../src/ports/logger.ts';
import { type OpenStoreOptions, openStore } from '../../../src/store.ts';
import { patienceMs, until } from '../../processes/waiting.ts';

const warnings: string[] = [];
const logger: Logger = {
  ...silentLogger,
  warn: (_, text) => void warnings.push(text),
  child: () => logger,
};

beforeEach(async () => {
  const [before, folder] = [process.cwd(), await temporaryDirectory()];
  process.chdir(folder.path);
  warnings.length = 0;
  onTestFinished(() => {
    process.chdir(before);
    return folder.remove();
  });
});
afterEach(() => void vi.unstubAllEnvs());

async function open(options: object) {
  const own = {
    name: 'a',
    dataDir: 'data',
    listen: '127.0.0.1:0',
    secret: 'shared',
    thread: false,
  };
  const all = { ...own, logger, timeoutMs: patienceMs, ...options };
  const store = await openStore(all as OpenStoreOptions);
  onTestFinished(() => store.close());
  return store;
}

function write(files: readonly string[]): void {
  for (const file of files) {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, file);
  }
}

const cluster = { bucket: './bucket' };

test.each([{}, { cluster }])(
  "keeps the application's files in `dataDir`, with %j",
  async (more) => {
    const files = [
      ...['store/index.js', 'store/data.mdb', 'store/kv/notes.txt', 'stores/modules/user.js'],
      ...['log/production.log', 'log/config.new', 'log/old/1.log'],
      ...['snapshots/home.png', 'snapshots/upload.tmp', 'snapshots/video.part'],
      ...['quarantine/list.txt', 'lock.1', 'lock.old.tmp', 'cluster/bucket', 'cluster/lock.2'],
    ];
    write(files);
    const count = async (dataDir: string) => {
      const store = await open({ dataDir, ...more });
      return store
        .counter('n')
        .add()
        .finally(() => store.close());
    };
    expect(await count('.')).toBe(1);
    // With `cluster`, a start elsewhere makes the first member obsolete, so that it is deleted.
    await count('cluster' in more ? 'elsewhere' : '');
    expect(await count('')).toBe(3);
    expect(files.map((file) => readFileSync(file, 'utf8'))).toEqual(files);
  },
);

test.each(['vote', 'reserve', 'quarantine', 'joining', 'first-view', 'kv-clock'])(
  "rejects a `dataDir` whose %s is the application's",
  async (file) => {
    write([file]);
    for (const more of [{}, { cluster }])
      await expect(open({ dataDir: '.', ...more })).rejects.toThrow(/is not Quorate's.*`dataDir`/);
    expect(readFileSync(file, 'utf8')).toBe(file);
  },
);

test.each(['cluster/state.json', 'cluster/bootstrap'])(
  "rejects adopting `cluster` where %s is the application's",
  async (file) => {
    mkdirSync('cluster');
    writeFileSync(file, '{"nodes":3}');
    await (await open({ dataDir: '.' })).close();
    await expect(open({ dataDir: '.', cluster })).rejects.toThrow(/is not Quorate's.*`dataDir`/);
    expect(readFileSync(file, 'utf8')).toBe('{"nodes":3}');
  },
);

test.each(['', null, false, true, {}, Promise.resolve('late')])(
  'rejects the secret %j',
  async (secret) => {
    await expect(open({ secret, cluster })).rejects.toThrow('`secret` must be a string');
    await expect(open({ secret })).rejects.toThrow('`secret` must be a string');
  },
);

test.each([
  ['my-bucket', 'write s3://my-bucket, gs://my-bucket or azblob://my-bucket'],
  ['my-bucket/shop', 'or ./my-bucket/shop for a directory'],
  ['existing', 'or ./existing for a directory'],
  ['$(BUCKET)', 'variable is expanded'],
  ['s3:/my-bucket', 's3://'],
  ['gs:my-bucket', 'gs://'],
  ['r2://my-bucket', 's3://'],
])('rejects the bucket %s', async (bucket, advice) => {
  write(['existing/file']);
  for (const secret of ['shared', undefined])
    await expect(open({ secret, cluster: { bucket } })).rejects.toThrow(advice);
  expect(existsSync(bucket)).toBe(bucket === 'existing');
});

test("a registry that was merged while the replica was a client has all of a member's metrics", async () => {
  const single = { cluster: { ...cluster, voters: 1, standbys: 0 } };
  const member = await open(single);
  const client = await open({ ...single, name: 'b', dataDir: 'b' });
  const merged = Registry.merge([client.metricsRegistry]);
  const old = OldRegistry.merge([new OldRegistry(), client.metricsRegistry]);
  const described = async (registry: Pick<Registry, 'metrics'>) =>
    (await registry.metrics()).match(/^# .*/gm)!.sort();
  expect(await described(merged)).toEqual(await described(member.metricsRegistry));
  expect(await described(old)).toEqual(await described(merged));
  await member.close();
  for (const each of [merged, old])
    await until('samples', async () => /^quorate_backup_age_seconds /m.test(await each.metrics()));
  expect(await old.metrics()).toMatch(/^quorate_request_seconds_bucket\{.*le="\+Inf"\} \d+$/m);
});

test.each([
  ['cluster', 's3://my-bucket/shop'],
  ['cluster', { Bucket: './bucket' }],
  ['cluster', {}],
  ['cluster', { url: './bucket' }],
  ['cluster', ''],
  ['cluster', true],
  ['cluster', { bucket: 5 }],
  ['dataDir', undefined],
  ['dataDir', null],
  ['dataDir', 5],
])('a replica with %s: %j is rejected with the name of the option', async (name, value) => {
  for (const member of [undefined, 'web']) {
    const opening = open({ name: member, cluster: { bucket: './bucket' }, [name]: value });
    await expect(opening).rejects.toMatchObject({
      code: 'invalid-config',
      message: expect.stringMatching(new RegExp(`${name}|bucket`)),
    });
  }
});

test('slips that need files or certificates stop a deploy, or leave it working', async () => {
  const pem = (name: string) =>
    readFileSync(new URL(`../../ports/certificates/${name}.pem`, import.meta.url), 'utf8');
  const own = {
    certificate: pem('server'),
    key: pem('server-key'),
    authorities: [pem('authority')],
  };
  const tls = (change = {}) => ({ credentials: { ...own, ...change }, dialedName: 'host' });
  let starts = 0;
  const start = (slip = {}) =>
    open({ name: undefined, dataDir: `data-${++starts}`, cluster, tls: tls(), ...slip });
  let good = await start();
  await good.counter('n').add();
  cpSync('bucket', 'copy', { recursive: true });
  const rejected: readonly (readonly [string, object])[] = [
    ...[undefined, null, 5].map((dataDir) => ['dataDir', { dataDir }] as const),
    ...[5, 's3:/shop', '$(BUCKET)', './copy'].map(
      (bucket) => ['bucket', { cluster: { bucket } }] as const,
    ),
    ['`tls`', { tls: tls({ authorities: [pem('stranger')] }) }],
    ['requires TLS', { tls: undefined }],
    ['rejects this', { tls: tls({ certificate: pem('foreign'), key: pem('foreign-key') }) }],
    ['secret', { secret: undefined }],
  ];
  for (const [name, slip] of rejected)
    await expect(start(slip), JSON.stringify(slip)).rejects.toThrow(name);
  symlinkSync('bucket', 'mount');
  for (const slip of [{ dataDir: '' }, { cluster: { bucket: ' ./mount/\r\n' } }, {}]) {
    const next = await start(slip);
    await good.close();
    await next.counter('n').add();
    good = next;
  }
  await good.close();
  expect(await (await start()).counter('n').get()).toBe(4);
  expect(warnings.filter((text) => text.startsWith('founded'))).toHaveLength(1);
});
