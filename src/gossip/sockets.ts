/**
 * The two sockets of an agent: UDP and TCP on one port. For port 0, the OS picks a UDP port, and
 * binding is retried if the same TCP port is in use.
 */
import type { QuorateError } from '../base/errors.ts';
import type { PacketEvents, PacketSocket, Packets } from '../ports/packets.ts';
import { settled } from '../ports/settled.ts';
import type { Address, Listener, ListenerEvents, Streams } from '../ports/streams.ts';

/** The maximum number of attempts to find a free port. */
const attemptsMax = 16;

/** An agent's bound UDP socket and TCP listener. */
export interface GossipSockets {
  readonly socket: PacketSocket;
  readonly listener: Listener;
}

/** Options of {@link bindSockets}. */
export interface BindOptions {
  readonly packets: Packets;
  readonly streams: Streams;
  /** An IP address; port 0 for any. */
  readonly address: Address;
  readonly connectionsMax: number;
  readonly packetEvents: PacketEvents;
  readonly listenerEvents: ListenerEvents;
}

/**
 * Binds the UDP socket and the TCP listener. Rejects with the codes of {@link Packets.bind} and
 * {@link Streams.listen}.
 */
export async function bindSockets(options: BindOptions): Promise<GossipSockets> {
  const { packets, address, packetEvents } = options;
  for (let attempt = 1; ; attempt++) {
    const socket = await settled<PacketSocket>((then) => packets.bind(address, packetEvents, then));
    const listener = await listen(options, socket.address.port);
    if (!(listener instanceof Error)) return { socket, listener };
    await new Promise<void>((resolve) => socket.close(() => resolve()));
    const another = address.port === 0 && listener.code === 'address-in-use';
    if (!another || attempt === attemptsMax) throw listener;
  }
}

function listen(options: BindOptions, port: number): Promise<Listener | QuorateError> {
  const { streams, connectionsMax, listenerEvents } = options;
  const address = { host: options.address.host, port };
  return new Promise((resolve) => {
    streams.listen({ address, connectionsMax }, listenerEvents, resolve);
  });
}
