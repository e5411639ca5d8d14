/**
 * WebSockets (RFC 6455) as exchanges: incoming messages form the request body, and each line of the
 * response is sent as one message. The `ws` package does the framing, and loads on the first
 * upgrade.
 */
import type http from 'node:http';
import type net from 'node:net';
import { dirname, join } from 'node:path';
import type * as ws from 'ws';
import { assert } from '../../base/assert.ts';
import type { ExchangeEvents, HttpExchange, HttpLimits, ResetReason } from '../../ports/http.ts';
import { packageRequire } from '../package-require.ts';
import { plainBytes } from '../plain-bytes.ts';

const closeCodes = { normal: 1000, tryAgainLater: 1013 } as const;
/** The header and mask of a client's ping or pong. */
const controlHeaderBytes = 6;
/** How long the client has to receive the close frame. */
const closeTimeoutMs = 5_000;
const lineEnd = 0x0a;

/** Whether a request is a WebSocket upgrade for version 13, the only standard one. */
export function wantsWebSocket({ method, headers }: http.IncomingMessage): boolean {
  return (
    method === 'GET' &&
    headers.upgrade?.toLowerCase() === 'websocket' &&
    headers['sec-websocket-version'] === '13' &&
    /^[\w+/]{22}==$/.test(headers['sec-websocket-key'] ?? '')
  );
}

let library: typeof ws | undefined;

/** Loads by path: Bun resolves the name `ws` to a substitute that only works with its own server. */
export function loadWebSockets(): typeof ws {
  if (library !== undefined) return library;
  const load = packageRequire();
  library = load(join(dirname(load.resolve('ws/package.json')), 'index.js')) as typeof ws;
  return library;
}

/**
 * Completes the handshake. Returns undefined, with the socket destroyed, if the client has left.
 * @param protocol one of those that the client offers
 */
export function acceptWebSocket(
  message: http.IncomingMessage,
  protocol: string | undefined,
): ws.WebSocket | undefined {
  const server = new (loadWebSockets().WebSocketServer)({
    noServer: true,
    clientTracking: false,
    autoPong: false,
    // No limit here: the exchange's handler checks size and encoding, and can tell the client why.
    maxPayload: 0,
    skipUTF8Validation: true,
  });
  // Keep only the chosen subprotocol: the others may include an auth token that `ws` would reject.
  const headers = { ...message.headers, 'sec-websocket-protocol': protocol };
  const request = { method: message.method, headers } as http.IncomingMessage;
  let accepted: ws.WebSocket | undefined;
  server.handleUpgrade(request, message.socket, Buffer.alloc(0), (webSocket) => {
    accepted = webSocket;
  });
  return accepted;
}

type Upgraded = Pick<HttpExchange, 'request' | 'remote' | 'secure' | 'certificate'>;

export class WebSocketExchange implements HttpExchange {
  readonly request: HttpExchange['request'];
  readonly remote: HttpExchange['remote'];
  readonly secure: boolean;
  readonly certificate: HttpExchange['certificate'];
  readonly #socket: net.Socket;
  readonly #webSocket: ws.WebSocket;
  readonly #limits: Required<HttpLimits>;
  #events: ExchangeEvents | undefined;
  /** Whether a message is partly sent. */
  #inMessage = false;
  #full = false;
  #ended = false;

  constructor(
    upgraded: Upgraded,
    init: { socket: net.Socket; webSocket: ws.WebSocket; limits: Required<HttpLimits> },
  ) {
    this.request = upgraded.request;
    this.remote = upgraded.remote;
    this.secure = upgraded.secure;
    this.certificate = upgraded.certificate;
    this.#socket = init.socket;
    this.#webSocket = init.webSocket;
    this.#limits = init.limits;
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength;
  }

  subscribe(events: ExchangeEvents): void {
    assert(this.#events === undefined, 'the HTTP exchange already has a subscriber');
    this.#events = events;
    const socket = this.#socket;
    this.#webSocket.on('message', (bytes: Buffer) => {
      if (this.#ended || socket.destroyed) return;
      if (bytes.length > 0) events.received(plainBytes(bytes));
      events.messageEnded?.();
    });
    this.#webSocket.on('ping', (bytes) => {
      // Pongs must not pile up for a client that does not read.
      if (!socket.writableNeedDrain) this.#webSocket.pong(bytes);
    });
    // A protocol violation, for which `ws` has already sent the matching close code.
    this.#webSocket.on('error', () => this.#close(closeCodes.normal));
    this.#reportBuffering(events);
    socket.on('end', () => this.#close(closeCodes.normal));
    socket.on('drain', () => {
      if (!this.#full) return;
      this.#full = false;
      events.drained?.();
    });
    socket.once('close', () => events.closed(this.#ended));
    socket.resume();
  }

  pause(): void {
    this.#webSocket.pause();
  }

  resume(): void {
    this.#webSocket.resume();
  }

  /** Does nothing, because the WebSocket handshake already sent the HTTP response. */
  respond(): void {}

  write(bytes: Uint8Array): boolean {
    if (this.#ended || this.#socket.destroyed) return false;
    if (this.#socket.writableLength > this.#limits.bufferedBytesMax) {
      this.#socket.destroy();
      return false;
    }
    this.#socket.cork();
    process.nextTick(() => this.#socket.uncork());
    for (let at = 0; at < bytes.length;) {
      const end = bytes.indexOf(lineEnd, at);
      const part = bytes.subarray(at, end < 0 ? bytes.length : end);
      this.#send(part, end >= 0);
      at += part.length + 1;
    }
    return !this.#full;
  }

  end(): void {
    if (this.#inMessage) this.#send(new Uint8Array(0), true);
    this.#close(closeCodes.normal);
  }

  respondOnly(): void {
    this.end();
  }

  reset(reason: ResetReason): void {
    if (reason === 'calm') this.#close(closeCodes.tryAgainLater);
    else this.#socket.destroy();
  }

  /** `ws` buffers a message until it is complete. Reports how much it holds, to within one chunk. */
  #reportBuffering(events: ExchangeEvents): void {
    let heldBytes = 0;
    let controlBytes = 0;
    let completed = false;
    const control = (payload: Buffer): void => {
      controlBytes += controlHeaderBytes + payload.length;
    };
    this.#webSocket.on('ping', control).on('pong', control);
    this.#webSocket.on('message', () => {
      completed = true;
    });
    // This listener runs after `ws` has parsed the chunk. Count the whole chunk, since a buffered
    // fragment keeps it in memory.
    this.#socket.on('data', ({ length }: Buffer) => {
      if (completed) heldBytes = 0;
      else if (length > controlBytes) {
        heldBytes += length;
        if (events.messageBuffered?.(heldBytes) === false) this.#socket.removeAllListeners('data');
      }
      controlBytes = 0;
      completed = false;
    });
  }

  #send(bytes: Uint8Array, fin: boolean): void {
    this.#webSocket.send(bytes, { binary: false, fin });
    this.#inMessage = !fin;
    this.#full ||= this.#socket.writableNeedDrain;
  }

  #close(code: number): void {
    if (this.#ended) return;
    this.#ended = true;
    const socket = this.#socket;
    if (socket.destroyed) return;
    this.#webSocket.close(code);
    // Discard further input, which `ws` would keep buffering.
    socket.removeAllListeners('data').resume().end();
    const timer = setTimeout(() => socket.destroy(), closeTimeoutMs);
    socket.once('close', () => clearTimeout(timer));
  }
}
