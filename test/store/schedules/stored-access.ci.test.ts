/** Stored schedules on a server with authentication follow its roles. */
import { expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../../src/ports/logger.ts';
import { rangeRequest } from '../../../src/server.ts';
import { connectStore, json } from '../../../src/store.ts';
import { startServer } from '../../etcd/in-process-server.ts';
import { patientStore, until } from '../../processes/waiting.ts';
import { rejects } from '../support/rig.ts';

it('needs only the documented prefix, and a worker without it still processes items', async () => {
  const { server, endpoint, stop } = await startServer();
  onTestFinished(stop);
  const { kv } = server;
  const [items, schedules] = ['quorate/queue/q/', 'quorate/stored-schedule/q/'];
  const roles = { root: [], plain: [items], full: [items, schedules] };
  for (const [role, prefixes] of Object.entries(roles)) {
    await kv.userAdd({ name: role, password: 'test', noPassword: false, hashedPassword: '' });
    await kv.roleAdd(role);
    await kv.userGrantRole({ user: role, role });
    for (const prefix of prefixes) {
      const { key, rangeEnd } = rangeRequest(prefix, { prefix: true });
      await kv.roleGrantPermission({ role, permission: { type: 'read-write', key, rangeEnd } });
    }
  }
  await kv.authEnable();
  const warnings: unknown[] = [];
  const warn = (...line: unknown[]) => void warnings.push(line);
  const login = (name: string) => {
    const store = connectStore({
      ...patientStore,
      endpoints: endpoint,
      logger: { ...silentLogger, warn, error: warn },
      user: { name, password: 'test' },
    });
    onTestFinished(() => store.close());
    return store.queue('q', json());
  };
  const [plain, full] = [login('plain'), login('full')];
  const seen: unknown[] = [];
  void plain.work((value) => void seen.push(value));
  await rejects(plain.schedules.put('a', 'denied', { everyMs: 1_000 }), 'access-denied');
  await rejects(plain.schedules.list().next(), 'access-denied');
  await plain.push('pushed');
  await until('an item', () => seen.length > 0);
  await full.schedules.put('a', 'scheduled', { everyMs: 1_000, limit: 2 });
  void full.work((value) => void seen.push(value));
  await until('both due times', () => seen.length === 3);
  expect([seen, warnings]).toEqual([['pushed', 'scheduled', 'scheduled'], []]);
});
