/**
 * Packets: datagrams (UDP), which gossip is built on. A packet may arrive once, several times, late,
 * out of order, with flipped bits, or not at all.
 */
import type { QuorateError } from '../base/errors.ts';
import type { Answer, Done } from './callbacks.ts';
import type { Address } from './streams.ts';

/** The largest packet: what fits into one UDP datagram over IPv4. */
export const packetBytesMax = 65_507;

/** The event handlers of a packet socket. */
export interface PacketEvents {
  /** Delivers a packet, which may be empty. The receiver owns the buffer. */
  received(bytes: Uint8Array, from: Address): void;
  /** The socket has failed and closed itself: `socket-failed`. */
  failed?(error: QuorateError): void;
}

/** A bound datagram socket. */
export interface PacketSocket {
  /** The bound address, with the assigned port. */
  readonly address: Address;
  /**
   * Sends one packet to an IP address (never a name). Do not modify the bytes until `done`. Success
   * means that the system accepted the packet, not that it arrived. Errors are `packet-too-large`
   * (also if the system's limit is below {@link packetBytesMax}) and `host-unreachable`. Without
   * `done`, errors are ignored, like packet loss. After `close`, packets are dropped.
   */
  send(bytes: Uint8Array, to: Address, done?: Done): void;
  /** Stops receiving. Calls `done` when the port is free. */
  close(done?: Done): void;
}

/** Creates packet sockets. */
export interface Packets {
  /**
   * Binds to an IP address and port (0: any free one). Errors: `address-in-use`,
   * `address-unavailable`, `permission-denied`.
   */
  bind(address: Address, events: PacketEvents, answer: Answer<PacketSocket>): void;
}
