/** Writes an agent's snapshot that lists another member, and a keyring with a rotated key. */
import { mkdirSync } from 'node:fs';
import path from 'node:path';

export const keys = ['AAECAwQFBgcICQoLDA0ODw==', 'EBESExQVFhcYGRobHB0eHw=='];

/** @param {typeof import('quorate/gossip')} quorate @param {string} folder */
export async function writeGossip(quorate, folder) {
  const target = path.join(folder, 'gossip');
  mkdirSync(target);
  const common = {
    bind: '127.0.0.1:0',
    key: keys[0] ?? '',
    preset: /** @type {const} */ ('local'),
  };
  const other = await quorate.openGossip({ ...common, name: 'other' });
  const { host, port } = other.address;
  const gossip = await quorate.openGossip({
    ...common,
    name: 'keeper',
    join: [`${host}:${port}`],
    snapshotPath: path.join(target, 'snapshot'),
    keyringPath: path.join(target, 'keyring'),
  });
  gossip.event('deploy', 'v1');
  await gossip.keys.install(keys[1] ?? '');
  await gossip.keys.use(keys[1] ?? '');
  await gossip.close();
  await other.close();
}
