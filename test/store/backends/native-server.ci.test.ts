/**
 * Native commands (store operations that run in the state machine) on real members: access control,
 * etcd's tools, snapshots and the quota.
 */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { kvService } from '../../../src/kv/service.ts';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import {
  compareOf,
  openServer,
  putRequest,
  rangeRequest,
  readServerSettings,
  restoreSnapshot,
  saveSnapshot,
  txnRequest,
} from '../../../src/server.ts';
import { connectStore, openStore } from '../../../src/store.ts';
import { EtcdProcess } from '../../etcd/etcd-process.ts';
import { Etcdctl } from '../../etcd/etcdctl.ts';
import { startServer } from '../../etcd/in-process-server.ts';
import { freePorts } from '../../processes/ports.ts';
import { patientStore, until } from '../../processes/waiting.ts';

function closing<Resource extends { close(): Promise<unknown> }>(resource: Resource): Resource {
  onTestFinished(async () => void (await resource.close()));
  return resource;
}

async function directory(): Promise<string> {
  const { path, remove } = await temporaryDirectory();
  onTestFinished(remove);
  return path;
}

it('does not report long polls as slow requests', async () => {
  const slow = new Set<unknown>();
  const { endpoint, stop } = await startServer(['--warning-unary-request-duration', '1us'], {
    logger: { ...logger, warn: ({ method }) => void slow.add(method) },
  });
  onTestFinished(stop);
  const queue = closing(connectStore({ ...patientStore, endpoints: endpoint, logger })).queue('q');
  void queue.work(() => {});
  await queue.result(await queue.push(1, { delayMs: 200 }));
  expect(await (await fetch(`http://${endpoint}/metrics`)).text()).toContain('grpc_method="Poll"');
  expect(slow).toContain('/quoratepb.Store/Call');
  expect(slow).not.toContain('/quoratepb.Store/Poll');
});

it('checks the permissions of each call in a batch separately', async () => {
  const { server, endpoint, stop } = await startServer();
  onTestFinished(stop);
  const { kv } = server;
  for (const name of ['root', 'app']) {
    await kv.userAdd({ name, password: 'test', noPassword: false, hashedPassword: '' });
    await kv.roleAdd(name);
    await kv.userGrantRole({ user: name, role: name });
  }
  const { key, rangeEnd } = rangeRequest('quorate/queue/mine/', { prefix: true });
  await kv.roleGrantPermission({ role: 'app', permission: { type: 'read-write', key, rangeEnd } });
  await kv.authEnable();
  const login = (name: string) =>
    closing(
      connectStore({
        endpoints: endpoint,
        logger,
        ...patientStore,
        user: { name, password: 'test' },
      }),
    );
  const id = await login('root').queue('theirs').push(1);
  const store = login('app');
  const theirs = store.queue('theirs');
  const allowed = store.queue('mine').push(1);
  const denied = [
    store.put('k', ''),
    store.get('k'),
    store.counter('c').add(),
    store.limit('k', { points: 1, perMs: 1 }),
    store.lock('l', () => {}),
    store.topic('t').publish(1),
    theirs.push(1),
    theirs.get(id),
    theirs.cancel(id),
  ];
  await Promise.all(
    denied.map((call) =>
      expect(call).rejects.toMatchObject({ code: 'access-denied', maybeApplied: false }),
    ),
  );
  await allowed;
  expect(await store.queues()).toMatchObject([{ name: 'mine', counts: { waiting: 1 } }]);
});

it("exposes counters and queue items read-only through etcd's API, and restores them from a snapshot", async () => {
  const folder = await directory();
  const { server, endpoint, stop } = await startServer();
  onTestFinished(stop);
  const store = closing(connectStore({ ...patientStore, endpoints: endpoint, logger }));
  await store.counter('c').add(41);
  const id = await store.queue('q').push('payload');
  const token = await store.lock('l', ({ fencingToken }) => fencingToken);
  const file = join(folder, 'saved.db');
  await saveSnapshot(file, { url: `http://${endpoint}` });
  const { kvs } = await server.kv.range(rangeRequest('quorate/', { prefix: true }));
  expect(kvs.map(({ value }) => Buffer.from(value).toString())).toEqual([
    '41',
    expect.stringMatching(/^\{.*\}\n"payload"$/),
  ]);
  await expect(server.kv.put(putRequest('quorate/counter/c', '0'))).rejects.toMatchObject({
    code: 'reserved-key',
  });

  const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const settings = await readServerSettings([
    `--data-dir=${join(folder, 'restored')}`,
    '--log-level=error',
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=default=${peer}`,
  ]);
  await restoreSnapshot(file, settings);
  closing(await openServer(settings));
  const restored = closing(connectStore({ ...patientStore, endpoints: client!, logger }));
  expect(await restored.counter('c').add()).toBe(42);
  expect(await restored.lock('l', ({ fencingToken }) => fencingToken)).toBeGreaterThan(token);
  void restored.queue('q').work((value) => value);
  expect(await restored.queue('q').result(id)).toBe('payload');
});

it("exposes a held lock through etcd's API, and makes `etcdctl lock` wait for it", async () => {
  const { server, endpoint, stop } = await startServer();
  onTestFinished(stop);
  const { kv } = server;
  const store = closing(connectStore({ ...patientStore, endpoints: endpoint, logger }));
  const contenders = async () => (await kv.range(rangeRequest('quorate/', { prefix: true }))).kvs;
  const order: string[] = [];
  let other: Promise<unknown> | undefined;
  await store.lock('l', async ({ key, fencingToken: createRevision }) => {
    const [holder] = (await kv.range(rangeRequest(key))).kvs;
    expect([holder?.createRevision, await contenders()]).toEqual([createRevision, [holder]]);
    const { keys } = await kv.leaseTimeToLive({ id: holder!.lease, keys: true });
    expect(keys.map((each) => Buffer.from(each).toString())).toEqual([key]);
    const isHeld = compareOf(key, 'equal', { target: 'create', createRevision });
    expect(await kv.txn(txnRequest([isHeld], []))).toMatchObject({ succeeded: true });
    other = new Etcdctl([endpoint])
      .run('lock', 'quorate/lock/l', 'true')
      .then(() => order.push('etcdctl'));
    await until('etcdctl to wait', async () => (await contenders()).length === 2);
    order.push('store');
  });
  await other;
  expect(order).toEqual(['store', 'etcdctl']);
});

it('fencing tokens keep increasing after a snapshot of the server is restored into a real etcd', async () => {
  const { endpoint, stop } = await startServer();
  onTestFinished(stop);
  const token = (endpoints: string) =>
    closing(connectStore({ ...patientStore, endpoints, logger })).lock(
      'l',
      ({ fencingToken }) => fencingToken,
    );
  await token(endpoint);
  const before = await token(endpoint);
  const folder = await directory();
  await saveSnapshot(join(folder, 'saved.db'), { url: `http://${endpoint}` });
  await new Etcdctl([endpoint]).run(
    ...['snapshot', 'restore', join(folder, 'saved.db'), '--data-dir', join(folder, 'data')],
  );
  const etcd = await EtcdProcess.start(folder);
  onTestFinished(() => etcd.stop());
  expect(await token(etcd.endpoint)).toBeGreaterThan(before);
});

it('does not count the long polls that a follower forwards to the leader as requests, so they are not logged as slow', async () => {
  const folder = await directory();
  const peers = (await freePorts(3)).map((port, at) => ({
    name: `m${at}`,
    address: `127.0.0.1:${port}`,
  }));
  const stores = await Promise.all(
    peers.map(({ name }) =>
      openStore({ ...patientStore, name, dataDir: join(folder, name), peers, logger }),
    ),
  );
  stores.forEach(closing);
  await stores[0]!.put('ready', '');
  // Retry: a follower also calls the leader to sync clocks, at startup and after each election.
  await until('a delivery without a counted call', async () => {
    const [follower, publisher] = stores.filter(({ served }) => !served!.kv.isLeader);
    if (publisher === undefined) return false;
    const leaderCalls = async () =>
      /_count\{.*kind="call-leader".*/.exec(await follower!.metrics())?.[0];
    const messages = follower!.topic('t').subscribe();
    await messages.ready;
    const before = await leaderCalls();
    const next = messages.next();
    const offset = await publisher.topic('t').publish(1);
    expect((await next).value).toEqual({ offset, value: 1 });
    const after = await leaderCalls();
    await messages.return!();
    return before !== undefined && after === before && !follower!.served!.kv.isLeader;
  });
});

it('clears a no-space alarm that an earlier process raised, if there is space', async () => {
  const store = closing(
    await openStore({ ...patientStore, name: 'a', dataDir: await directory(), logger }),
  );
  const { parts, memberId } = store.served!.kv as ReturnType<typeof kvService>;
  // Propose the alarm directly, so that this process applies it as it would in a log replay.
  await parts.proposer.propose(
    { type: 'alarm', action: 'activate', memberId, alarm: 'no-space' },
    { asMember: true },
  );
  expect(parts.machine.model.isFull).toBe(true);
  await until('the end of the alarm', () => !parts.machine.model.isFull);
});

it('accepts pushes again after a restarted instance drains the queue that filled the storage quota', async () => {
  const options = {
    ...patientStore,
    name: 'a',
    dataDir: await directory(),
    logger,
    quotaBytes: 8 * 2 ** 20,
  };
  let store = closing(await openStore(options));
  let pushed = 0;
  const push = (): Promise<string> =>
    store
      .queue('q')
      .push('x'.repeat(200_000))
      .then(
        () => `pushed ${++pushed}`,
        (error) => error.code,
      );
  await until('the quota', async () => (await push()) === 'no-space');
  expect(await store.metrics()).toContain(`quorate_store_quota_bytes ${options.quotaBytes}`);
  expect(await store.metricsRegistry.getMetricsAsJSON()).toContainEqual(
    expect.objectContaining({ name: 'quorate_store_used_bytes' }),
  );
  await store.close();
  store = closing(await openStore(options));
  expect(await store.queue('q').size()).toBe(pushed);
  void store.queue('q').work(() => {}, { concurrency: 4 });
  await until('free space', async () => (await push()).startsWith('pushed'));
});

it('runs 30 watches and 30 subscriptions on a server that allows only 8 HTTP/2 streams', async () => {
  const { endpoint, stop } = await startServer(['--max-concurrent-streams', '8']);
  onTestFinished(stop);
  const store = closing(connectStore({ ...patientStore, endpoints: endpoint, logger }));
  const after = await store.put('start', '');
  const names = Array.from({ length: 30 }, (_, at) => `k${at}/`);
  const open = (prefix: string) => store.watch({ prefix, after })[Symbol.asyncIterator]();
  const changes = names.map((prefix) => open(prefix).next());
  const messages = names.map((name) => store.topic(name).subscribe({ after: 0 }).next());
  // A reader that falls behind pauses only its own watch, and misses nothing.
  const slow = open('slow/');
  const keys = Array.from({ length: 2_500 }, (_, at) => `slow/${at}`);
  await Promise.all(keys.map((key) => store.put(key, '')));
  await store.lock('l', async () => {
    for (const name of names)
      await Promise.all([store.put(name, name), store.topic(name).publish(name)]);
  });
  for (const results of [await Promise.all(changes), await Promise.all(messages)])
    expect(results.map(({ value }) => value.value)).toEqual(names);
  const seen: unknown[] = [];
  while (seen.length < keys.length) seen.push((await slow.next()).value.key);
  expect(seen).toEqual(keys);
});
