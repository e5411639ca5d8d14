/** `store.health()` and `store.backup()` on every backend. */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client.ts';
import { backupFile, restoreMember } from '../../../src/index.ts';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { openServer, readServerSettings, restoreSnapshot } from '../../../src/server.ts';
import { connectStore, memoryStore, openStore, type Store } from '../../../src/store.ts';
import { EtcdProcess } from '../../etcd/etcd-process.ts';
import { startServer } from '../../etcd/in-process-server.ts';
import { freePort } from '../../processes/ports.ts';
import { patienceMs as timeoutMs, until } from '../../processes/waiting.ts';

function closing<Resource extends { close(): Promise<unknown> }>(resource: Resource): Resource {
  onTestFinished(async () => void (await resource.close()));
  return resource;
}

async function newPath(): Promise<string> {
  const { path, remove } = await temporaryDirectory();
  onTestFinished(remove);
  return join(path, 'new');
}

async function embedded(options: object = {}): Promise<Store> {
  return closing(
    await openStore({ name: 'a', dataDir: await newPath(), logger, timeoutMs, ...options }),
  );
}

function connected(server: { endpoint: string; stop(): Promise<unknown> }): Store {
  onTestFinished(async () => void (await server.stop()));
  return closing(connectStore({ endpoints: server.endpoint, logger, timeoutMs }));
}

async function connectOnly(): Promise<Store> {
  const listen = `127.0.0.1:${await freePort()}`;
  await embedded({ listen });
  return closing(
    connectStore({ client: connect({ endpoints: [listen], logger }), logger, timeoutMs }),
  );
}

async function fromBackup(file: string): Promise<Store> {
  const dataDir = await newPath();
  await restoreMember({
    from: backupFile(file),
    name: 'a',
    dataDir,
    bumpRevision: 1e9,
    markCompacted: true,
    bumpTerm: 1e6,
  });
  return embedded({ dataDir });
}

async function fromSnapshot(file: string): Promise<Store> {
  const [clients, peers] = [
    `http://127.0.0.1:${await freePort()}`,
    `http://127.0.0.1:${await freePort()}`,
  ];
  const settings = await readServerSettings([
    '--log-level=error',
    `--data-dir=${await newPath()}`,
    `--listen-client-urls=${clients}`,
    `--advertise-client-urls=${clients}`,
    `--listen-peer-urls=${peers}`,
    `--initial-advertise-peer-urls=${peers}`,
    `--initial-cluster=default=${peers}`,
  ]);
  await restoreSnapshot(file, settings);
  const server = await openServer(settings);
  return connected({ endpoint: clients, stop: () => server.close() });
}

it.each([
  ['memory', async (): Promise<Store> => closing(memoryStore()), fromBackup],
  ['embedded', () => embedded(), fromBackup],
  ['thread', () => embedded({ thread: true }), fromBackup],
  ['connect-only', connectOnly, fromBackup],
  ['server', async () => connected(await startServer()), fromSnapshot],
  ['etcd', async () => connected(await EtcdProcess.start()), fromSnapshot],
])(
  'a store on the %s backend reports itself healthy, and its backup can be restored',
  async (backend, open, restore) => {
    const store = await open();
    expect(await store.health({ timeoutMs })).toEqual({ ok: true, ready: true, status: 'ok' });
    await store.put('large', 'x'.repeat(600_000));
    await store.counter('c').add(5);
    await store.queue('q').push('item');
    if (backend !== 'etcd') await store.topic('t').publish('message');
    const file = backupFile(await newPath());
    await expect(file.write(store.backup({ signal: AbortSignal.abort() }))).rejects.toMatchObject({
      code: 'aborted',
    });
    for await (const _ of store.backup()) break;
    await file.write(store.backup());
    const closed = store.close();
    expect(await store.health()).toMatchObject({ ok: false, status: 'closed' });
    await closed;

    const restored = await restore(file.path);
    expect(await restored.get('large')).toHaveLength(600_000);
    expect(await restored.counter('c').add()).toBe(6);
    expect(await new Promise((resolve) => restored.queue('q').work(resolve))).toBe('item');
    if (backend !== 'etcd')
      expect((await restored.topic('t').subscribe({ after: 0 }).next()).value).toEqual({
        offset: 1,
        value: 'message',
      });
  },
);

it('health() reports no-space when the storage quota is exceeded', async () => {
  const store = await embedded({ quotaBytes: 500_000 });
  await store.put('large', 'x'.repeat(1_000_000));
  await until('the alarm', async () => (await store.health()).status === 'no-space');
});

it('health() reports an unreachable cluster as a status, without rejecting', async () => {
  const memory = closing(memoryStore());
  memory.disconnect();
  expect(await memory.health()).toMatchObject({ ok: false, status: 'no-quorum' });
  const server = await startServer();
  const store = closing(connectStore({ endpoints: server.endpoint, logger }));
  await server.stop();
  expect(await store.health({ timeoutMs: 100 })).toMatchObject({ ok: false, status: 'no-quorum' });
});
