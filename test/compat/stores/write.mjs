/**
 * Records the stores that a release leaves when it runs work.mjs. Each is a folder with the directories
 * `a`, `b` and `c`, or fewer, with the `digest` of its last state, and the `time` at which it stopped:
 *
 * - `members-closed` and `members-killed` have fixed members. The first also has a `backup`.
 * - `cluster-closed` and `cluster-killed` have a `bucket`, from 0.4 on.
 * - `window-closed` is a cluster in the rollback window to 0.6, which copies events, from 0.7 on.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { smallFiles } from '../machines.mjs';
import { releasedCheckout } from '../released.ts';
import { digestOf } from '../state-digest.ts';
import { access } from '../write-cluster.mjs';
import { freePorts } from '../write-embedded.mjs';
import { begin } from './work.mjs';

export const names = ['a', 'b', 'c'];

/** @param {number} release the minor version */
export const storesOf = (release) => [
  ...(release >= 2 ? ['members-closed', 'members-killed'] : []),
  ...(release >= 4 ? ['cluster-closed', 'cluster-killed'] : []),
  ...(release === 7 || release === 8 ? ['window-closed'] : []),
];

/** @param {string} checkout @param {number} release @param {string} folder */
export function writeStores(checkout, release, folder) {
  for (const name of storesOf(release)) {
    const args = [import.meta.filename, checkout, `${release}`, path.join(folder, name)];
    const { stdout, stderr } = spawnSync(process.execPath, args, {
      encoding: 'utf8',
      timeout: 60_000,
    });
    if (stdout !== 'written\n') throw new Error(`could not record ${name}: ${stderr}`);
  }
}

/** @param {string} checkout @param {string} name */
const load = (checkout, name) =>
  import(pathToFileURL(path.join(checkout, `dist/src/${name}.js`)).href);

/**
 * From 0.3 on, a store runs a bundled copy of its state machine, which only an open store leads to.
 * @param {string} checkout @param {number} release @param {string} dataDir
 */
async function machinePrototype(checkout, release, dataDir) {
  if (release === 2) return (await load(checkout, 'kv/machine')).KvMachine.prototype;
  const probe = await (await load(checkout, 'store')).openStore({
    name: 'probe',
    dataDir,
    thread: false,
  });
  const prototype = Object.getPrototypeOf(probe.served.kv.parts.machine);
  await probe.close();
  rmSync(dataDir, { recursive: true });
  return prototype;
}

/** @param {string} checkout @param {number} release @param {string} folder */
async function record(checkout, release, folder) {
  const [kind, ending] = path.basename(folder).split('-');
  mkdirSync(folder, { recursive: true });
  const last = { index: 0, digest: '' };
  const prototype = await machinePrototype(checkout, release, path.join(folder, 'probe'));
  const { apply } = prototype;
  prototype.apply = function (
    /** @type {Uint8Array} */ entry,
    /** @type {{ index: number }} */ context,
  ) {
    const outcome = apply.call(this, entry, context);
    if (context.index > last.index)
      Object.assign(last, { index: context.index, digest: digestOf(this) });
    return outcome;
  };

  const peers = (await freePorts(3)).map((port, at) => ({
    name: `${names[at]}`,
    address: `127.0.0.1:${port}`,
  }));
  const bucket = path.join(folder, 'bucket');
  /** @param {import('./work.mjs').Library} library @param {string} name */
  const open = ({ openStore }, name) =>
    openStore({
      name,
      dataDir: path.join(folder, name),
      // Short, because whoever opens the store waits for the sessions to expire.
      sessionTtlMs: 2_000,
      settings: { log: smallFiles.settings.log },
      ...(release >= 3 && { thread: false }),
      ...(kind === 'members' ? { peers } : { ...access, cluster: { bucket, host: name } }),
    });
  if (kind === 'window') {
    const older = await load(await releasedCheckout({ skip() {} }, 'c5ea54b4'), 'store');
    await (await open(older, 'a')).close();
  }
  const library = await load(checkout, 'store');
  const isAlone = kind !== 'members' && ending === 'closed';
  const stores = await Promise.all(
    names.slice(0, isAlone ? 1 : 3).map((name) => open(library, name)),
  );
  const [store] = stores;
  if (store === undefined) throw new Error('no store is open');
  while ((await store.members()).filter(({ voter }) => voter).length < stores.length)
    await sleep(50);
  await begin(library, store, release);

  const { backupFile, backupDirectory } = await load(checkout, 'index');
  const backup = backupFile(path.join(folder, 'backup'));
  if (ending === 'closed') {
    if (kind === 'members' && release >= 3) await backup.write(store.backup());
    await Promise.all(stores.map((each) => each.close({ graceMs: 100 })));
    if (release === 2) await backup.write(backupDirectory({ dataDir: path.join(folder, 'a') }));
  } else if (kind === 'cluster') {
    const isUploaded = async (/** @type {typeof store} */ each) =>
      /^quorate_backup_age_seconds 0$/m.test(await each.metrics());
    while (!(await Promise.all(stores.map(isUploaded))).includes(true)) await sleep(50);
  }
  writeFileSync(path.join(folder, 'digest'), last.digest);
  writeFileSync(path.join(folder, 'time'), `${Date.now()}`);
  writeFileSync(1, 'written\n');
  process.kill(process.pid, 'SIGKILL');
}

if (process.argv[1] === import.meta.filename) {
  const [checkout = '', release = '', folder = ''] = process.argv.slice(2);
  await record(checkout, Number(release), folder);
}
