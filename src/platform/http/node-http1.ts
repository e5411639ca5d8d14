/**
 * Serves HTTP/1.1 connections with Node's parser. Request timeouts are enforced here, because Node
 * applies them only to servers that own their listener.
 */
import type {
  IncomingMessage,
  OutgoingHttpHeaders,
  Server,
  ServerOptions,
  ServerResponse,
} from 'node:http';
import type net from 'node:net';
import { assert } from '../../base/assert.ts';
import { QuorateError } from '../../base/errors.ts';
import type {
  ExchangeEvents,
  HttpExchange,
  HttpHeaders,
  HttpLimits,
  HttpListenerEvents,
  HttpRequest,
  ResetReason,
} from '../../ports/http.ts';
import type { Address, PeerCertificate } from '../../ports/streams.ts';
import { http } from '../node-modules.ts';
import { plainBytes } from '../plain-bytes.ts';
import { type HttpPeer, peerOf } from './node-http-peer.ts';
import {
  acceptWebSocket,
  loadWebSockets,
  WebSocketExchange,
  wantsWebSocket,
} from './node-web-socket.ts';

/** Timeouts for receiving a request's headers and its body. */
const headersTimeoutMs = 10_000;
const bodyTimeoutMs = 60_000;
/** An idle connection is closed after this long. */
const idleTimeoutMs = 60_000;

interface Http1Connection {
  readonly peer: HttpPeer;
  /** The number of exchanges in flight: at most one, unless the client pipelines. */
  exchanges: number;
  timer: NodeJS.Timeout | undefined;
  draining: boolean;
}

/** The HTTP/1.1 connections of one listener. */
export class Http1Connections {
  readonly #server: Server;
  readonly #limits: Required<HttpLimits>;
  readonly #connections = new WeakMap<net.Socket, Http1Connection>();

  constructor(limits: Required<HttpLimits>, events: HttpListenerEvents) {
    this.#limits = limits;
    this.#server = http.createServer({
      maxHeaderSize: limits.headerBytesMax,
      keepAliveTimeout: idleTimeoutMs,
      allowHalfOpen: true,
      // Older Node versions ignore this option and emit `upgrade` for every upgrade request.
      shouldUpgradeCallback: wantsWebSocket,
    } as ServerOptions);
    this.#server.on('request', (message: IncomingMessage, response: ServerResponse) => {
      const connection = this.#connections.get(message.socket);
      if (connection !== undefined) events.exchange(this.#exchange(connection, message, response));
    });
    this.#server.on('upgrade', (message: IncomingMessage, socket: net.Socket, head: Buffer) => {
      if (head.length > 0) socket.unshift(head);
      const connection = this.#connections.get(socket);
      if (connection === undefined) socket.destroy();
      else if (wantsWebSocket(message)) this.#upgrade(connection, message, events);
      else this.#withoutUpgrade(message, socket);
    });
    this.#server.on('clientError', (error: Error & { code?: string }, socket) => {
      // The client uses another protocol and would not understand a response.
      if (error.code === 'HPE_INVALID_METHOD') return void socket.destroy();
      const status =
        error.code === 'HPE_HEADER_OVERFLOW'
          ? '431 Request Header Fields Too Large'
          : '400 Bad Request';
      if (socket.writable) socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\n\r\n`);
      else socket.destroy();
    });
  }

  /** Serves a socket from which no data has been consumed. */
  serve(socket: net.Socket): { drain(): void; destroy(): void } {
    const connection: Http1Connection = {
      peer: peerOf(socket),
      exchanges: 0,
      timer: undefined,
      draining: false,
    };
    this.#connections.set(socket, connection);
    const expect = (): void => {
      clearTimeout(connection.timer);
      connection.timer = setTimeout(() => socket.destroy(), headersTimeoutMs);
    };
    expect();
    socket.once('close', () => clearTimeout(connection.timer));
    this.#server.emit('connection', socket);
    socket.resume();
    return {
      drain: () => {
        connection.draining = true;
        if (connection.exchanges === 0) socket.destroy();
      },
      destroy: () => void socket.destroy(),
    };
  }

  #upgrade(
    connection: Http1Connection,
    message: IncomingMessage,
    events: HttpListenerEvents,
  ): void {
    try {
      loadWebSockets();
    } catch (cause) {
      const text = 'cannot accept a WebSocket: install the package ws beside this program';
      events.refused?.(new QuorateError('file-not-found', text, { cause }), connection.peer.remote);
      message.socket.write(
        `HTTP/1.1 500 Internal Server Error\r\nConnection: close\r\n\r\n${text}`,
      );
      message.socket.destroySoon();
      return;
    }
    events.exchange(this.#socketExchange(connection, message));
  }

  /**
   * Builds an exchange for a WebSocket request. Node detaches from the socket for those, but we may
   * still need to send an HTTP response that rejects the upgrade.
   */
  #socketExchange(connection: Http1Connection, message: IncomingMessage): HttpExchange {
    const { socket } = message;
    const response = new http.ServerResponse(message);
    response.shouldKeepAlive = false;
    response.assignSocket(socket);
    response.once('finish', () => socket.end());
    const exchange = this.#exchange(connection, message, response);
    exchange.openSocket = (protocol) => {
      clearTimeout(connection.timer);
      const webSocket = acceptWebSocket(message, protocol);
      if (webSocket === undefined) return exchange;
      response.detachSocket(socket);
      return new WebSocketExchange(exchange, { socket, webSocket, limits: this.#limits });
    };
    return exchange;
  }

  /** Replays a request without its upgrade header. HTTP/2 clients offer one but do not need it. */
  #withoutUpgrade(message: IncomingMessage, socket: net.Socket): void {
    const { method, url, httpVersion, rawHeaders } = message;
    let head = `${method} ${url} HTTP/${httpVersion}\r\n`;
    for (let at = 0; at < rawHeaders.length; at += 2) {
      const [name, value] = rawHeaders.slice(at, at + 2) as [string, string];
      if (name.toLowerCase() !== 'upgrade') head += `${name}: ${value}\r\n`;
    }
    socket.unshift(Buffer.from(`${head}\r\n`, 'latin1'));
    this.#server.emit('connection', socket);
    socket.resume();
  }

  #exchange(
    connection: Http1Connection,
    message: IncomingMessage,
    response: ServerResponse,
  ): Http1Exchange {
    const { socket } = message;
    connection.exchanges++;
    clearTimeout(connection.timer);
    connection.timer = setTimeout(() => socket.destroy(), bodyTimeoutMs);
    message.once('end', () => clearTimeout(connection.timer));
    if (connection.draining) response.setHeader('connection', 'close');
    response.once('close', () => {
      connection.exchanges--;
      if (connection.draining && connection.exchanges === 0) socket.destroy();
    });
    const exchange = new Http1Exchange(message, response, {
      ...connection.peer,
      limits: this.#limits,
    });
    const { timer } = connection;
    exchange.keepOpen = () => {
      clearTimeout(timer);
      // After the response, the rest of the request is of no use, and gets the usual limit again.
      response.once('finish', () => {
        if (!message.complete) connection.timer = setTimeout(() => socket.destroy(), bodyTimeoutMs);
      });
    };
    return exchange;
  }
}

/** A `node:http` request and its response. */
export class Http1Exchange implements HttpExchange {
  readonly request: HttpRequest;
  readonly remote: Address;
  readonly secure: boolean;
  readonly certificate: PeerCertificate | null;
  openSocket?: (protocol?: string) => HttpExchange;
  keepOpen?: () => void;
  readonly #message: IncomingMessage;
  readonly #response: ServerResponse;
  readonly #limits: Required<HttpLimits>;
  #events: ExchangeEvents | undefined;
  #full = false;

  constructor(
    message: IncomingMessage,
    response: ServerResponse,
    init: HttpPeer & {
      readonly limits: Required<HttpLimits>;
      /** The original path, if a router has changed the message's URL. */
      readonly path?: string;
    },
  ) {
    this.#message = message;
    this.#response = response;
    this.remote = init.remote;
    this.secure = init.secure;
    this.certificate = init.certificate;
    this.#limits = init.limits;
    this.request = {
      version: 1,
      method: message.method ?? '',
      path: init.path ?? message.url ?? '',
      authority: message.headers.host ?? '',
      headers: message.headers as HttpHeaders,
    };
    message.on('error', () => {});
    response.on('error', () => {});
    response.once('close', () => this.#events?.closed(response.writableFinished));
  }

  get bufferedBytes(): number {
    return this.#response.writableLength;
  }

  subscribe(events: ExchangeEvents): void {
    assert(this.#events === undefined, 'the HTTP exchange already has a subscriber');
    // The client can disconnect while an application's middleware still holds the request.
    if (this.#response.destroyed) return queueMicrotask(() => events.closed(false));
    this.#events = events;
    this.#message.on('data', (bytes: Buffer) => events.received(plainBytes(bytes)));
    this.#message.on('end', () => events.ended());
    this.#response.on('drain', () => {
      if (!this.#full) return;
      this.#full = false;
      events.drained?.();
    });
  }

  pause(): void {
    this.#message.pause();
  }

  resume(): void {
    this.#message.resume();
  }

  respond(status: number, headers: HttpHeaders): void {
    if (this.#response.headersSent || this.#response.destroyed) return;
    const response = this.#response;
    response.writeHead(status, headers as OutgoingHttpHeaders);
    // Send the headers together with a body written in this tick.
    const { socket } = response;
    socket?.cork();
    response.flushHeaders();
    process.nextTick(() => socket?.uncork());
  }

  write(bytes: Uint8Array): boolean {
    const response = this.#response;
    if (response.destroyed || response.writableEnded) return false;
    if (response.writableLength > this.#limits.bufferedBytesMax) {
      response.destroy();
      return false;
    }
    const welcome = response.write(bytes);
    this.#full ||= !welcome;
    return !this.#full;
  }

  end(): void {
    if (!this.#response.writableEnded) this.#response.end();
    // Discard the unread body, which would be mistaken for the start of the next request.
    this.#message.resume();
  }

  respondOnly(status: number, headers: HttpHeaders): void {
    if (this.#response.headersSent || this.#response.destroyed) return;
    this.#response.writeHead(status, headers as OutgoingHttpHeaders);
    this.end();
  }

  reset(_reason: ResetReason): void {
    this.#response.destroy();
    this.#message.destroy();
  }
}
