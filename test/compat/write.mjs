/**
 * Writes what a release leaves on disk, for `written/`:
 *
 *     node test/compat/write.mjs CHECKOUT [FOLDER]
 *
 * CHECKOUT is the release's folder in `.cache/released`. `written/0.1` is from commit b2e5ee1, and is never
 * rewritten: later releases get a folder named after their commit.
 */
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { pack } from './packed.mjs';
import { releases } from './released.ts';
import { writeStores } from './stores/write.mjs';
import { writeCluster } from './write-cluster.mjs';
import { writeEmbedded } from './write-embedded.mjs';
import { writeGossip } from './write-gossip.mjs';
import { writeServer } from './write-server.mjs';

/**
 * Writes it all into files of `target`.
 * @param {string} checkout
 * @param {string} target
 */
export async function writeAll(checkout, target) {
  const entryPoint = (/** @type {string} */ name) =>
    import(pathToFileURL(path.join(checkout, `dist/src/${name}.js`)).href);
  const folder = mkdtempSync(path.join(tmpdir(), 'quorate-compat-'));
  mkdirSync(target, { recursive: true });
  try {
    const embedded = await writeEmbedded(await entryPoint('index'), folder);
    const server = await writeServer(await entryPoint('server'), folder);
    await writeGossip(await entryPoint('gossip'), folder);
    const hasCluster = existsSync(path.join(checkout, 'dist/src/cluster.js'));
    if (hasCluster) await writeCluster(checkout, path.join(folder, 'cluster'));
    const release = releases.indexOf(/** @type {never} */ (path.basename(checkout))) + 1;
    if (release === 0) throw new Error(`${checkout} is not named after a commit in released.ts`);
    writeStores(checkout, release, path.join(folder, 'stores'));
    for (const name of [
      'embedded',
      'backups',
      'server',
      'gossip',
      ...(release >= 2 ? ['stores'] : []),
      ...(hasCluster ? ['cluster'] : []),
    ]) {
      pack(path.join(folder, name), path.join(target, `${name}.packed`));
    }
    writeFileSync(
      path.join(target, 'facts.json'),
      `${JSON.stringify({ ...embedded, ...server }, null, 2)}\n`,
    );
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const [, , checkout, given] = process.argv;
  if (checkout === undefined) throw new Error('which built checkout?');
  const target = given ?? path.join(import.meta.dirname, 'written', path.basename(checkout));
  await writeAll(path.resolve(checkout), path.resolve(target));
}
