/** Channels on a server with authentication follow its roles. */
import { expect, it, onTestFinished } from 'vitest';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { rangeRequest } from '../../../src/server.ts';
import { connectStore } from '../../../src/store.ts';
import { startServer } from '../../etcd/in-process-server.ts';
import { patientStore } from '../../processes/waiting.ts';
import { rejects } from '../support/rig.ts';

it('checks each channel separately, and ends a subscription whose role is revoked', async () => {
  const { server, endpoint, stop } = await startServer();
  onTestFinished(stop);
  const { kv } = server;
  for (const name of ['root', 'app']) {
    await kv.userAdd({ name, password: 'test', noPassword: false, hashedPassword: '' });
    await kv.roleAdd(name);
    await kv.userGrantRole({ user: name, role: name });
  }
  const { key, rangeEnd } = rangeRequest('quorate/channel/news/', { prefix: true });
  await kv.roleGrantPermission({ role: 'app', permission: { type: 'read', key, rangeEnd } });
  await kv.authEnable();
  const login = (name: string) => {
    const store = connectStore({
      ...patientStore,
      endpoints: endpoint,
      logger,
      user: { name, password: 'test' },
    });
    onTestFinished(() => store.close());
    return store;
  };
  const [root, app] = [login('root'), login('app')];
  const news = app.channel('news').subscribe();
  await Promise.all([
    rejects(app.channel('news').publish('denied'), 'access-denied', 'news'),
    rejects(app.channel('other').subscribe().next(), 'access-denied', 'other'),
  ]);
  await root.channel('news').publish('first');
  expect((await news.next()).value).toEqual({ value: 'first' });
  const caller = { user: 'root', revision: Number.MAX_SAFE_INTEGER };
  await kv.userRevokeRole({ user: 'app', role: 'app' }, { caller });
  await root.channel('news').publish('second');
  await rejects(news.next(), 'access-denied');
});
