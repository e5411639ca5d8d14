/** `saveSnapshot` from a running server writes a complete, verified file atomically. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, rmSync, statSync } from 'node:fs';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { snapshotCommand } from '../../src/cli/snapshot.ts';
import { downloadSnapshot } from '../../src/etcd/snapshot-download.ts';
import { NodeHttp } from '../../src/platform/http/node-http.ts';
import {
  putRequest,
  readServerSettings,
  readSnapshotStatus,
  restoreSnapshot,
  saveSnapshot,
} from '../../src/server.ts';
import { ManualClock } from '../../src/store/backends/memory/manual-clock.ts';
import { freePorts } from '../processes/ports.ts';
import { expectMode, skipOnWindows } from '../processes/windows.ts';
import { newDirectory } from './etcd-process.ts';
import { type OwnServer, startServer } from './in-process-server.ts';

let own: OwnServer;
const directory = newDirectory();
beforeAll(async () => {
  own = await startServer();
});
afterAll(async () => {
  await own?.stop();
  rmSync(directory, { recursive: true, force: true });
});

test('saves a snapshot that can be inspected and restored', async () => {
  const { kv } = own.server;
  // More data than the client's flow-control window.
  const value = 'v'.repeat(1_000_000);
  for (let i = 0; i < 6; i++) await kv.put(putRequest(`k${i}`, value));
  const file = join(directory, 'saved.db');
  const url = `http://${own.endpoint}`;
  const first = await saveSnapshot(file, { url });
  expect(first).toEqual({ sizeBytes: statSync(file).size, version: '3.6.0' });
  expect(first.sizeBytes).toBeGreaterThan(6_000_000);
  expectMode(file, 0o600);
  await kv.put(putRequest('k0', 'less'));
  await saveSnapshot(file, { url });
  expect(readSnapshotStatus(file).revision).toBe(8);
  expect(readdirSync(directory)).toEqual(['saved.db']);
  const settings = await readServerSettings(['--data-dir', join(directory, 'restored')]);
  expect(await restoreSnapshot(file, settings)).toMatchObject({ keys: 6, revision: 8 });
});

test('requires an authorized user when authentication is enabled', async () => {
  const { kv } = own.server;
  const file = join(directory, 'guarded.db');
  const url = `http://${own.endpoint}`;
  await kv.userAdd({ name: 'root', password: 'secret', noPassword: false, hashedPassword: '' });
  await kv.roleAdd('root');
  await kv.userGrantRole({ user: 'root', role: 'root' });
  await kv.authEnable();
  await expect(saveSnapshot(file, { url })).rejects.toThrow('user name is empty');
  const wrong = { name: 'root', password: 'wrong' };
  await expect(saveSnapshot(file, { url, user: wrong })).rejects.toThrow('authentication failed');
  expect(readdirSync(directory)).not.toContain('guarded.db');
  await saveSnapshot(file, { url, user: { name: 'root', password: 'secret' } });
  expect(readSnapshotStatus(file).totalKeys).toBeGreaterThan(6);
});

test.each([
  ['--endpoints store.invalid:2379 --user root:secret', 'unencrypted connection'],
  ['--endpoints store.invalid:2379 --user root:secret --allow-insecure', 'would dial'],
  ['--endpoints https://store.invalid:2379 --user root:secret', 'would dial'],
  ['--endpoints unix:///store.sock --user root:secret', 'would dial'],
  ['--endpoints store.invalid:2379', 'would dial'],
])('a password needs TLS, loopback or consent: %s', async (flags, outcome) => {
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(process, 'once').mockReturnThis();
  vi.spyOn(NodeHttp.prototype, 'connect').mockImplementation(() => {
    throw new Error('would dial');
  });
  const saving = snapshotCommand(['save', join(directory, 'remote.db'), ...flags.split(' ')]);
  await expect(saving).rejects.toThrow(outcome);
  expect(readdirSync(directory).join()).not.toContain('remote.db');
});

test('fails with an error code and leaves no file if the server is unreachable', async () => {
  const [port] = await freePorts(1);
  const file = join(directory, 'nothing.db');
  await expect(saveSnapshot(file, { url: `http://127.0.0.1:${port}` })).rejects.toMatchObject({
    code: 'connection-refused',
  });
  await expect(saveSnapshot(file, { url: '127.0.0.1:1' })).rejects.toMatchObject({
    code: 'invalid-config',
  });
  const authorityPath = 'test/ports/certificates/authority.pem';
  const plain = { url: 'http://127.0.0.1:1', authorityPath };
  await expect(saveSnapshot(file, plain)).rejects.toThrow('use https');
  expect(readdirSync(directory).filter((name) => name.startsWith('nothing'))).toEqual([]);
});

test('a download fails and cancels its call after ten minutes of silence', async () => {
  // Fake timers would also capture those of the running server.
  const clock = new ManualClock(0);
  const call = { send() {}, end() {}, resume() {}, cancel: vi.fn() };
  const responses = downloadSnapshot(clock, () => call as never);
  const failure = responses.next().catch((error: unknown) => error);
  await clock.advance(599_000);
  expect(call.cancel).not.toHaveBeenCalled();
  await clock.advance(2_000);
  expect(await failure).toMatchObject({ code: 'timeout' });
  expect(call.cancel).toHaveBeenCalledOnce();
});

test('the command deletes its partial file on SIGTERM', async (context) => {
  skipOnWindows(context, 'signals');
  const silent = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void silent.close());
  await once(silent, 'listening');
  const endpoint = `--endpoints=127.0.0.1:${(silent.address() as AddressInfo).port}`;
  const args = ['dist/cli/main.js', 'snapshot', 'save', join(directory, 'cut.db'), endpoint];
  const command = spawn(process.execPath, args);
  onTestFinished(() => void command.kill('SIGKILL'));
  // The command's exit resets its streams.
  silent.on('stream', (stream) => stream.on('error', () => {}));
  await once(silent, 'stream');
  const files = () => readdirSync(directory).filter((name) => name.startsWith('cut'));
  expect(files()).toHaveLength(1);
  command.kill();
  await once(command, 'exit');
  expect(files()).toEqual([]);
});
