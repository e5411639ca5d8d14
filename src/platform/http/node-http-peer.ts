/** Identifies the remote peer of an HTTP socket. */
import type net from 'node:net';
import type { Address, PeerCertificate } from '../../ports/streams.ts';
import { certificateOf, remoteOf } from '../net/node-stream.ts';
import { tls } from '../node-modules.ts';

/** The remote peer of a request. */
export interface HttpPeer {
  readonly remote: Address;
  readonly secure: boolean;
  readonly certificate: PeerCertificate | null;
}

/** Called once per connection. */
export function peerOf(socket: net.Socket): HttpPeer {
  const secure = socket instanceof tls.TLSSocket;
  return { remote: remoteOf(socket), secure, certificate: secure ? certificateOf(socket) : null };
}
