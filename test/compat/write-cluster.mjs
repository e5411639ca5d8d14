/**
 * A bucket and the directory of its only replica, twice: after a clean shutdown (`sealed`), and after a
 * crash (`unsealed`). Each has had a restore, so that its record uses every field.
 */
import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';

export const access = { secret: 'a secret', listen: '127.0.0.1:0' };
export const encryptionKey = 'a key';

/** @param {string} checkout @param {string} folder */
export async function writeCluster(checkout, folder) {
  for (const state of ['sealed', 'unsealed']) {
    const args = [import.meta.filename, checkout, path.join(folder, state), state];
    const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
    if (stdout !== 'written\n') throw new Error(stderr);
  }
}

/** @param {string} checkout @param {string} folder @param {string} state */
async function runReplica(checkout, folder, state) {
  const entryPoint = (/** @type {string} */ name) =>
    import(pathToFileURL(path.join(checkout, `dist/src/${name}.js`)).href);
  /** @type {typeof import('quorate/store')} */
  const { openStore } = await entryPoint('store');
  /** @type {typeof import('quorate/cluster')} */
  const { restoreCluster } = await entryPoint('cluster');
  const cluster = { bucket: path.join(folder, 'bucket'), encryptionKey };
  const dataDir = path.join(folder, 'data');
  const open = () =>
    openStore({ ...access, name: 'own', dataDir, cluster: { ...cluster, host: 'own' } });
  const first = await open();
  await first.put('greeting', 'hello');
  await first.counter('n').add(5);
  await first.close();
  await restoreCluster({ ...cluster, secret: access.secret, at: new Date() });

  const store = await open();
  await store.counter('n').add(2);
  await store.queue('mail').push('waiting', { id: 'one' });
  await store.topic('news').publish('first');
  await store.put('token', `${await store.lock('l', ({ fencingToken }) => fencingToken)}`);
  if (state === 'sealed') await store.close();
  else while (!/^quorate_backup_age_seconds 0$/m.test(await store.metrics())) await sleep(50);
  process.stdout.write('written\n', () => process.kill(process.pid, 'SIGKILL'));
}

if (process.argv[1] === import.meta.filename) {
  const [checkout = '', folder = '', state = ''] = process.argv.slice(2);
  await runReplica(checkout, folder, state);
}
