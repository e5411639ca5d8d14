import dgram from 'node:dgram';
import { expect, test, vi } from 'vitest';
import { ask, untilReal } from '../../../test/ports/harness.ts';
import { packetsSuite } from '../../../test/ports/packets-suite.ts';
import type { PacketSocket } from '../../ports/packets.ts';
import type { Address } from '../../ports/streams.ts';
import { NodePackets } from './node-packets.ts';

packetsSuite('Node', async () => ({
  port: new NodePackets(),
  until: untilReal,
  close: async () => {},
}));

test('a dual-stack socket exchanges packets with IPv4 peers under their IPv4 addresses', async () => {
  const world = { until: untilReal };
  const froms: Address[] = [];
  const sockets: PacketSocket[] = [];
  // Binding to `::` would also work, but would expose the socket to the network.
  for (const host of ['::ffff:127.0.0.1', '127.0.0.1']) {
    const events = { received: (_: Uint8Array, from: Address) => void froms.push(from) };
    sockets.push(
      await ask<PacketSocket>(world, (answer) => {
        new NodePackets().bind({ host, port: 0 }, events, answer);
      }),
    );
  }
  const [both, four] = sockets.map(({ address }) => ({ host: '127.0.0.1', port: address.port }));
  sockets[0]!.send(new Uint8Array(1), four!);
  await untilReal(() => froms.length === 1);
  sockets[1]!.send(new Uint8Array(1), both!);
  await untilReal(() => froms.length === 2);
  expect(froms).toEqual([both, four]);
  for (const socket of sockets) socket.close();
});

test('an unreachable peer does not close the socket, but other errors do', async () => {
  const created = vi.spyOn(dgram, 'createSocket');
  const events = { received: () => {}, failed: vi.fn() };
  await ask<PacketSocket>({ until: untilReal }, (answer) => {
    new NodePackets().bind({ host: '127.0.0.1', port: 0 }, events, answer);
  });
  const socket = created.mock.results[0]!.value as dgram.Socket;
  created.mockRestore();
  for (const code of ['ECONNREFUSED', 'EHOSTUNREACH', 'EBADF']) {
    socket.emit('error', Object.assign(new Error(code), { code }));
  }
  expect(events.failed.mock.calls).toMatchObject([[{ details: { system: 'EBADF' } }]]);
});
