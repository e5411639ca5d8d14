/** TCP and TLS on Node: listening, connecting, resolving. */

import dns from 'node:dns';
import net from 'node:net';
import os from 'node:os';
import type { Server, TLSSocket } from 'node:tls';
import { assert } from '../../base/assert.ts';
import { QuorateError } from '../../base/errors.ts';
import { has } from '../../base/prototypes.ts';
import type { Answer, Cancel, Done } from '../../ports/callbacks.ts';
import { timerDelayMsMax } from '../../ports/clock.ts';
import {
  type Address,
  type ConnectOptions,
  type ConnectTls,
  type Credentials,
  connectionsMaxDefault,
  handshakeTimeoutMsDefault,
  type Listener,
  type ListenerEvents,
  type ListenerTls,
  type ListenOptions,
  type OwnAddress,
  type Stream,
  type Streams,
} from '../../ports/streams.ts';
import { lookup } from '../io/system.ts';
import { tls } from '../node-modules.ts';
import { socketError, systemCode } from '../system-errors.ts';
import { nodeCertificates } from '../tls/node-certificates.ts';
import { contextOptions, disallowed, listenerOptions, tlsError } from '../tls/tls-options.ts';
import { makeWay, placeOptions, placeText, serverNameOf } from './node-place.ts';
import { NodeStream, remoteOf } from './node-stream.ts';
import { PendingSockets } from './pending-sockets.ts';

/**
 * Shared by outgoing connections. With a new buffer per read, V8 runs a full collection for every few
 * megabytes received. Node has no such option for accepted connections.
 */
const readBuffer = new Uint8Array(64 * 2 ** 10);

/** See {@link Streams}. */
export class NodeStreams implements Streams {
  readonly certificates = nodeCertificates;

  listen(options: ListenOptions, events: ListenerEvents, answer: Answer<Listener>): void {
    const sockets: SocketEvents = {
      accepted: (socket) => events.accepted(new NodeStream(socket, options)),
      refused: (error, remote) => events.refused?.(error, remote),
      failed: (error) => events.failed?.(error),
    };
    listenForSockets(options, sockets, answer);
  }

  connect(options: ConnectOptions, answer: Answer<Stream>): Cancel {
    const { address, timeoutMs } = options;
    assert(
      timeoutMs >= 1 && timeoutMs <= timerDelayMsMax,
      () => `invalid timeout: ${timeoutMs} ms`,
    );
    const doing = `connecting to ${placeText(address)}`;
    let socket: net.Socket;
    let stream: NodeStream | undefined;
    const onread = {
      buffer: readBuffer,
      callback(length: number): boolean {
        stream?.deliver(readBuffer, length);
        return true;
      },
    };
    try {
      socket = openSocket(options, options.mayReuseBuffer ? onread : undefined);
    } catch (error) {
      // The TLS credentials are unreadable, so nothing was sent. Report that asynchronously.
      const timer = setImmediate(answer, tlsError(error, doing));
      return () => clearImmediate(timer);
    }
    let settled = false;
    const settle = (): boolean => {
      if (settled) return false;
      settled = true;
      clearTimeout(timer);
      return true;
    };
    const fail = (error: QuorateError): void => {
      if (!settle()) return;
      socket.destroy();
      answer(error);
    };
    const timer = setTimeout(() => {
      fail(new QuorateError('connection-timeout', `${doing}: no response within ${timeoutMs} ms`));
    }, timeoutMs);
    // The listener stays attached, so that an abandoned socket's error is not unhandled.
    socket.on('error', (error) => {
      fail(
        options.tls !== undefined && !isSystemError(error)
          ? tlsError(error, doing)
          : socketError(error, { doing, otherwise: 'socket-failed' }),
      );
    });
    socket.on('close', () => {
      fail(
        new QuorateError(
          'connection-reset',
          `${doing}: the connection closed before it was established`,
        ),
      );
    });
    socket.once(options.tls === undefined ? 'connect' : 'secureConnect', () => {
      if (!settle()) return;
      stream = new NodeStream(socket, options);
      answer(stream);
    });
    return () => {
      if (settle()) socket.destroy();
    };
  }

  ownAddresses(): readonly OwnAddress[] {
    return Object.entries(os.networkInterfaces()).flatMap(([network, addresses = []]) =>
      addresses
        // Link-local addresses (RFC 4291, section 2.5.6) are useless without an interface name.
        .filter(({ internal, address }) => !internal && !/^(fe[89ab]|169\.254\.)/i.test(address))
        .map(({ address: host }) => ({ network, host })),
    );
  }

  resolve(host: string, answer: Answer<readonly string[]>): void {
    if (net.isIP(host) !== 0) {
      process.nextTick(answer, [host]);
      return;
    }
    (lookup ?? dns.lookup)(host, { all: true }, (error, found) => {
      if (error === null) answer((found as dns.LookupAddress[]).map(({ address }) => address));
      else answer(socketError(error, { doing: 'resolving', otherwise: 'name-not-resolved' }));
    });
  }
}

/** The event handlers of a socket listener; see {@link ListenerEvents}. */
export interface SocketEvents extends Pick<ListenerEvents, 'refused' | 'failed'> {
  accepted(socket: net.Socket): void;
}

/** Listens, and provides each connection as a Node socket, after the TLS handshake if any. */
export function listenForSockets(
  options: ListenOptions,
  owner: SocketEvents,
  answer: Answer<Listener>,
): void {
  const pending = new PendingSockets();
  const events: SocketEvents = {
    accepted(socket) {
      pending.delete(socket);
      if (pending.isClosed) socket.destroy();
      else owner.accepted(socket);
    },
    refused(error, remote) {
      if (!pending.isClosed) owner.refused?.(error, remote);
    },
  };
  let secure: Server | undefined;
  try {
    if (options.tls !== undefined) secure = tlsServer(options, events);
  } catch (error) {
    process.nextTick(answer, tlsError(error, 'listening', options.tls?.credentials));
    return;
  }
  const server =
    secure === undefined || options.alsoPlain === true
      ? net.createServer(serverOptions, (socket) => {
          if (secure === undefined) events.accepted(socket);
          else new FirstByte(secure, options, events).take(socket);
        })
      : secure;
  if (secure !== undefined) server.on('connection', (socket: net.Socket) => pending.add(socket));
  server.maxConnections = options.connectionsMax ?? connectionsMaxDefault;
  server.on('drop', (dropped) => {
    const error = new QuorateError(
      'too-many-connections',
      `the limit of ${server.maxConnections} connections is reached`,
      { details: { connectionsMax: server.maxConnections } },
    );
    events.refused?.(error, {
      host: dropped?.remoteAddress ?? '',
      port: dropped?.remotePort ?? 0,
    });
  });
  const { address } = options;
  let listening = false;
  const fail = (error: unknown): void => {
    const doing = `listening on ${placeText(address)}`;
    const failed = socketError(error, { doing, otherwise: 'socket-failed' });
    if (listening) owner.failed?.(failed);
    else answer(failed);
  };
  let mayFallBack = address.host === '::';
  server.on('error', (error) => {
    if (!mayFallBack || systemCode(error) !== 'EAFNOSUPPORT') return fail(error);
    // `::` means every address, and this kernel has no IPv6.
    mayFallBack = false;
    listen({ ...address, host: '0.0.0.0' });
  });
  server.once('listening', () => {
    listening = true;
    const asked = options.tls?.clientCertificate ?? 'none';
    answer(new NodeListener(server, secure, asked, pending));
  });
  // Without `exclusive`, `node:cluster` workers would share the port and its connections.
  const listen = (place = address): void =>
    void server.listen({ ...placeOptions(place), exclusive: true });
  const isName = address.host !== '' && net.isIP(address.host) === 0;
  if (address.path !== undefined) makeWay(address.path).then(() => listen(), fail);
  else if (lookup === undefined || !isName) listen();
  else {
    // `listen` has no option for this.
    lookup(address.host, {}, (error, host) =>
      error ? fail(error) : listen({ ...address, host: String(host) }),
    );
  }
}

class NodeListener implements Listener {
  readonly address: Address;
  readonly #server: net.Server;
  readonly #secure: Server | undefined;
  readonly #clientCertificate: ListenerTls['clientCertificate'];
  readonly #pending: PendingSockets;

  constructor(
    server: net.Server,
    secure: Server | undefined,
    clientCertificate: ListenerTls['clientCertificate'],
    pending: PendingSockets,
  ) {
    this.#pending = pending;
    this.#server = server;
    this.#secure = secure;
    this.#clientCertificate = clientCertificate;
    const bound = server.address();
    assert(bound !== null, 'the listener has no address');
    this.address =
      typeof bound === 'string'
        ? { host: 'localhost', port: 0, path: bound }
        : { host: bound.address, port: bound.port };
  }

  reload(credentials: Credentials): void {
    assert(this.#secure !== undefined, 'this listener has no TLS');
    try {
      this.#secure.setSecureContext(listenerOptions(credentials, this.#clientCertificate));
    } catch (error) {
      throw tlsError(error, 'reloading', credentials);
    }
  }

  close(done: Done): void {
    assert(!this.#pending.isClosed, 'this listener is closed');
    this.#pending.close();
    // Node calls back only after all connections have ended, but the port is free immediately.
    this.#server.close();
    setImmediate(done, null);
  }
}

const serverOptions = { allowHalfOpen: true, noDelay: true } as const;

/** The first byte of a TLS handshake record (RFC 8446, section 5.1). */
const HANDSHAKE = 0x16;

/** Detects TLS from a connection's first byte. */
class FirstByte {
  readonly #secure: Server;
  readonly #waitMs: number;
  readonly #events: SocketEvents;

  constructor(secure: Server, options: ListenOptions, events: SocketEvents) {
    this.#secure = secure;
    this.#waitMs = options.handshakeTimeoutMs ?? handshakeTimeoutMsDefault;
    this.#events = events;
  }

  take(socket: net.Socket): void {
    const timer = setTimeout(() => {
      const error = new QuorateError(
        'handshake-timeout',
        'timed out waiting for the client to send data',
      );
      this.#events.refused?.(error, remoteOf(socket));
      socket.destroy();
    }, this.#waitMs);
    const ignore = (): void => {};
    const end = (): void => void socket.destroy();
    socket.on('error', ignore);
    socket.once('close', () => clearTimeout(timer));
    socket.once('end', end);
    socket.once('data', (bytes: Buffer) => {
      clearTimeout(timer);
      socket.off('error', ignore);
      socket.off('end', end);
      socket.pause();
      socket.unshift(bytes);
      if (bytes[0] === HANDSHAKE) return void this.#secure.emit('connection', socket);
      this.#events.accepted(socket);
      socket.resume();
    });
  }
}

function tlsServer(options: ListenOptions, events: SocketEvents): Server {
  const { credentials, clientCertificate, protocols } = options.tls!;
  const asks = clientCertificate === 'required';
  const server = tls.createServer({
    ...listenerOptions(credentials, clientCertificate),
    ...serverOptions,
    requestCert: asks,
    rejectUnauthorized: asks,
    handshakeTimeout: options.handshakeTimeoutMs ?? handshakeTimeoutMsDefault,
    ...(protocols === undefined ? {} : { ALPNProtocols: [...protocols] }),
  });
  const { allowed } = credentials;
  server.on('secureConnection', (socket) => {
    const why = allowed && asks ? disallowed(allowed, socket.getPeerCertificate()) : undefined;
    if (why === undefined) return events.accepted(socket);
    const remote = remoteOf(socket);
    socket.destroy();
    events.refused?.(new QuorateError('tls-failed', `accepting: ${why}`), remote);
  });
  server.on('tlsClientError', (error, socket) => {
    const remote = remoteOf(socket);
    socket.destroy();
    const slow = systemCode(error) === 'ERR_TLS_HANDSHAKE_TIMEOUT';
    // Node reports a certificate that fails verification as a plain disconnect.
    const { authorizationError: fault } = socket;
    const cause = fault ? new Error(`the client certificate is rejected (${fault})`) : error;
    const refused = slow
      ? new QuorateError('handshake-timeout', 'the TLS handshake timed out', { cause: error })
      : tlsError(cause, 'accepting');
    events.refused?.(refused, remote);
  });
  return server;
}

/** Creates a socket and starts connecting. */
export function openSocket(
  { address, tls: wanted }: ConnectOptions,
  onread?: net.OnReadOpts,
): net.Socket {
  const where = { ...placeOptions(address), allowHalfOpen: true, noDelay: true, onread, lookup };
  if (wanted === undefined) return net.connect(where);
  return openTlsSocket(where, { serverName: serverNameOf(address), ...wanted });
}

function openTlsSocket(
  where: net.NetConnectOpts,
  wanted: ConnectTls & { readonly serverName: string },
): TLSSocket {
  const name = wanted.serverName;
  const commonNames = wanted.credentials.allowed?.commonNames ?? [];
  return tls.connect({
    ...contextOptions(wanted.credentials),
    ...where,
    // SNI allows only host names (RFC 6066), but the certificate check also covers IP addresses.
    ...(net.isIP(name) === 0 ? { servername: name } : {}),
    checkServerIdentity: (_host, certificate) => {
      const why = disallowed({ commonNames }, certificate);
      return why === undefined ? tls.checkServerIdentity(name, certificate) : new Error(why);
    },
    ...(wanted.protocols === undefined ? {} : { ALPNProtocols: [...wanted.protocols] }),
  });
}

/** Whether the error comes from the network rather than from TLS. */
function isSystemError(error: Error): boolean {
  return has(error, 'syscall') || systemCode(error) === 'ECONNRESET' || has(error, 'errors');
}
