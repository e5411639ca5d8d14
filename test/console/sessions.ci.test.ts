/** Console sessions on servers with JWTs, one of which runs the previous release. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { hashSync } from 'bcryptjs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { callType, wrongCallType } from '../../src/console/protocol.ts';
import { consoleSessionMs } from '../../src/kv/console-sessions.ts';
import { NodeBcrypt } from '../../src/platform/crypto/node-bcrypt.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { latestRelease, releasedCheckout } from '../compat/released.ts';
import { QuorateCluster } from '../etcd/quorate-process.ts';
import { kvCluster } from '../kv/kv-cluster.ts';
import { until } from '../processes/waiting.ts';
import { call } from './queue-fixtures.ts';

const root = { name: 'root', password: 'secret' };

test('a session is no API token, and its logout ends it alone, on every member', async (context) => {
  const old = join(await releasedCheckout(context, latestRelease), 'dist/cli/main.js');
  const directory = await temporaryDirectory();
  const secret = join(directory.path, 'secret');
  writeFileSync(secret, 'a secret of more than thirty-two bytes');
  const flags = ['--ui=write', `--auth-token=jwt,sign-method=HS256,priv-key=${secret}`];
  const cluster = await QuorateCluster.start(3, flags, [], [undefined, undefined, old]);
  onTestFinished(() => cluster.stop().then(() => directory.remove()));
  const ask = async (member: number, name: string, fields = {}, token = '') => {
    let answer: Record<string, unknown> = {};
    await until(`an answer to ${name}`, async () => {
      answer = await call(`${cluster.urls[member]}/ui/`, name, fields, token);
      return !/leader|timed-out/.test(String(answer.code));
    });
    return answer;
  };
  const read = async (member: number, token: string) =>
    (await ask(member, 'key', { key: btoa('k') }, token)).code ?? 'ok';
  const v3 = (member: number, path: string, body: object, authorization = '') =>
    fetch(`${cluster.urls[member]}/v3/${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
      headers: { authorization },
    });
  // The previous release would ignore the fields that it does not know, such as a tenant.
  const fromPage = { method: 'POST', body: '{}', headers: { 'content-type': callType } };
  const refusal = await fetch(`${cluster.urls[2]}/ui/api/session`, fromPage);
  expect(await refusal.text()).toContain(wrongCallType);
  await ask(0, 'add-user', root);
  await ask(0, 'grant-role', { name: 'root', role: 'root' });
  await ask(0, 'enable-access');
  const logIn = async () => String((await ask(0, 'login', root)).token);
  const [first, second] = [await logIn(), await logIn()];
  const { token: jwt } = (await (await v3(0, 'auth/authenticate', root)).json()) as {
    token: string;
  };

  for (const member of [0, 1, 2])
    expect((await v3(member, 'kv/range', { key: btoa('k') }, first)).ok).toBe(false);
  expect([await read(1, first), await read(1, jwt)]).toEqual(['ok', 'invalid-auth-token']);
  await ask(1, 'logout', {}, `${second.slice(0, -64)}${'0'.repeat(64)}`);
  await ask(1, 'logout', {}, first);
  for (const member of [0, 1])
    expect([await read(member, first), await read(member, second)]).toEqual([
      'invalid-auth-token',
      'ok',
    ]);
  expect((await v3(2, 'kv/range', { key: btoa('k') }, jwt)).status).toBe(200);

  // A restarted member trusts no earlier session, but can end one for the others.
  await cluster.members[1]!.stop('SIGKILL');
  await cluster.members[1]!.restart();
  expect([await read(1, second), await read(0, second)]).toEqual(['invalid-auth-token', 'ok']);
  await ask(1, 'logout', {}, second);
  expect(await read(0, second)).toBe('invalid-auth-token');
});

test('a session ends with its time, a new password and access control', async () => {
  const cluster = await kvCluster(1, { bcrypt: new NodeBcrypt() });
  onTestFinished(() => cluster.close());
  const kv = cluster.leader();
  // The same hash each time, which alone would keep a session's signature valid.
  const hashedPassword = btoa(hashSync(root.password, 4));
  const user = { name: 'root', password: '', hashedPassword };
  await kv.userAdd({ ...user, noPassword: false });
  await kv.userGrantRole({ user: 'root', role: 'root' });
  await kv.authEnable();
  const callerOf = (token: string) => kv.consoleCaller(token, { isLocal: false });
  for (const end of [
    (options: object) => kv.userChangePassword(user, options),
    (options: object) => kv.authDisable(options).then(() => kv.authEnable()),
    () => {
      const now = Date.now;
      const later = vi.spyOn(Date, 'now').mockImplementation(() => now() + consoleSessionMs);
      onTestFinished(() => later.mockRestore());
    },
  ]) {
    const token = await kv.consoleLogin(root, {});
    await expect(async () => kv.identify({ token })).rejects.toMatchObject({
      code: 'invalid-auth-token',
    });
    await end({ caller: await callerOf(token) });
    await expect(callerOf(token)).rejects.toMatchObject({ code: 'invalid-auth-token' });
  }
});
