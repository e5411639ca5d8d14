/** On a server of release 0.6 with authentication, a sender needs permission for the copies of its events. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { silentLogger } from '../../src/ports/logger.ts';
import { rangeRequest } from '../../src/server.ts';
import { connectStore } from '../../src/store.ts';
import { startServer } from '../etcd/in-process-server.ts';
import { patientStore } from '../processes/waiting.ts';
import { all } from '../store/support/virtual-cluster.ts';
import { releasedCheckout } from './released.ts';

test('small and large sends commit with their copies, or not at all', async (context) => {
  const checkout = await releasedCheckout(context, 'c5ea54b4');
  const released = await import(join(checkout, 'dist/src/server.js'));
  const { server, endpoint, stop } = await startServer([], {}, released);
  onTestFinished(stop);
  const { kv } = server;
  const prefixes = { root: 'quorate/', wide: 'quorate/', narrow: 'quorate/queue/' };
  for (const [name, prefix] of Object.entries(prefixes)) {
    await kv.userAdd({ name, password: 'test', noPassword: false, hashedPassword: '' });
    await kv.roleAdd(name);
    await kv.userGrantRole({ user: name, role: name });
    const { key, rangeEnd } = rangeRequest(prefix, { prefix: true });
    await kv.roleGrantPermission({ role: name, permission: { type: 'read-write', key, rangeEnd } });
  }
  await kv.authEnable();
  const login = (name: string) => {
    const user = { name, password: 'test' };
    const store = connectStore({
      ...patientStore,
      endpoints: endpoint,
      logger: silentLogger,
      user,
    });
    onTestFinished(() => store.close());
    return store;
  };
  const root = login('root');
  const seen: Record<string, unknown> = {};
  const errors: unknown[] = [];
  for (const name of Object.keys(prefixes)) {
    const store = login(name);
    const flow = store.workflow(name);
    for (const start of [null, 'x'.repeat(1_000_000)])
      await store
        .transaction((tx) => {
          tx.push(flow, start, { id: 'a', ifExists: 'replace-finished' });
          tx.send(flow, 'a', 'e', 1);
        })
        .catch((error) => errors.push(error));
    const copies = await all(root.entries({ prefix: `quorate/unhandled/${name}/` }));
    seen[name] = [(await flow.get('a'))?.events?.length, copies.length];
  }
  expect(seen).toEqual({ root: [2, 2], wide: [2, 2], narrow: [undefined, 0] });
  const message = expect.stringContaining('readwrite on the prefix quorate/unhandled/narrow/');
  const denied = { code: 'access-denied', message };
  expect(errors).toMatchObject([denied, denied]);
});
