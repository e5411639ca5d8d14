/** Unix sockets: how existing files at the socket's path are handled. */
import { existsSync, linkSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { skipOnWindows } from '../../../test/processes/windows.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Listener } from '../../ports/streams.ts';
import { serverNameOf } from './node-place.ts';
import { listenForSockets } from './node-streams.ts';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-place-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const listen = (path: string): Promise<Listener | QuorateError> =>
  new Promise((resolve) => {
    const events = { accepted: (socket: net.Socket) => void socket.destroy() };
    listenForSockets({ address: { host: 'localhost', port: 0, path } }, events, resolve);
  });

async function listener(path: string): Promise<Listener> {
  const found = await listen(path);
  if (found instanceof QuorateError) throw found;
  return found;
}

const close = (open: Listener): Promise<unknown> => new Promise((resolve) => open.close(resolve));

test('replaces the stale socket of a killed process, but not a live one', async (context) => {
  skipOnWindows(context, 'Unix sockets');
  const [first, path] = [join(folder, 'first'), join(folder, 'socket')];
  const killed = await listener(first);
  // Closing the server removes `first` but not this hard link, which is left as a stale socket.
  linkSync(first, path);
  await close(killed);
  expect([existsSync(first), existsSync(path)]).toEqual([false, true]);

  const open = await listener(path);
  expect(open.address).toEqual({ host: 'localhost', port: 0, path });
  const second = await listen(path);
  expect(second).toMatchObject({ code: 'address-in-use', message: expect.stringContaining(path) });
  const reached = net.connect({ path });
  await new Promise((resolve) => reached.once('connect', resolve));
  reached.destroy();
  await close(open);
  expect(existsSync(path)).toBe(false);
});

test('listening on a Unix socket does not replace a regular file at its path, and reports a missing directory', async (context) => {
  skipOnWindows(context, 'Unix sockets');
  const path = join(folder, 'notes');
  writeFileSync(path, 'mine');
  expect(await listen(path)).toMatchObject({ code: 'address-in-use' });
  expect(readFileSync(path, 'utf8')).toBe('mine');
  expect(await listen(join(folder, 'none', 'socket'))).toMatchObject({
    code: 'file-not-found',
    message: expect.stringContaining('directory does not exist'),
  });
  expect(await listen(join(path, 'socket'))).toBeInstanceOf(QuorateError);
});

test("the TLS server name of a Unix socket is its file name, as etcd's clients expect", () => {
  const at = (path: string) => serverNameOf({ host: 'localhost', port: 0, path });
  expect(at('/run/quorate/db.internal')).toBe('db.internal');
  expect(at('localhost:2379')).toBe('localhost');
  expect(serverNameOf({ host: '10.0.0.1', port: 2379 })).toBe('10.0.0.1');
});
