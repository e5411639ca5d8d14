/** A server that listens for clients only on Unix sockets. */
import { existsSync, rmSync } from 'node:fs';
import http from 'node:http';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { saveSnapshot } from '../../src/server.ts';
import { connectOperator, connectStore } from '../../src/store.ts';
import { skipOnWindows } from '../processes/windows.ts';
import { newDirectory } from './etcd-process.ts';
import { type OwnServer, startServer } from './in-process-server.ts';

const certificate = (name: string): string =>
  join(import.meta.dirname, `../ports/certificates/${name}.pem`);

const ends: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

function socketFolder(): string {
  const folder = newDirectory();
  ends.push(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

async function start(url: string, flags: readonly string[] = []): Promise<OwnServer> {
  const urls = [`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`];
  const own = await startServer([...flags, ...urls]);
  ends.push(() => own.stop());
  return own;
}

interface Asked {
  readonly body?: string;
  readonly headers?: http.OutgoingHttpHeaders;
}

function ask(socketPath: string, path: string, { body, headers = {} }: Asked = {}) {
  const method = body === undefined ? 'GET' : 'POST';
  return new Promise<{ status: number | undefined; text: string }>((resolve, reject) => {
    const request = http.request({ socketPath, path, method, headers, agent: false }, (answer) => {
      let text = '';
      answer.on('data', (bytes) => {
        text += bytes;
      });
      answer.on('end', () => resolve({ status: answer.statusCode, text }));
    });
    request.on('error', reject);
    request.end(body);
  });
}

test('serves every client API on a Unix socket, and removes the socket on close', async (context) => {
  skipOnWindows(context, 'Unix sockets');
  const folder = socketFolder();
  const [path, pages] = [join(folder, 'client'), join(folder, 'pages')];
  const url = `unix://${path}`;
  const { server } = await start(url, [`--listen-metrics-urls=unix://${pages}`]);
  expect(server.clientUrls).toEqual([url]);

  const operator = connectOperator({ endpoints: [url] });
  ends.push(() => operator.close());
  const [member] = await operator.members();
  expect(member).toMatchObject({ clientUrls: [url], reachable: true, leader: true });
  const store = connectStore({ endpoints: url });
  ends.push(() => store.close());
  expect(await store.lock('a', async () => 'held')).toBe('held');
  const file = join(folder, 'snapshot');
  expect(await saveSnapshot(file, { url })).toMatchObject({ sizeBytes: expect.any(Number) });

  expect(await ask(path, '/v3/kv/range', { body: '{"key":"YQ=="}' })).toMatchObject({
    status: 200,
  });
  expect(await ask(path, '/ui/')).toMatchObject({ status: 200 });
  for (const each of [path, pages]) {
    expect(await ask(each, '/health')).toMatchObject({ text: '{"health":"true","reason":""}' });
    expect((await ask(each, '/metrics')).text).toContain('etcd_server_has_leader 1');
  }
  await server.close();
  expect([existsSync(path), existsSync(pages)]).toEqual([false, false]);
  await expect(saveSnapshot(file, { url })).rejects.toMatchObject({ code: 'connection-refused' });
});

test('non-browser clients may send any host, but browsers need a known one', async (context) => {
  skipOnWindows(context, 'Unix sockets');
  const path = join(socketFolder(), 'client');
  await start(`unix://${path}`);
  const named = (host: string) => ({ headers: { host } });
  for (const host of ['docker', '%2Frun%2Fclient']) {
    expect(await ask(path, '/health', named(host))).toMatchObject({ status: 200 });
    // A proxy may forward browser requests here with a host name that another site controls.
    expect(await ask(path, '/ui/', named(host))).toMatchObject({ status: 403 });
  }
});

test("serves TLS with the socket's file name as the host name", async (context) => {
  skipOnWindows(context, 'Unix sockets');
  const url = `unixs://${join(socketFolder(), 'localhost')}`;
  const files = ['--cert-file', certificate('server'), '--key-file', certificate('server-key')];
  await start(url, files);
  const saved = (from: string) =>
    saveSnapshot(join(socketFolder(), 's'), {
      url: from,
      authorityPath: certificate('authority'),
    });
  expect(await saved(url)).toMatchObject({ sizeBytes: expect.any(Number) });
  await expect(saved(url.replace('unixs', 'unix'))).rejects.toThrow('unixs');
});
