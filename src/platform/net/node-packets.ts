/** Implements the Packets interface with Node's UDP sockets. */
import dgram from 'node:dgram';
import net from 'node:net';
import { assert } from '../../base/assert.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Answer, Done } from '../../ports/callbacks.ts';
import {
  type PacketEvents,
  type PacketSocket,
  type Packets,
  packetBytesMax,
} from '../../ports/packets.ts';
import type { Address } from '../../ports/streams.ts';
import { plainBytes } from '../plain-bytes.ts';
import { socketError, systemCode } from '../system-errors.ts';

/** See {@link Packets}. */
export class NodePackets implements Packets {
  bind(address: Address, events: PacketEvents, answer: Answer<PacketSocket>): void {
    const family = net.isIP(address.host);
    assert(family !== 0, () => `a UDP socket must be bound to an IP address, not ${address.host}`);
    const socket = dgram.createSocket({
      type: family === 4 ? 'udp4' : 'udp6',
      // Addresses are never names here, so skip the lookup and its event loop turn.
      lookup: (host, _options, found) => found(null, host, net.isIP(host)),
    });
    const failed = (error: Error): void => {
      socket.close();
      const doing = `binding ${address.host} port ${address.port}`;
      process.nextTick(answer, socketError(error, { doing, otherwise: 'socket-failed' }));
    };
    socket.once('error', failed);
    // Without `exclusive`, `node:cluster` workers would share the port and get each other's
    // packets.
    socket.bind({ port: address.port, address: address.host, exclusive: true }, () => {
      socket.off('error', failed);
      // Without a lookup, binding completes synchronously.
      process.nextTick(answer, new NodePacketSocket(socket, events));
    });
  }
}

/** The prefix of an IPv4-mapped address on a dual-stack socket. */
const mappedPrefix = '::ffff:';

/** The error codes that ICMP can report about a datagram that was sent earlier. */
const deliveryErrors: ReadonlySet<string> = new Set([
  'ECONNREFUSED',
  'ECONNRESET',
  'EHOSTUNREACH',
  'EHOSTDOWN',
  'ENETUNREACH',
  'ENETRESET',
  'ENONET',
  'ENOPROTOOPT',
  'EMSGSIZE',
  'EACCES',
  'EPROTO',
]);

/**
 * Bun emits ICMP errors on the socket, which still works. Treat them as packet loss, as Node does.
 */
function isDeliveryError(error: Error): boolean {
  return deliveryErrors.has(systemCode(error));
}

class NodePacketSocket implements PacketSocket {
  readonly address: Address;
  readonly #socket: dgram.Socket;
  readonly #family: string;
  #closed = false;

  constructor(socket: dgram.Socket, events: PacketEvents) {
    this.#socket = socket;
    const { address, port, family } = socket.address();
    this.#family = family;
    this.address = { host: address, port };
    socket.on('message', (bytes, from) => {
      if (this.#closed) return;
      const host = from.address.startsWith(mappedPrefix)
        ? from.address.slice(mappedPrefix.length)
        : from.address;
      events.received(plainBytes(bytes), { host, port: from.port });
    });
    socket.on('error', (error) => {
      if (this.#closed || isDeliveryError(error)) return;
      this.close();
      events.failed?.(socketError(error, { doing: 'receiving', otherwise: 'socket-failed' }));
    });
  }

  send(bytes: Uint8Array, to: Address, done?: Done): void {
    assert(
      net.isIP(to.host) !== 0,
      () => `UDP packets must be sent to an IP address, not ${to.host}`,
    );
    if (this.#closed) {
      if (done !== undefined) process.nextTick(done, null);
      return;
    }
    if (bytes.length > packetBytesMax) {
      const error = new QuorateError(
        'packet-too-large',
        `a packet of ${bytes.length} bytes exceeds the limit of ${packetBytesMax}`,
        { details: { bytes: bytes.length, bytesMax: packetBytesMax } },
      );
      if (done !== undefined) process.nextTick(done, error);
      return;
    }
    // Always pass a callback. Without one, dgram emits send errors on the socket.
    const host = this.#family === 'IPv6' && net.isIPv4(to.host) ? mappedPrefix + to.host : to.host;
    this.#socket.send(bytes, to.port, host, (error) => {
      if (done === undefined) return;
      const doing = `sending to ${to.host} port ${to.port}`;
      done(error ? socketError(error, { doing, otherwise: 'host-unreachable' }) : null);
    });
  }

  close(done?: Done): void {
    if (this.#closed) {
      if (done !== undefined) process.nextTick(done, null);
      return;
    }
    this.#closed = true;
    this.#socket.close(() => done?.(null));
  }
}
