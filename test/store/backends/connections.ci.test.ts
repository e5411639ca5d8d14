/** A connected store survives what servers do to its connection and its token. */
import { once } from 'node:events';
import { createServer, type ServerHttp2Session } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { connect } from '../../../src/client.ts';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { connectStore, openStore, type Store } from '../../../src/store.ts';
import { EtcdProcess } from '../../etcd/etcd-process.ts';
import { Etcdctl } from '../../etcd/etcdctl.ts';
import { startServer } from '../../etcd/in-process-server.ts';
import { freePorts } from '../../processes/ports.ts';
import { patientStore, until } from '../../processes/waiting.ts';

function closedLater(store: Store): Store {
  onTestFinished(() => store.close());
  return store;
}

async function etcdEndpoint(): Promise<string> {
  const server = await EtcdProcess.start(undefined, ['--bcrypt-cost=4']);
  onTestFinished(() => server.stop());
  return server.endpoint;
}

async function quorateEndpoint(): Promise<string> {
  const server = await startServer();
  onTestFinished(() => server.stop());
  return server.endpoint;
}

async function embedded() {
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
  const host = closedLater(
    await openStore({ ...patientStore, name: 'a', dataDir: directory.path, listen, logger }),
  );
  const client = connect({ endpoints: [listen] });
  return {
    kv: host.served!.kv,
    host,
    client,
    guest: closedLater(connectStore({ ...patientStore, client, logger })),
  };
}

test.each([
  ['etcd', etcdEndpoint],
  ['Quorate', quorateEndpoint],
])(
  'an authenticated store keeps working while %s enables and disables authentication',
  async (_, start) => {
    const endpoints = await start();
    const etcdctl = new Etcdctl([endpoints]);
    const open = () =>
      closedLater(
        connectStore({
          ...patientStore,
          endpoints,
          user: { name: 'root', password: 'test' },
          logger,
        }),
      );
    const [writer, watcher] = [open(), open()];
    const after = await writer.put('k', '1');
    await watcher.get('k');
    await etcdctl.run('user', 'add', 'root:test');
    await etcdctl.run('auth', 'enable');
    await writer.put('k', '2');
    expect((await watcher.watch({ prefix: 'k', after }).next()).value).toMatchObject({
      value: '2',
    });
    await etcdctl.run('--user=root:test', 'user', 'add', 'other:test');
    await writer.put('k', '3');
    await etcdctl.run('--user=root:test', 'auth', 'disable');
    expect(await writer.get('k')).toBe('3');
  },
);

test.each(['sends GOAWAY', 'hangs'])(
  'a watch moves to another endpoint, without sending pings, if its server %s',
  async (fault) => {
    const endpoint = await etcdEndpoint();
    const revision = await closedLater(
      connectStore({ ...patientStore, endpoints: endpoint, logger }),
    ).put('k', 'v');
    const pinged = vi.fn();
    const server = createServer().listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    server.on('session', (session: ServerHttp2Session) => session.on('ping', pinged));
    server.on('stream', (stream) => {
      stream.on('error', () => {});
      if (fault === 'sends GOAWAY') stream.session?.goaway();
    });
    await once(server, 'listening');
    const endpoints = [`127.0.0.1:${(server.address() as AddressInfo).port}`, endpoint];
    const changes = closedLater(connectStore({ ...patientStore, endpoints, logger })).watch({
      prefix: 'k',
      after: revision - 1,
    });
    expect((await changes.next()).value).toMatchObject({ value: 'v' });
    expect(pinged).not.toHaveBeenCalled();
  },
);

test('an idle watch of a client-only store resumes from a recent revision after it breaks', async () => {
  const { kv, host, guest } = await embedded();
  let from = 0;
  const watch = kv.watch.bind(kv);
  vi.spyOn(kv, 'watch').mockImplementation((...args) => {
    const stream = watch(...args);
    // Break each watch after the client has had time to get a progress notification.
    const timer = setTimeout(() => args[0].ended(new QuorateError('no-leader', 'injected')), 2_500);
    timer.unref();
    const create = stream.create.bind(stream);
    stream.create = (request) => {
      from = request.startRevision;
      create(request);
    };
    return stream;
  });
  const changes = guest.watch({ prefix: 'quiet', after: await host.put('busy', '1') });
  const revision = await host.put('busy', '2');
  await until('the watch to resume from a later revision', () => from > revision);
  await host.put('quiet', 'x');
  expect((await changes.next()).value).toMatchObject({ key: 'quiet' });
});

test('an idle watch on plain etcd survives a compaction and a lost connection', async () => {
  const endpoints = await etcdEndpoint();
  const store = closedLater(connectStore({ ...patientStore, endpoints, logger }));
  const { backend } = store.core.client;
  const watch = backend.watch.bind(backend);
  const starts: number[] = [];
  let quietUpTo = 0;
  let disconnect = (): void => {};
  backend.watch = (range, receiver) => {
    starts.push(range.startRevision);
    disconnect = () => receiver.ended(new QuorateError('connection-lost', 'injected'));
    return watch(range, {
      ...receiver,
      quiet: (revision) => {
        quietUpTo = revision;
        receiver.quiet!(revision);
      },
    });
  };
  const after = await store.put('busy', '0');
  const next = store.watch({ prefix: 'quiet', after }).next();
  await store.put('busy', '1');
  const revision = await store.put('busy', '2');
  await until('etcd to report progress', () => quietUpTo >= revision);
  await new Etcdctl([endpoints]).run('compact', String(revision));
  disconnect();
  await store.put('quiet', 'x');
  expect((await next).value).toMatchObject({ key: 'quiet' });
  // The watch first resumes where it stopped. Only when that revision turns out to be compacted
  // does it use the revision from the progress notification.
  expect(starts).toEqual([after + 1, after + 1, revision + 1]);
});

test('a call is retried if the member is closing, but fails if the calling client is closed', async () => {
  const { kv, client, guest } = await embedded();
  await guest.put('k', '1');
  vi.spyOn(kv, 'storeRequest').mockRejectedValueOnce(
    new QuorateError('closing', 'the member is closing', { maybeApplied: true }),
  );
  await guest.put('k', '2');
  await client.close();
  await expect(guest.get('k')).rejects.toMatchObject({ code: 'closing' });
});

test.each([
  [
    'etcd',
    async () =>
      closedLater(connectStore({ ...patientStore, endpoints: await etcdEndpoint(), logger })),
  ],
  ['a member', async () => (await embedded()).guest],
])('entries() and watch() each deliver 20 MB from %s', async (_, open) => {
  const store = await open();
  const after = await store.put('start', '');
  const keys = Array.from({ length: 20 }, (_, i) => `big/${10 + i}`);
  for (const key of keys) await store.put(key, 'x'.repeat(1e6));
  for (const source of [
    store.entries({ prefix: 'big/' }),
    store.watch({ prefix: 'big/', after }),
  ]) {
    for (const key of keys) expect((await source.next()).value?.key).toBe(key);
  }
});
