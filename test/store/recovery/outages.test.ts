/** A paused endpoint or a long outage must not delay recovery. */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import type { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { connectStore } from '../../../src/store.ts';
import { until } from '../../processes/waiting.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

it('a store tries the next endpoint while an unresponsive one has not answered the handshake', async () => {
  const sockets: Socket[] = [];
  const openOnArrival: number[] = [];
  const servers = [0, 1].map(() =>
    createServer((socket) => {
      openOnArrival.push(sockets.filter(({ readable }) => readable).length);
      sockets.push(socket.on('error', () => socket.destroy()).resume());
    }).listen(0, '127.0.0.1'),
  );
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const endpoints = servers.map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`);
  const store = connectStore({ endpoints, logger, timeoutMs: 60_000 });
  const reading = store.get('key').catch((error: unknown) => error);
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    for (const server of servers) server.close();
  });
  await until('two handshakes at once', () => openOnArrival.includes(1)).finally(() =>
    store.close(),
  );
  expect(await reading).toMatchObject({ code: 'closing' });
});

it("a restarted store revokes its previous process's session even if the cluster is unreachable for the first minute", async () => {
  const cluster = new VirtualCluster('native');
  cluster.memory.apply({ type: 'lease-grant', id: 7n, ttlSeconds: 3_600 });
  let backend!: MemoryBackend;
  const store = cluster.open((opened) => {
    backend = opened;
    return opened;
  });
  backend.connected = false;
  await cluster.within(1_000, store.replacePredecessor({ read: () => 7n, write() {} }));
  await cluster.clock.advance(60_000);
  expect(cluster.memory.machine.model.lease(7n)).toBeDefined();
  backend.connected = true;
  await cluster.clock.advance(10_000);
  expect(cluster.memory.machine.model.lease(7n)).toBeUndefined();
});
