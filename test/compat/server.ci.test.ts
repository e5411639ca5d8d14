/**
 * Each release's server data opens with its revisions, leases and users, from a log, store or
 * snapshot.
 */
import path from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { openServer, readServerSettings, restoreSnapshot } from '../../src/server.ts';
import { freePorts } from '../processes/ports.ts';
import { fixtures } from './fixtures.ts';

const base64 = (text: string): string => Buffer.from(text).toString('base64');

type Post = (route: string, body: object) => Promise<Record<string, unknown>>;

/** The settings that an operator would pass for this directory on every start. */
async function settingsFor(dataDir: string) {
  const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  return readServerSettings([
    ...['--name', 'own', '--data-dir', dataDir, '--log-level', 'error'],
    ...['--listen-client-urls', client!, '--advertise-client-urls', client!],
    ...['--listen-peer-urls', peer!, '--initial-advertise-peer-urls', peer!],
    ...['--initial-cluster', `own=${peer}`],
  ]);
}

/** Opens the server, and returns a function that logs in as a user. */
async function serve(dataDir: string): Promise<(name: string, password: string) => Promise<Post>> {
  const server = await openServer(await settingsFor(dataDir));
  onTestFinished(() => server.close());
  return async (name, password) => {
    let authorization = '';
    const post: Post = async (route, body) => {
      const headers = authorization === '' ? {} : { authorization };
      const init = { method: 'POST', headers, body: JSON.stringify(body) };
      const answer = await fetch(server.clientUrls[0] + route, init);
      return (await answer.json()) as Record<string, unknown>;
    };
    authorization = (await post('/v3/auth/authenticate', { name, password })).token as string;
    return post;
  };
}

const kv = (key: string, value: string, [create, mod, version]: readonly number[], more = {}) => ({
  key: base64(key),
  value: base64(value),
  create_revision: `${create}`,
  mod_revision: `${mod}`,
  version: `${version}`,
  ...more,
});

/** Checks all of the server's data except cluster and member ids, which a snapshot lacks. */
async function expectWhole(revision: string, as: Awaited<ReturnType<typeof serve>>): Promise<void> {
  const root = await as('root', 'top');
  expect(await root('/v3/kv/range', { key: 'AA==', range_end: 'AA==' })).toMatchObject({
    header: { revision },
    kvs: [
      kv('binary', '\u0000\u00ff ☕', [11, 11, 1]),
      kv('counter', '6', [2, 7, 6]),
      kv('leased', 'lives long', [10, 10, 1], { lease: '77' }),
    ],
    count: '3',
  });
  const counter = { key: base64('counter') };
  expect(await root('/v3/kv/range', { ...counter, revision: '5' })).toMatchObject({
    kvs: [kv('counter', '4', [2, 5, 4])],
  });
  expect(await root('/v3/kv/range', { key: base64('deleted'), revision: '8' })).toMatchObject({
    kvs: [kv('deleted', 'was here', [8, 8, 1])],
  });
  expect(await root('/v3/kv/range', { ...counter, revision: '3' })).toMatchObject({ code: 11 });
  const lease = await root('/v3/lease/timetolive', { ID: '77', keys: true });
  expect(lease).toMatchObject({ ID: '77', grantedTTL: '4000000000', keys: [base64('leased')] });
  expect(Number(lease.TTL)).toBeGreaterThan(3_000_000_000);
  expect(await root('/v3/auth/user/list', {})).toMatchObject({ users: ['reader', 'root'] });
  expect(await root('/v3/auth/role/get', { role: 'reads' })).toMatchObject({ perm: [counter] });
  const reader = await as('reader', 'r');
  expect(await reader('/v3/kv/range', counter)).toMatchObject({ count: '1' });
  expect(await reader('/v3/kv/range', { key: base64('leased') })).toMatchObject({ code: 7 });
  expect(await root('/v3/kv/put', { ...counter, value: 'AA==' })).toMatchObject({
    header: { revision: `${Number(revision) + 1}` },
  });
}

describe.each(fixtures)('the data of a $release server', ({ facts, unpacked }) => {
  const { revision, hash, clusterId, memberId } = facts.server;

  test('opens when all keys, users and leases must be replayed from the Raft log', async () => {
    const as = await serve(path.join(unpacked('server'), 'data'));
    const root = await as('root', 'top');
    expect(await root('/v3/maintenance/status', {})).toMatchObject({
      header: { cluster_id: clusterId, member_id: memberId },
    });
    expect(await root('/v3/maintenance/hashkv', { revision })).toMatchObject({ hash });
    await expectWhole(revision, as);
  });

  test('opens when all keys, users and leases are already in the on-disk database', async () => {
    await expectWhole(revision, await serve(path.join(unpacked('server'), 'restored')));
  });

  test('can be restored into a new directory from an etcd-format snapshot', async () => {
    const folder = unpacked('server');
    const settings = await settingsFor(path.join(folder, 'anew'));
    await restoreSnapshot(path.join(folder, 'etcd.snapshot'), settings);
    await expectWhole(revision, await serve(settings.dataDir));
  });
});
