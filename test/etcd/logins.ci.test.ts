/** Logins through changes of users: what the differential test cannot compare, or would rarely hit. */
import { createHmac } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import * as pb from '../../src/etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { Election } from '../../src/etcd/proto/gen/v3electionpb/v3election_pb.ts';
import { putRequest } from '../../src/server.ts';
import { until } from '../processes/waiting.ts';
import { CertificateFolder } from './certificates.ts';
import { ask, bytes } from './differential/requests.ts';
import { Side } from './differential/side.ts';
import { newDirectory } from './etcd-process.ts';
import { startServer } from './in-process-server.ts';

const auth = pb.Auth.method;
const secret = 'the key of these tokens';

/** A server with the users `root` and `app`, who both have the role `root`. */
async function serve(login: 'simple' | 'jwt' | 'certificate') {
  const directory = newDirectory();
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'secret'), secret);
  const certificates = new CertificateFolder(directory).issue('ca', { isAuthority: true });
  for (const name of ['server', 'app']) certificates.issue(name, { by: 'ca' });
  const flags = {
    simple: [],
    jwt: [`--auth-token=jwt,sign-method=HS256,priv-key=${join(directory, 'secret')}`],
    certificate: certificates.serverFlags('ca'),
  }[login];
  const own = await startServer([...flags, '--log-level=error']);
  onTestFinished(() => own.stop());
  const side = new Side(`${login === 'certificate' ? 'https' : 'http'}://${own.endpoint}`, 'grpc');
  onTestFinished(() => side.close());
  const { kv } = own.server;
  for (const name of ['root', 'app']) {
    await kv.userAdd({ name, password: 'old', noPassword: false, hashedPassword: '' });
    await kv.userGrantRole({ user: name, role: 'root' });
  }
  const logIn = (name: string) => side.answer(ask(auth.authenticate, { name, password: 'old' }));
  return { kv, side, logIn, endpoint: own.endpoint, tls: certificates.client('app', 'ca') };
}

test.each(['simple', 'jwt'] as const)(
  'concurrent changes with one %s token all succeed',
  async (kind) => {
    const { kv, side, logIn } = await serve(kind);
    await kv.authEnable();
    const login = await logIn('root');
    const calls = Array.from({ length: 50 }, (_, at) => [
      side.answer(ask(auth.roleAdd, { name: `role ${at}` }), login),
      side.answer(ask(pb.Lease.method.leaseGrant, { TTL: 60n }), login),
    ]);
    expect((await Promise.all(calls.flat())).filter(({ code }) => code)).toEqual([]);
  },
);

test.each(['simple', 'jwt'] as const)(
  'a new password ends every %s login with the old one',
  async (kind) => {
    const { kv, side, logIn } = await serve(kind);
    await kv.authEnable();
    const [root, app] = [await logIn('root'), await logIn('app')];
    const value = { key: bytes('a') };
    const create = ask(pb.Watch.method.watch, { requestUnion: { case: 'createRequest', value } });
    const stream = side.open(create, app);
    await until('the watch', () => stream.messages.length === 1);
    await side.answer(ask(auth.userChangePassword, { name: 'app', password: 'new' }), root);

    const refused = expect.stringMatching(/store is old|invalid auth token/);
    for (const request of [
      ask(auth.userList, {}),
      ask(auth.roleAdd, { name: 'r' }),
      ask(pb.Maintenance.method.status, {}),
      ask(pb.Lease.method.leaseGrant, { TTL: 60n }),
      ask(pb.Lease.method.leaseKeepAlive, { ID: 1n }),
    ]) {
      expect(await side.answer(request, app)).toMatchObject({ message: refused });
      expect(await side.answer(request, root)).not.toHaveProperty('code');
    }
    stream.send!(create.json);
    await until('the refusal', () => stream.messages.length === 2);
    expect(stream.messages[1]).toMatchObject({ watch_id: '-1', cancel_reason: refused });
  },
);

test("a rejected keep-alive leaves the gateway's connection usable", async () => {
  const { kv, endpoint } = await serve('simple');
  await kv.authEnable();
  const gateway = new Side(`http://${endpoint}`, 'gateway');
  onTestFinished(() => gateway.close());
  const request = ask(pb.Lease.method.leaseKeepAlive, { ID: 1n });
  for (let i = 0; i < 20; i++)
    expect(await gateway.answer(request)).toMatchObject({
      message: 'etcdserver: user name is empty',
    });
});

test('a JWT needs the claims of a current login', async () => {
  const { kv, side } = await serve('jwt');
  await kv.authEnable();
  const { authRevision: revision } = await kv.authStatus();
  const soon = Math.floor(Date.now() / 1000) + 600;
  const status = async (claims: object) => {
    const signed = [{ alg: 'HS256' }, { username: 'app', revision, exp: soon, ...claims }]
      .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
      .join('.');
    const token = `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
    return (await side.answer(ask(pb.Maintenance.method.status, {}), { token })).message;
  };
  expect(await status({ nbf: 1 })).toBeUndefined();
  expect(await status({ nbf: soon })).toMatch(/invalid auth token/);
  // Nothing says which password an older token of another issuer was made with.
  expect(await status({ revision: revision - 1 })).toMatch(/store is old/);
});

test('a watch stream that begins with an invalid token fails, so that clients open another', async () => {
  const { kv, side } = await serve('simple');
  await kv.authEnable();
  const value = { key: bytes('a') };
  const create = ask(pb.Watch.method.watch, { requestUnion: { case: 'createRequest', value } });
  const { messages } = side.open(create, { token: 'abcdefghijklmnop.1' });
  await until('the failure', () => messages.length > 0);
  expect(messages).toMatchObject([{ code: 16, message: 'etcdserver: invalid auth token' }]);
});

test("enabling users keeps a certificate's observer, and an empty token is ignored", async () => {
  const { kv, side, tls } = await serve('certificate');
  await kv.put(putRequest('vote/1', 'before'));
  const { messages } = side.open(ask(Election.method.observe, { name: bytes('vote') }), { tls });
  await until('the leader', () => messages.length === 1);
  await kv.authEnable();
  const put = ask(pb.KV.method.put, { key: bytes('vote/1'), value: bytes('after') });
  expect(await side.answer(put, { tls, token: '' })).not.toHaveProperty('code');
  await until('the new value', () => messages.length === 2);
  expect(messages[1]).toMatchObject({ kv: { value: btoa('after') } });
});

test("a gRPC gateway's certificate does not log in those who call through it", async () => {
  const { kv, side, tls } = await serve('certificate');
  await kv.authEnable();
  const put = ask(pb.KV.method.put, { key: bytes('a') });
  const gateway = { tls, metadata: { 'grpcgateway-accept': '*/*' } };
  expect(await side.answer(put, gateway)).toHaveProperty(
    'message',
    'etcdserver: user name is empty',
  );
  const token = await kv.authenticate({ name: 'app', password: 'old' });
  expect(await side.answer(put, { ...gateway, token })).not.toHaveProperty('code');
});

test('enabling users again keeps a watch that began with a JWT, unless its password is old', async () => {
  const { kv, side, logIn } = await serve('jwt');
  await kv.authEnable();
  const [root, app] = [await logIn('root'), await logIn('app')];
  await side.answer(ask(auth.userChangePassword, { name: 'app', password: 'new' }), root);
  await side.answer(ask(auth.authDisable, {}), root);
  const value = { key: bytes('a') };
  const create = ask(pb.Watch.method.watch, { requestUnion: { case: 'createRequest', value } });
  const watches = [root, app].map((login) => side.open(create, login).messages);
  await until('the watches', () => watches.every(({ length }) => length === 1));
  await kv.authEnable();
  await side.answer(ask(pb.KV.method.put, value), await logIn('root'));
  await until('the outcomes', () => watches.every(({ length }) => length === 2));
  expect(watches.map(([, next]) => next)).toMatchObject([{ events: [{}] }, { canceled: true }]);
});
