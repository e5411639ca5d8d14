/** Runs the sample of `quorate init`, and the commands in the log and the runbook, as they are printed. */
import { cpSync, readdirSync, rmSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { type Logger, silentLogger } from '../../src/ports/logger.ts';
import { openServer, readServerSettings } from '../../src/server.ts';
import { partsOf } from '../../src/store/backends/embedded/clustered.ts';
import {
  type ClusterStoreOptions,
  type OpenStoreOptions,
  openStore,
  type Store,
} from '../../src/store.ts';
import { startMockS3 } from '../cluster/rigs/mock-s3.ts';
import { hasEtcd } from '../etcd/etcd-process.ts';
import { freePort, freePorts } from '../processes/ports.ts';
import { Program } from '../processes/program.ts';
import { patienceMs, until } from '../processes/waiting.ts';
import { PrintedCommands } from './printed-commands.ts';
import { Shell } from './shell.ts';

type Fields = Readonly<Record<string, unknown>>;

const printed = new PrintedCommands();
const needsEtcd = 'needs the Debian packages etcd-server and etcd-client';
const succeeds = { code: 0, text: expect.any(String) };
const local = { listen: '127.0.0.1:0', secret: 'shared', thread: false, timeoutMs: patienceMs };

async function open(options: OpenStoreOptions | ClusterStoreOptions) {
  const store = await openStore({ ...local, logger: silentLogger, ...options } as OpenStoreOptions);
  onTestFinished(() => store.close());
  return store;
}

/** Adds one to a counter in a run of its own. */
async function count(options: OpenStoreOptions | ClusterStoreOptions): Promise<number> {
  const store = await open(options);
  return store
    .counter('n')
    .add()
    .finally(() => store.close());
}

function rejection(opening: Promise<unknown>): Promise<string> {
  return opening.then(
    () => expect.unreachable('the store has opened'),
    ({ message }: Error) => message,
  );
}

test("the printed Deployment's pods survive a deploy, and the logged restore command works in one", async () => {
  const shell = new Shell();
  const { text } = await shell.run('quorate init kubernetes --app --bucket s3://my-bucket/shop');
  const sample = /needs these lines:\n((?:#.*\n)+)/.exec(text)![1]!.replace(/^#/gm, '');
  // A pod has a network of its own, but here both listeners stay on loopback. Without automatic
  // recovery, the pods wait for the operator.
  const onLoopback = sample
    .replace('runService({', "runService({ host: '127.0.0.1',")
    .replace('advertise:', "listen: '127.0.0.1:0', advertise:")
    .replace("recover: 'auto',", "recover: 'manual',");
  shell.write('server.mjs', onLoopback);
  const env = { STORE_BUCKET: shell.path("the shop's bucket"), STORE_SECRET: 'a secret\n' };
  const start = async () => {
    const PORT = String(await freePort());
    const own = { PORT, POD_IP: '127.0.0.1', NODE_NAME: PORT, STORE_DATA_DIR: shell.path(PORT) };
    const pod = new Program('pod', shell.path('server.mjs'), [], '', { env: { ...env, ...own } });
    onTestFinished(async () => void (await pod.end('SIGKILL')));
    const isReady = () =>
      fetch(`http://127.0.0.1:${PORT}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      );
    const statusOf = async (path: string) =>
      (await fetch(`http://127.0.0.1:${PORT}${path}`)).status;
    return { pod, statusOf, ready: () => until('a ready pod', isReady) };
  };
  const first = await start();
  await first.ready();
  expect(await first.pod.end('SIGTERM'), first.pod.log).toBe(0);
  const second = await start();
  await second.ready();
  expect(await shell.run(printed.runbook('status --bucket'), env)).toEqual(succeeds);
  await second.pod.end('SIGKILL');
  const down = shell.run(printed.runbook('status --bucket'), env);

  const [stopped, waiting] = [await start(), await start()];
  const advice = ({ log }: Program) =>
    /"(the cluster(?:[^"\\]|\\.)*run: (?:[^"\\]|\\.)*)"/.exec(log)?.[1];
  await until('the advice', () => [stopped, waiting].every(({ pod }) => advice(pod)));
  expect(await Promise.all(['/livez', '/readyz'].map(waiting.statusOf))).toEqual([200, 503]);
  expect(await down).toEqual({ code: 1, text: expect.stringContaining('restore would lose') });
  expect(await stopped.pod.end('SIGTERM'), 'a signal inside openStore').toBe(0);
  const [dryRun, confirmed] = [/restore --bucket \S+$/, '" --yes'].map((each) =>
    printed.runbook(each),
  ) as [string, string];
  const logged = printed.logged(JSON.parse(`"${advice(waiting.pod)}"`));
  for (const outcome of await Promise.all([logged, dryRun].map((each) => shell.run(each, env))))
    expect(outcome).toEqual({ code: 2, text: expect.stringContaining('Would restore') });
  expect(await shell.run(confirmed, env)).toEqual(succeeds);
  await waiting.ready();

  expect(await shell.run(confirmed, env)).toMatchObject({
    text: expect.stringContaining('is running'),
  });
  expect(await shell.run(`${confirmed} --force`, env)).toEqual(succeeds);
  expect(await waiting.pod.ended(), 'a store that closes by itself').toBe(1);
});

test('the logged bootstrap command starts a cluster that has only DNS', async () => {
  const shell = new Shell();
  let command: string | undefined;
  const warn = (_: unknown, text: string) => {
    if (text.includes('quorate bootstrap')) command ??= printed.logged(text);
  };
  const logger: Logger = { ...silentLogger, warn, child: () => logger };
  const listen = `127.0.0.1:${await freePort()}`;
  const cluster = { dns: listen, failAfterMs: 200 };
  const own = { dataDir: shell.path('my $data'), secret: 'shared', thread: false };
  const opening = openStore({ ...own, listen, cluster, logger, timeoutMs: patienceMs });
  await until('the advice', () => command !== undefined);
  expect(await shell.run(command!)).toEqual(succeeds);
  await (await opening).close();
});

test.each([
  ['is corrupt', () => '{'],
  ['is missing', () => undefined],
  ['names no backup', (record: Fields) => ({ ...record, archive: 'other' })],
  [
    'skips the backup',
    (record: Fields) => ({ ...record, sealed: undefined, recovery: { restores: 0 } }),
  ],
])('the command that a replica gives if cluster.json %s restores the store', async (_, change) => {
  const [shell, mock] = [new Shell(), await startMockS3()];
  onTestFinished(() => mock.close());
  const { endpoint, objects } = mock;
  const credentials = { accessKeyId: 'dummy-id', secretAccessKey: 'dummy-secret' };
  const cluster = { bucket: { url: 's3://test/my shop', endpoint, credentials } };
  await count({ dataDir: shell.path('1'), cluster });
  const key = 'my shop/cluster.json';
  const changed = change(JSON.parse(String(objects.get(key))));
  if (changed === undefined) objects.delete(key);
  else objects.set(key, Buffer.from(JSON.stringify(changed)));
  const command = printed.logged(await rejection(open({ dataDir: shell.path('2'), cluster })));
  // Only the application's code has the right endpoint.
  const env = {
    AWS_ACCESS_KEY_ID: 'a',
    AWS_SECRET_ACCESS_KEY: 'b',
    AWS_ENDPOINT_URL: `${endpoint}/x`,
  };
  expect(await shell.run(command, env)).toEqual({
    code: 2,
    text: expect.stringContaining('with --yes'),
  });
  expect(await shell.run(`${command} --yes`, env)).toEqual(succeeds);
  expect(await count({ dataDir: shell.path('3'), cluster })).toBe(2);
});

/** A store with the bucket `b`, whose counter is 1 and whose record has been saved as `first`. */
async function counted() {
  const shell = new Shell();
  const on = (name: string, bucket = 'b') => ({
    dataDir: shell.path(name),
    cluster: { bucket: shell.path(bucket) },
  });
  const replace = (to: string, from: string): void => {
    rmSync(shell.path(to), { recursive: true, force: true });
    cpSync(shell.path(from), shell.path(to), { recursive: true });
  };
  const follow = async (options: ClusterStoreOptions): Promise<void> => {
    const command = printed.logged(await rejection(open(options)));
    expect(await shell.run(`${command} --yes`), command).toEqual(succeeds);
  };
  const record = 'b/cluster.json@versions';
  await count(on('1'));
  replace('first', record);
  return { shell, on, replace, follow, record };
}

test('the commands for an older record keep every write', async () => {
  const { on, replace, follow, record } = await counted();
  await count(on('my data'));
  replace(record, 'first');
  await follow(on('my data'));
  expect(await count(on('my data'))).toBe(3);
  replace(record, 'first');
  await follow(on('3'));
  expect(await count(on('3'))).toBe(4);
});

test('the commands for an older directory and for another prefix keep every write', async () => {
  const { on, replace, follow, record } = await counted();
  await count(on('2'));
  replace(record, 'first');
  await follow(on('1'));
  const store = await open(on('3'));
  replace('unsealed', '3/cluster/state.json');
  await store.close();
  replace('3/cluster/state.json', 'unsealed');
  await follow(on('3', 'new one'));
  expect(await count(on('4', 'new one'))).toBe(3);
});

test('the command for a backup with a gap restores what precedes it', async () => {
  const { shell, on, follow } = await counted();
  const log = shell.path(`b/archive/${readdirSync(shell.path('b/archive'))[0]}/log/000000/000`);
  const before = readdirSync(log);
  for (let run = 0; run < 2; run++) await count(on('1'));
  const gap = readdirSync(log)
    .sort()
    .find((name) => !before.includes(name));
  rmSync(`${log}/${gap}`, { recursive: true });
  await follow(on('2'));
  expect(await count(on('2'))).toBe(2);
});

test('the command that a diverged directory gives saves it', async () => {
  const shell = new Shell();
  const [own, cluster] = [
    { name: 'a', dataDir: shell.path('my data') },
    { bucket: shell.path('b') },
  ];
  await count({ ...own, cluster });
  await count(own);
  await count({ dataDir: shell.path('other'), cluster });
  expect(await shell.run(printed.logged(await rejection(open({ ...own, cluster }))))).toEqual(
    succeeds,
  );
});

test("the runbook's move to another bucket keeps every write, and retires the old one", async () => {
  const shell = new Shell();
  const env = { STORE_BUCKET: shell.path('old one'), NEW_BUCKET: shell.path('new one') };
  const on = (bucket: string, name: string) => ({ dataDir: shell.path(name), cluster: { bucket } });
  const token = (store: Store) => store.lock('l', ({ fencingToken }) => fencingToken);
  const old = await open(on(env.STORE_BUCKET, '1'));
  const before = await token(old);
  await old.counter('n').add();
  await old.close();
  expect(await shell.run(printed.runbook('--into'), env)).toEqual({
    code: 0,
    text: expect.stringContaining('has every write'),
  });
  rmSync(`${env.STORE_BUCKET}/cluster.json@versions`, { recursive: true });
  const moved = await open(on(env.NEW_BUCKET, '2'));
  expect(await moved.counter('n').get()).toBe(1);
  expect(await token(moved)).toBeGreaterThan(before);
  expect(await rejection(open(on(env.STORE_BUCKET, '3')))).toContain('no cluster.json');
});

test.each([
  ['a bucket', ['--without-auth --yes']],
  ['a directory', ['--out app.backup', 'restore app.backup']],
])("the runbook's commands turn access control off in %s", async (kind, parts) => {
  const shell = new Shell();
  const cluster = kind === 'a bucket' ? { cluster: { bucket: shell.path('bucket') } } : {};
  const options = (name: string) => ({ name: 'a', dataDir: shell.path(name), ...cluster });
  const old = await open(options('a'));
  await old.flush(() => old.counter('n').add());
  const { kv } = old.served!;
  await kv.userAdd({ name: 'root', password: '', hashedPassword: '', noPassword: true });
  await kv.userGrantRole({ user: 'root', role: 'root' });
  await partsOf(kv).proposer.propose({ type: 'auth', command: { type: 'auth-enable' } }, {});
  await expect(old.put('k', 'x')).rejects.toMatchObject({ code: 'user-name-empty' });
  await old.close();
  for (const part of parts) {
    const command = printed.runbook(part).replace('s3://my-bucket/shop', './bucket');
    expect(await shell.run(command.replaceAll('/var/lib/app/', './')), command).toEqual(succeeds);
  }
  expect(await count(options('a-restored'))).toBe(2);
});

test('the commands for fixed members work', async () => {
  const shell = new Shell();
  const ports = await freePorts(3);
  const peers = ['a', 'b', 'c'].map((name, at) => ({ name, address: `127.0.0.1:${ports[at]}` }));
  const member = ({ name, address }: (typeof peers)[number]) =>
    open({ name, dataDir: shell.path(name), listen: address, peers });
  const stores = await Promise.all(peers.map(member));
  await stores[0]!.put('key', 'value');
  shell.write('secret', 'shared\n');
  shell.write('report.sh', '#!/bin/sh\ntest -n "$QUORATE_FENCING_TOKEN"\n');
  const env = { QUORATE_MEMBER: peers[0]!.address, QUORATE_SECRET: 'shared' };
  const run = async (text: string): Promise<void> => {
    const command = text
      .replace('10.0.0.1:7400', peers[0]!.address)
      .replace(/DIRECTORY|DIR/, 'a')
      .replace('CODE', 'no-leader');
    expect(await shell.run(command, env), command).toEqual(succeeds);
  };
  await run(printed.constant('quorate finalize --release'));
  await run(printed.constant('quorate finalize'));
  await run(printed.constant('quorate status'));
  for (const part of ['explain', 'help', 'lock', 'members remove'])
    await run(printed.runbook(`quorate ${part}`));
  await Promise.all(stores.map((store) => store.close()));
  await run(printed.runbook('survivor.backup'));
  await run(printed.runbook('quorate recover --data'));
  await run(printed.constant('quorate recover'));
  expect(await (await member(peers[0]!)).get('key')).toBe('value');
});

test('the commands for a full store ask first, and spare what they do not name', async () => {
  const shell = new Shell();
  const listen = `127.0.0.1:${await freePort()}`;
  const store = await open({ name: 'a', dataDir: shell.path('a'), listen, quotaBytes: 2 ** 20 });
  const mail = store.queue('mail', undefined, { attempts: 1 });
  const stop = new AbortController();
  const worker = mail.work(() => Promise.reject(new Error('bounced')), { signal: stop.signal });
  await rejection(mail.result(await mail.push(1)));
  stop.abort();
  await Promise.allSettled([worker]);
  await mail.push(2);
  await store.put('query', 'kept');
  const fill = async () => {
    for (let at = 0; at < 1_000; at++) await store.put(`cache/${at}`, 'x'.repeat(100_000));
  };
  await expect(fill()).rejects.toMatchObject({ code: 'no-space' });

  const run = (command: string) =>
    shell.run(command, { QUORATE_MEMBER: listen, QUORATE_SECRET: 'shared' });
  const [purge, remove] = [printed.runbook('queue purge'), printed.runbook('--prefix')];
  for (const command of [purge, remove])
    expect(await run(command)).toEqual({ code: 2, text: expect.stringContaining('with --yes') });
  expect(await run(`${purge} --yes`)).toEqual({ code: 0, text: 'Deleted 1 item.\n' });
  expect(await store.get('cache/0')).toBeDefined();
  expect(await run(`${remove} --yes`)).toEqual(succeeds);
  expect([await store.get('cache/0'), await store.get('query')]).toEqual([undefined, 'kept']);
  expect(await run('quorate delete qu --prefix --yes')).toEqual(succeeds);
  expect(await store.get('query')).toBeUndefined();
  expect(await mail.counts()).toMatchObject({ waiting: 1, failed: 0 });
});

test('the commands for servers work', async (context) => {
  context.skip(!hasEtcd(), needsEtcd);
  const shell = new Shell();
  const ports = await freePorts(7);
  const url = (host: number, port: number) => `http://127.0.0.1:${ports[2 * host + port - 2381]}`;
  const env = { ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: url(1, 2379) };
  const initial = ['a', 'b', 'c'].map((name, at) => `${name}=${url(at + 1, 2380)}`).join();
  const start = async (name: string, at: number) => {
    const [client, peer] = [url(at + 1, 2379), url(at + 1, 2380)];
    const settings = await readServerSettings([
      ...['--name', name, '--data-dir', shell.path(name), '--initial-cluster', initial],
      ...['--listen-client-urls', client, '--advertise-client-urls', client],
      ...['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer],
    ]);
    const server = await openServer(settings, { logger: silentLogger });
    onTestFinished(() => server.close());
    return server;
  };
  const servers = await Promise.all(['a', 'b', 'c'].map(start));
  const here = (text: string) =>
    text.replace(/http:\/\/10\.0\.0\.(\d):(\d+)/g, (_, host, port) => url(+host, +port));
  // A cluster rejects changes until its members have been connected for a while.
  const run = async (command: string) => {
    const runOnce = () => shell.run(here(command), env);
    await expect.poll(runOnce, { interval: 1_000, timeout: patienceMs }).toEqual(succeeds);
  };
  await run(printed.runbook('status --endpoints'));
  await run('etcdctl put key value');
  await run(printed.runbook('etcdctl compact').replace('REVISION', '2'));
  await run(printed.runbook('etcdctl defrag'));
  await run(printed.runbook('etcdctl alarm disarm'));
  await run('etcdctl snapshot save saved.db');
  await run(printed.constant('quorate snapshot').replace('FILE', 'saved.db'));

  const [, id = ''] = /^(\w+), started, c,/m.exec(
    (await shell.run('etcdctl member list', env)).text,
  )!;
  await servers[2]!.close();
  await run(printed.runbook('member remove').replace('8e9e05c52164694d', id));
  await run(printed.runbook('member add'));
  const serve = here(printed.runbook('--initial-cluster-state')).split(' ').slice(2);
  const repair = printed.runbook('--repair').split(' ').slice(1);
  const fresh = new Program('c', 'dist/cli/main.js', [...repair, ...serve], '', {
    cwd: shell.folder,
  });
  onTestFinished(async () => void (await fresh.end('SIGKILL')));
  const isHealthy = () =>
    fetch(`${url(3, 2379)}/health`).then(
      ({ ok }) => ok,
      () => false,
    );
  await until('the new server', isHealthy);
  await run(printed.runbook('members add').replace('URL', `http://127.0.0.1:${ports[6]}`));
});

test('the tests above have run every command of the runbook and of a message', (context) => {
  context.skip(!hasEtcd(), needsEtcd);
  expect(printed.unused).toEqual([]);
});
