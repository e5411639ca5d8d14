/** Uses a store while libuv's only thread is blocked, or while one of the store's file operations is. */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { openStore } from 'quorate/store';

const [scenario, folder = '', endpoint] = process.argv.slice(2);
const credentials = { accessKeyId: 'id', secretAccessKey: 'secret' };
const directory = join(folder, 'bucket');
const bucket = endpoint ? { url: 's3://test/a', endpoint, credentials } : directory;
const pipe = join(folder, 'pipe');
const dataDir = join(folder, 'data');
const leaveTimeoutMs = scenario === 'busy' ? 60_000 : 500;
const recover = scenario === 'busy' ? 'auto' : 'manual';
const store = await openStore({
  dataDir,
  secret: 's'.repeat(32),
  listen: 'localhost:0',
  cluster: { bucket, recover, encryptionKey: 'k'.repeat(32), leaveTimeoutMs },
});

if (scenario === 'busy') {
  execFileSync('mkfifo', [pipe]);
  let isBlocked = true;
  fs.open(pipe, 'r', () => {
    isBlocked = false;
  });
  const value = 'x'.repeat(500_000);
  await store.lock('import', async () => {
    for (let count = 0; count < 24; count++) await store.put(`key/${count}`, value);
  });
  await store.flush(() => {});
  await store.close();
  console.log(`closed while blocked: ${isBlocked}`);
  fs.openSync(pipe, 'w');
} else {
  // The replica reads its record regularly. From a pipe, that never returns.
  const names = fs.readdirSync(directory, { recursive: true, encoding: 'utf8' });
  const record = join(
    directory,
    names.find((name) => /^cluster\.json@versions\/.+\/./.test(name)) ?? '',
  );
  execFileSync('mkfifo', [pipe]);
  fs.renameSync(pipe, record);
  await promisify(fs.open)(record, 'w');
  process.on('exit', () => console.log('last listener'));
  if (scenario === 'exit') process.exit(0);
  await store.close();
  process.exitCode = 7;
}
