/** Identifies the remote peer of an HTTP socket. */
import type net from 'node:net';
import type { Address, PeerCertificate } from '../../ports/streams.ts';
import { certificateOf, remoteOf } from '../net/node-stream.ts';
import { tls } from '../node-modules.ts';

/** The other end, as requests name it. */
export interface HttpPeer {
  readonly remote: Address;
  readonly secure: boolean;
  readonly certificate: PeerCertificate | null;
}

/** Asked for once a connection. */
export function peerOf(socket: net.Socket): HttpPeer {
  const secure = socket instanceof tls.TLSSocket;
  return { remote: remoteOf(socket), secure, certificate: secure ? certificateOf(socket) : null };
}
