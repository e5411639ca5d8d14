/**
 * Writes a server whose users, leases and revisions are all in its log, an etcd-format snapshot of
 * it, and a directory restored from that snapshot, which has everything in its store.
 */
import path from 'node:path';
import { freePorts } from './write-embedded.mjs';

const base64 = (/** @type {string} */ text) => Buffer.from(text).toString('base64');

/** @param {typeof import('quorate/server')} quorate @param {string} folder */
export async function writeServer(quorate, folder) {
  const [port, peer] = await freePorts(2);
  const [clientUrl, peerUrl] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${peer}`];
  const settings = await quorate.readServerSettings([
    ...['--name', 'own', '--data-dir', path.join(folder, 'server/data'), '--log-level', 'error'],
    ...['--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl],
    ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
    ...['--initial-cluster', `own=${peerUrl}`, '--bcrypt-cost', '4'],
  ]);
  const server = await quorate.openServer(settings);
  let token = '';
  const post = async (/** @type {string} */ route, /** @type {object} */ body) => {
    const headers = token === '' ? {} : { authorization: token };
    const answer = await fetch(clientUrl + route, {
      method: 'POST',
      headers,
      body: JSON.stringify(body),
    });
    const text = await answer.text();
    if (!answer.ok) throw new Error(`${route}: ${text}`);
    return JSON.parse(text);
  };
  const put = (/** @type {string} */ key, /** @type {string} */ value, lease = '0') =>
    post('/v3/kv/put', { key: base64(key), value: base64(value), lease });

  for (let n = 1; n <= 6; n++) await put('counter', `${n}`);
  await put('deleted', 'was here');
  await post('/v3/kv/deleterange', { key: base64('deleted') });
  await post('/v3/lease/grant', { TTL: '4000000000', ID: '77' });
  await put('leased', 'lives long', '77');
  const {
    header: { revision },
  } = await put('binary', '\u0000\u00ff ☕');
  await post('/v3/kv/compaction', { revision: '4', physical: true });
  await post('/v3/auth/user/add', { name: 'root', password: 'top' });
  await post('/v3/auth/user/add', { name: 'reader', password: 'r' });
  await post('/v3/auth/role/add', { name: 'root' });
  await post('/v3/auth/role/add', { name: 'reads' });
  const perm = { permType: 'READ', key: base64('counter') };
  await post('/v3/auth/role/grant', { name: 'reads', perm });
  await post('/v3/auth/user/grant', { user: 'root', role: 'root' });
  await post('/v3/auth/user/grant', { user: 'reader', role: 'reads' });
  await post('/v3/auth/enable', {});
  ({ token } = await post('/v3/auth/authenticate', { name: 'root', password: 'top' }));
  const { hash } = await post('/v3/maintenance/hashkv', { revision });
  const { header } = await post('/v3/maintenance/status', {});
  await quorate.saveSnapshot(path.join(folder, 'server/etcd.snapshot'), {
    url: clientUrl,
    user: { name: 'root', password: 'top' },
  });
  await server.close();
  const dataDir = path.join(folder, 'server/restored');
  await quorate.restoreSnapshot(path.join(folder, 'server/etcd.snapshot'), {
    ...settings,
    dataDir,
  });
  const { cluster_id: clusterId, member_id: memberId } = header;
  return { server: { clusterId, memberId, revision, hash } };
}
