/**
 * Access control over gRPC: every method is called anonymously, with a bad token, by a user without
 * permissions, and by root. The method list comes from the server, so none can be missed.
 */
import { generateKeyPairSync } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { create, type DescMessage, type DescMethod } from '@bufbuild/protobuf';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { methodOf } from '../../src/etcd/methods.ts';
import * as pb from '../../src/etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { Status } from '../../src/grpc/status.ts';
import { patienceMs } from '../processes/waiting.ts';
import { type OwnServer, startServer } from './in-process-server.ts';
import { Peer } from './peer.ts';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

/** Valid requests for the methods that would reject an empty one before checking access. */
const requests: Readonly<Record<string, Record<string, unknown>>> = {
  Range: { key: bytes('k') },
  RangeStream: { key: bytes('k') },
  Put: { key: bytes('k') },
  DeleteRange: { key: bytes('k') },
  Txn: { success: [{ request: { case: 'requestPut', value: { key: bytes('k') } } }] },
  Compact: { revision: 1n },
  LeaseGrant: { TTL: 100n },
  Alarm: { action: 1, alarm: 1 },
  UserAdd: { name: 'eve', password: 'x' },
  UserDelete: { name: 'nobody' },
  UserChangePassword: { name: 'root', password: 'x' },
  UserGrantRole: { user: 'ann', role: 'root' },
  UserRevokeRole: { name: 'root', role: 'root' },
  RoleAdd: { name: 'more' },
  Lock: { name: bytes('k') },
  Unlock: { key: bytes('k') },
  Campaign: { name: bytes('k') },
  Leader: { name: bytes('k') },
  Observe: { name: bytes('k') },
};

/** Methods open to anyone, because they authenticate the caller or reveal no data. */
const open = new Set([
  'Authenticate',
  'Check',
  'ServerReflectionInfo',
  // As in etcd, whose clients call these before they have a token.
  'Status',
  'MemberList',
  'AuthStatus',
]);

let own: OwnServer;
let peer: Peer;
let folder: string;
const tokens: Record<string, string> = {};

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-access-'));
  const { publicKey, privateKey } = generateKeyPairSync('rsa', {
    modulusLength: 2048,
    publicKeyEncoding: { type: 'spki', format: 'pem' },
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
  });
  const [pub, priv] = [join(folder, 'pub.pem'), join(folder, 'priv.pem')];
  writeFileSync(pub, publicKey);
  writeFileSync(priv, privateKey);
  own = await startServer([
    ...['--auth-token', `jwt,pub-key=${pub},priv-key=${priv},sign-method=RS256,ttl=5m`],
  ]);
  peer = await Peer.connect(own.port);
  const { kv } = own.server;
  const user = { noPassword: false, hashedPassword: '' };
  await kv.userAdd({ ...user, name: 'root', password: 'secret' });
  await kv.roleAdd('root');
  await kv.userGrantRole({ user: 'root', role: 'root' });
  await kv.userAdd({ ...user, name: 'ann', password: 'hers' });
  await kv.authEnable();
  for (const [name, password] of [
    ['root', 'secret'],
    ['ann', 'hers'],
  ] as const) {
    const request = create(pb.AuthenticateRequestSchema, { name, password });
    tokens[name] = (await peer.client.unary(methodOf(pb.Auth.method.authenticate), request)).token;
  }
});
afterAll(async () => {
  peer?.close();
  await own?.stop();
  rmSync(folder, { recursive: true, force: true });
});

/** The outcome of a call, or of the first response of a stream. */
function outcome(description: DescMethod, token?: string): Promise<string> {
  const method = methodOf(description as DescMethod & { input: DescMessage; output: DescMessage });
  const request = create(description.input, requests[description.name] ?? {});
  const metadata = token === undefined ? {} : { token };
  return new Promise((resolve) => {
    const stream = peer.client.stream(
      method,
      { metadata, timeoutMs: patienceMs },
      {
        received: () => {
          resolve('answered');
          stream.cancel();
        },
        ended: ({ code, message }: Status) => resolve(code === 0 ? 'answered' : message),
      },
    );
    stream.send(request as never);
    stream.end();
  });
}

const methods = [...Object.values(pb.KV.method), ...Object.values(pb.Auth.method)].length;

test('tokens are JWTs signed with the configured algorithm', () => {
  const [head = ''] = tokens.root!.split('.');
  expect(JSON.parse(Buffer.from(head, 'base64url').toString())).toMatchObject({ alg: 'RS256' });
});

describe('with authentication enabled, an etcd API method', () => {
  /** Watches and keep-alives report rejections in their responses, and are tested separately. */
  const streaming = new Set(['Watch', 'LeaseKeepAlive']);
  const all = (): DescMethod[] =>
    [...own.server.front.services.methods.values()]
      .map(({ description }) => description)
      .filter(({ name }) => !open.has(name) && !streaming.has(name));

  test('rejects anonymous callers', async () => {
    expect(all().length).toBeGreaterThan(methods);
    const let_: string[] = [];
    for (const description of all()) {
      const found = await outcome(description);
      if (found === 'answered') let_.push(description.name);
    }
    expect(let_).toEqual([]);
  });

  test.each([
    ['a made-up token', () => 'abcdefghijklmnop.1'],
    ['a token without signature', () => `${tokens.root!.split('.').slice(0, 2).join('.')}.`],
    [
      'a token that says its algorithm is none',
      () => {
        const none = Buffer.from('{"alg":"none","typ":"JWT"}').toString('base64url');
        return `${none}.${tokens.root!.split('.')[1]}.`;
      },
    ],
  ])('fails with "invalid auth token" for %s', async (_what, token) => {
    for (const description of all()) {
      expect([description.name, await outcome(description, token())]).toEqual([
        description.name,
        'etcdserver: invalid auth token',
      ]);
    }
  });

  test('that reads or changes data rejects a user who has no permissions', async () => {
    const allowed: string[] = [];
    for (const description of all()) {
      if ((await outcome(description, tokens.ann)) === 'answered') allowed.push(description.name);
    }
    // A lease without keys is harmless, and etcd lets every user create one.
    const harmless = ['LeaseGrant', 'LeaseLeases', 'LeaseTimeToLive'];
    expect(allowed.filter((name) => !harmless.includes(name))).toEqual([]);
  });

  test('such as Put or Range accepts the root user', async () => {
    const { Range, Put } = Object.fromEntries(all().map((each) => [each.name, each]));
    expect(await outcome(Put!, tokens.root)).toBe('answered');
    expect(await outcome(Range!, tokens.root)).toBe('answered');
  });
});
