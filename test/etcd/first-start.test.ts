/**
 * The first start binds a member to its cluster, so a failed first start must not persist anything.
 */
import { readdirSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { openServer, readServerSettings } from '../../src/server.ts';
import { freePorts } from '../processes/ports.ts';
import { newDirectory } from './etcd-process.ts';

test('a first start that fails because the client port is in use leaves no data directory behind', async () => {
  const directory = newDirectory();
  const dataDir = join(directory, 'data');
  const [port, peer] = (await freePorts(2)) as [number, number];
  const url = `http://127.0.0.1:${port}`;
  const occupied = createServer();
  await new Promise<void>((resolve) => occupied.listen(port, '127.0.0.1', resolve));
  const settings = await readServerSettings([
    ...['--name', 'a', '--data-dir', dataDir, '--log-level', 'error'],
    ...['--listen-client-urls', url, '--listen-peer-urls', `http://127.0.0.1:${peer}`],
  ]);
  try {
    await expect(openServer(settings)).rejects.toMatchObject({ code: 'address-in-use' });
    expect(readdirSync(directory)).toEqual([]);
  } finally {
    await new Promise((resolve) => occupied.close(resolve));
    rmSync(directory, { recursive: true, force: true });
  }
});
