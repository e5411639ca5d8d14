/** Buckets in real processes: races, kills and pauses, exit, and the store's worker thread. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'rolldown';
import { expect, it, onTestFinished } from 'vitest';
import { openBucket } from '../../../src/platform/bucket/open-bucket.ts';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger } from '../../../src/ports/logger.ts';
import { openStore } from '../../../src/store.ts';
import { Program } from '../../processes/program.ts';
import { until } from '../../processes/waiting.ts';
import { textAt } from '../rigs/bucket-suite.ts';
import { MemoryBucket } from '../rigs/memory-bucket.ts';
import { startMockS3 } from '../rigs/mock-s3.ts';

const credentials = { accessKeyId: 'dummy-id', secretAccessKey: 'dummy-secret' };
const fromRoot = (path: string) => fileURLToPath(new URL(`../../../${path}`, import.meta.url));

async function directory(): Promise<string> {
  const made = await temporaryDirectory();
  onTestFinished(() => made.remove());
  return made.path;
}

async function mockS3() {
  const mock = await startMockS3();
  onTestFinished(() => mock.close());
  return mock;
}

function start(cwd: string, env: Record<string, string> = {}): Program {
  const program = new Program('program', join(cwd, 'main.mjs'), [], '', { cwd, env });
  onTestFinished(async () => void (await program.end('SIGKILL')));
  return program;
}

/** Adds one to a counter forever, and prints each value that it has written. */
const racer = `
  import { writeSync } from 'node:fs';
  import { openBucket } from './open-bucket.mjs';
  const { bucket } = await openBucket('./bucket');
  for (let seen = 0; ; ) {
    const found = await bucket.get('counter');
    const count = Number(Buffer.from(found?.bytes ?? []));
    if (count < seen) throw new Error('read ' + count + ' after ' + seen);
    seen = count;
    if (await bucket.swap('counter', Buffer.from(String(count + 1)), found?.version))
      writeSync(1, ++seen + '\\n');
  }`;

it('a directory bucket never lets two compare-and-swaps win while processes are killed and paused', async (context) => {
  context.skip(process.platform === 'win32', 'Windows has no SIGSTOP');
  const cwd = await directory();
  const input = fromRoot('src/platform/bucket/open-bucket.ts');
  const names = { entryFileNames: '[name].mjs', chunkFileNames: '[name]-[hash].mjs' };
  await build({ input, platform: 'node', output: { dir: cwd, ...names } });
  writeFileSync(join(cwd, 'main.mjs'), racer);
  const racers = [start(cwd), start(cwd), start(cwd), start(cwd)];
  const wins = () => racers.flatMap(({ log }) => log.split('\n').filter(Boolean));
  const progress = async (): Promise<void> => {
    const wanted = wins().length + 15;
    await until('more swaps', () => wins().length >= wanted);
  };
  await until('every process to win', () => racers.every(({ log }) => log !== ''));
  const kills = 8;
  for (let round = 0; round < kills; round++) {
    const [paused, killed] = [racers[round % 4]!, racers[(round + 2) % 4]!];
    paused.signal('SIGSTOP');
    await killed.end('SIGKILL');
    await progress();
    paused.signal('SIGCONT');
    await killed.restart();
    await progress();
  }
  await Promise.all(racers.map((each) => each.end('SIGKILL')));
  expect(wins().filter((line) => !/^\d+$/.test(line))).toEqual([]);
  expect(new Set(wins()).size).toBe(wins().length);
  const { bucket } = await openBucket(join(cwd, 'bucket'));
  const count = Number(await textAt(bucket, 'counter'));
  // A process may be killed after a successful swap but before it prints the value.
  const unreported = () => count - wins().length;
  await until('the last output', () => unreported() <= kills + racers.length);
  expect(unreported()).toBeGreaterThanOrEqual(0);
  expect(await bucket.list('')).toEqual(['counter']);
});

it.each(['./bucket', 's3://test/shop'])(
  'a store on a worker thread backs up to the bucket %s, and its process exits after close()',
  async (bucket) => {
    const [cwd, mock] = [await directory(), await mockS3()];
    const entry = new URL('../../../dist/src/store.js', import.meta.url).href;
    const main = `
    import { openStore } from ${JSON.stringify(entry)};
    const cluster = { bucket: ${JSON.stringify(bucket)} };
    const options = { secret: 'a dummy secret for tests', listen: '127.0.0.1:0', cluster };
    const store = await openStore({ dataDir: 'data', ...options });
    await store.put('k', 'v');
    await store.close();`;
    writeFileSync(join(cwd, 'main.mjs'), main);
    const program = start(cwd, {
      AWS_ENDPOINT_URL_S3: mock.endpoint,
      AWS_ACCESS_KEY_ID: credentials.accessKeyId,
      AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
      AWS_SESSION_TOKEN: '',
    });
    expect(await program.ended(), program.log).toBe(0);
    const keys = bucket.startsWith('s3:')
      ? [...mock.objects.keys()]
      : await (await openBucket(join(cwd, bucket))).bucket.list('');
    expect(keys).toContainEqual(expect.stringContaining('archive/'));
  },
);

it.each(['a Bucket', 'a client', 'a function'])(
  'restores a store from a bucket that is configured with %s',
  async (kind) => {
    const { endpoint } = await mockS3();
    const provider = async () => credentials;
    const config = { credentials: provider, region: async () => 'eu-west-1', endpoint };
    const given =
      kind === 'a client' ? { client: { config } } : { credentials: provider, endpoint };
    const bucket = kind === 'a Bucket' ? new MemoryBucket() : { url: 's3://test/shop', ...given };
    const options = { secret: 'a dummy secret for tests', listen: '127.0.0.1:0', thread: true };
    for (const before of [undefined, 'v']) {
      const dataDir = await directory();
      const store = await openStore({
        ...options,
        dataDir,
        logger: silentLogger,
        cluster: { bucket },
      });
      try {
        expect(await store.get('k')).toBe(before);
        await store.put('k', 'v');
      } finally {
        await store.close();
      }
    }
  },
);
