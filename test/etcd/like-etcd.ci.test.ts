/** Listeners, streams and snapshots behave as the users of etcd 3.7 expect. */
import { execFile } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import http from 'node:http';
import http2 from 'node:http2';
import net from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import * as pb from '../../src/etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { contextOptions } from '../../src/platform/tls/tls-options.ts';
import {
  deleteRequest,
  putRequest,
  readServerSettings,
  restoreSnapshot,
  saveSnapshot,
} from '../../src/server.ts';
import { Watching } from '../kv/kv-cluster.ts';
import { until } from '../processes/waiting.ts';
import { CertificateFolder } from './certificates.ts';
import { ask } from './differential/requests.ts';
import { Side } from './differential/side.ts';
import { EtcdProcess, etcd37, newDirectory } from './etcd-process.ts';
import { startFront } from './front-server.ts';
import { startServer } from './in-process-server.ts';

let directory: string;
beforeEach(() => {
  directory = newDirectory();
  return () => rmSync(directory, { recursive: true, force: true });
});

async function serve(...flags: string[]) {
  const own = await startServer([...flags, '--log-level=error']);
  onTestFinished(() => own.stop());
  return { ...own, kv: own.server.kv };
}

function companyCertificates(): CertificateFolder {
  return new CertificateFolder(directory)
    .issue('company', { isAuthority: true })
    .issue('issuer', { by: 'company', isAuthority: true })
    .issue('sibling', { by: 'company', isAuthority: true })
    .issue('server', { by: 'issuer' })
    .issue('app', { by: 'issuer' })
    .issue('other', { by: 'sibling' });
}

test('an intermediate authority admits its own clients, and no others under its root', async () => {
  const certificates = companyCertificates();
  const { endpoint } = await serve(...certificates.serverFlags('issuer'));
  const side = new Side(`https://${endpoint}`, 'grpc');
  onTestFinished(() => side.close());
  const statusAs = (name: string, issuer: string) => {
    const ca = certificates.read('issuer') + certificates.read('company');
    const cert = [name, issuer, 'company'].map((each) => certificates.read(each)).join('');
    const tls = { ...certificates.client(name, 'company'), ca, cert };
    return side.answer(ask(pb.Maintenance.method.status, {}), { tls });
  };
  expect(await statusAs('app', 'issuer')).toHaveProperty('version');
  expect((await statusAs('other', 'sibling'))?.version).toBeUndefined();

  const path = join(directory, 'snapshot.db');
  const files = {
    certificatePath: certificates.path('app'),
    keyPath: certificates.path('app-key'),
  };
  await saveSnapshot(path, {
    url: `https://${endpoint}`,
    authorityPath: certificates.path('issuer'),
    ...files,
  });
});

test('a CA file with its root, or with a revocation list, is passed on unchanged', () => {
  const certificates = companyCertificates();
  const [root, issuer] = [certificates.read('company'), certificates.read('issuer')];
  expect(contextOptions({ authorities: [issuer + root] }).ca).toEqual([issuer + root]);
  expect(contextOptions({ authorities: [issuer], revocationLists: ['list'] }).ca).toEqual([issuer]);
});

test('a TLS port takes frequent pings, and its metrics say when the certificate expires', async () => {
  const certificates = companyCertificates();
  const { endpoint, server } = await serve(...certificates.serverFlags('issuer'));
  const ca = certificates.read('issuer') + certificates.read('company');
  const session = http2.connect(`https://${endpoint}`, {
    ...certificates.client('app', 'issuer'),
    ca,
  });
  onTestFinished(() => session.destroy());
  await new Promise((resolve) => session.once('connect', resolve));
  for (let i = 0; i < 20; i++)
    await promisify(session.ping.bind(session) as (done: () => void) => void)();
  const { text } = await server.front.metrics.text();
  const seconds = Date.parse(new X509Certificate(certificates.read('issuer')).validTo) / 1000;
  expect(text).toContain(`\nquorate_tls_certificate_expiry_timestamp_seconds ${seconds}\n`);
});

test('0.0.0.0 means IPv4 with a warning, and both families with --dual-stack', async () => {
  const urls = ['client', 'client-http', 'metrics', 'peer'].map(
    (of) => `--listen-${of}-urls=http://0.0.0.0:1`,
  );
  const hostsWith = async (...flags: string[]) => {
    const found = await readServerSettings([...urls, ...flags]);
    const all = [
      found.listenClient,
      found.listenClientHttp,
      found.listenMetrics,
      found.listenPeer,
    ].flat();
    return [...new Set(all.map(({ address }) => address.host)), /IPv6/.test(found.warnings.join())];
  };
  expect(await hostsWith()).toEqual(['0.0.0.0', true]);
  expect(await hostsWith('--dual-stack=false')).toEqual(['0.0.0.0', false]);
  expect(await hostsWith('--dual-stack')).toEqual(['::', false]);

  const { server } = await serve('--listen-client-urls=http://0.0.0.0:0', '--dual-stack');
  const { port } = new URL(server.clientUrls[0]!);
  const hasIpv6 = Object.values(networkInterfaces())
    .flat()
    .some((each) => each?.address === '::1');
  for (const host of hasIpv6 ? ['127.0.0.1', '[::1]'] : ['127.0.0.1'])
    expect((await fetch(`http://${host}:${port}/health`)).status).toBe(200);
});

test('[::] falls back to IPv4 on a kernel without IPv6', async () => {
  const { listen } = net.Server.prototype;
  const spy = vi.spyOn(net.Server.prototype, 'listen');
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementation(function (this: net.Server, ...args) {
    if ((args[0] as net.ListenOptions).host !== '::') return listen.apply(this, args);
    const error = Object.assign(new Error('no IPv6'), { code: 'EAFNOSUPPORT' });
    process.nextTick(() => this.emit('error', error));
    return this;
  });
  const { server } = await serve('--listen-client-urls=http://[::]:0');
  expect(server.clientUrls).toEqual([expect.stringContaining('//0.0.0.0:')]);
});

test('peer certificates mean TLS with a warning, unless --peer-tls-from-urls finds http://', async () => {
  const files = ['--peer-cert-file=c', '--peer-key-file=k', '--peer-trusted-ca-file=a'];
  const read = (...flags: string[]) => readServerSettings([...files, ...flags]);
  expect(await read()).toMatchObject({
    peerTls: { keyPath: 'k' },
    warnings: [expect.stringMatching(/http:\/\/.*--peer-tls-from-urls/)],
  });
  expect(await read('--peer-tls-from-urls', '--peer-auto-tls')).toMatchObject({
    peerTls: undefined,
    peerAutoTls: false,
  });
  const secure = '--listen-peer-urls=https://localhost:2380';
  expect(await read('--peer-tls-from-urls', secure)).toMatchObject({
    peerTls: { keyPath: 'k' },
    warnings: [],
  });
  await expect(read('--peer-tls-from-urls', `${secure},http://localhost:2381`)).rejects.toThrow(
    'all https://',
  );
});

test('the gateway answers each streamed keep-alive as it arrives, however it is cut', async () => {
  const { endpoint, kv } = await serve();
  await kv.leaseGrant({ id: 5n, ttlSeconds: 100 });
  expect((await kv.leaseTimeToLive({ id: 5n, keys: false })).ttlSeconds).toBeLessThan(100);
  let text = '';
  let isOver = false;
  const request = http.request(
    `http://${endpoint}/v3/lease/keepalive`,
    { method: 'POST' },
    (response) => {
      response.on('data', (chunk) => (text += chunk)).on('end', () => (isOver = true));
    },
  );
  const renewals = () => text.split('"TTL":"100"').length - 1;
  const chunks = [
    '{"ID":5}\r\n',
    '{"ID":5}{"x":"\\',
    '"}", "y":{},\n"ID":5}',
    '{"ID":5}\n'.repeat(3_000),
  ];
  for (const [at, count] of [1, 2, 3, 3_003].entries()) {
    request.write(chunks[at]);
    await until(`${count} renewals`, () => renewals() === count);
  }
  request.end();
  await until('the end', () => isOver);
  expect(text).not.toContain('error');
});

test('a stream of keep-alives outlasts the time limit for a body, and an unfinished request does not', async () => {
  const front = await startFront();
  onTestFinished(() => front.close());
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const post = (path: string) =>
    http.request(`${front.url}/v3/${path}`, {
      method: 'POST',
      agent: false,
      headers: { expect: '100-continue' },
    });
  const [stream, unfinished] = [post('lease/keepalive'), post('kv/put')];
  await Promise.all([once(stream, 'continue'), once(unfinished, 'continue')]);
  unfinished.write('{');
  stream.write('{"ID":5}');
  const [response] = await once(stream, 'response');
  await once(response, 'data');
  vi.advanceTimersByTime(61_000);
  vi.useRealTimers();
  await once(unfinished, 'error');
  stream.end('{"ID":6}');
  expect(String(await once(response, 'data'))).toContain('"ID":"6"');
});

test('a slow watcher gets large revisions whole, and their fragments one at a time', async () => {
  const { kv } = await serve();
  const value = 'v'.repeat(1_000_000);
  for (const key of 'abcdefgh') await kv.put(putRequest(key, value));
  const { revision } = await kv.deleteRange(deleteRequest('a', { end: 'z' }));
  const range = { rangeEnd: Uint8Array.of(0), prevKv: true };

  const whole = new Watching(kv).create('a', { ...range, startRevision: 2 });
  await whole.until(({ responses }) => responses.at(-1)?.events[0]?.type === 'delete');
  const batches = whole.responses.slice(1).map(({ events, revision }) => [events.length, revision]);
  expect(batches.map(([length]) => length).reduce((a, b) => a! + b!)).toBe(16);
  expect(batches.pop()).toEqual([8, revision]);
  expect(Math.max(...batches.map(([length]) => length!))).toBe(2);
  // Clients resume after the header's revision.
  for (const { events, revision } of whole.responses.slice(1))
    expect(revision).toBe(events.at(-1)!.kv.modRevision);

  const slow = new Watching(kv).create('a', { ...range, startRevision: revision, fragment: true });
  slow.open = false;
  await slow.until(({ responses }) => responses.length > 1);
  for (let count = 2; count <= 5; count++) {
    expect(slow.responses).toHaveLength(count);
    slow.stream.resume();
  }
  expect(slow.responses.slice(1).map(({ fragment }) => fragment)).toEqual([
    true,
    true,
    true,
    false,
  ]);
});

test('data goes to etcd 3.7 with etcdutl, and comes back after a restore that bumped it', async () => {
  const run = async (program: 'etcdctl' | 'etcdutl', ...args: string[]) =>
    (await promisify(execFile)(await etcd37(program), args)).stdout;
  const [there, back] = [join(directory, 'there.db'), join(directory, 'back.db')];
  const first = await serve();
  await first.kv.put(putRequest('a', 'kept'));
  await saveSnapshot(there, { url: `http://${first.endpoint}` });
  const home = newDirectory();
  const bump = ['--bump-revision=1000', '--mark-compacted'];
  await run('etcdutl', 'snapshot', 'restore', there, `--data-dir=${home}/data`, ...bump);
  const etcd = await EtcdProcess.start(home, [], await etcd37('server'));
  onTestFinished(() => etcd.stop());
  expect(await run('etcdctl', `--endpoints=${etcd.endpoint}`, 'get', 'a')).toBe('a\nkept\n');
  await run('etcdctl', `--endpoints=${etcd.endpoint}`, 'snapshot', 'save', back);
  const settings = await readServerSettings([`--data-dir=${directory}/restored`]);
  expect(await restoreSnapshot(back, settings)).toMatchObject({ revision: 1002, keys: 1 });
});
