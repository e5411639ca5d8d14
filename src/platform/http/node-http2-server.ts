/**
 * Connects a socket and timers to {@link ServerConnection}, which implements HTTP/2.
 *
 * All output produced while handling one Node event is sent in one write.
 */
import type net from 'node:net';
import { type ListenerLoad, ServerConnection } from '../../http2/server-connection.ts';
import type { ServerStream } from '../../http2/server-stream.ts';
import type { HttpLimits, HttpListenerEvents } from '../../ports/http.ts';
import { plainBytes } from '../plain-bytes.ts';
import { peerOf } from './node-http-peer.ts';

/** How long a closing connection stays open, so that the client can read the reason. */
const lingerMs = 1_000;
/** The limit on unsent output, excluding bodies, which are buffered elsewhere. */
const unsentBytesMax = 16 * 1024 * 1024;

/** Serves a socket whose client starts with the HTTP/2 preface. */
export function serveHttp2(
  socket: net.Socket,
  limits: Required<HttpLimits>,
  events: HttpListenerEvents,
  load: ListenerLoad,
): { drain(): void; destroy(): void } {
  return new Http2Socket(socket, limits, events, load);
}

class Http2Socket {
  readonly #socket: net.Socket;
  readonly #limits: Required<HttpLimits>;
  readonly #events: HttpListenerEvents;
  readonly #connection: ServerConnection;
  readonly #keepAlive: NodeJS.Timeout;
  #timer: NodeJS.Timeout | undefined;
  #awake = false;
  #congested = false;
  #draining = false;
  #bytesSeen = 0;

  constructor(
    socket: net.Socket,
    limits: Required<HttpLimits>,
    events: HttpListenerEvents,
    load: ListenerLoad,
  ) {
    this.#socket = socket;
    this.#limits = limits;
    this.#events = events;
    // HTTP/2 has no half-open connections: a client that closes its side is gone.
    socket.allowHalfOpen = false;
    // Output is already batched per turn, so Nagle's algorithm would only add delay.
    socket.setNoDelay(true);
    this.#connection = new ServerConnection(this, { peer: peerOf(socket), limits, load });
    this.#keepAlive = setInterval(() => this.#ping(), limits.keepAliveIntervalMs);
    this.#keepAlive.unref();
    socket.on('drain', () => this.#drained());
    socket.once('close', () => this.#closed());
    socket.on('data', (bytes: Buffer) => this.#connection.receive(plainBytes(bytes)));
    socket.resume();
  }

  drain(): void {
    if (this.#draining) return;
    this.#draining = true;
    this.#connection.announceEnd();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  // The methods below are called by the HTTP/2 connection.

  exchange(stream: ServerStream): void {
    this.#events.exchange(stream);
  }

  wake(): void {
    if (this.#awake) return;
    this.#awake = true;
    process.nextTick(() => this.#flush());
  }

  nowMs(): number {
    return performance.now();
  }

  pinged(): void {
    clearTimeout(this.#timer);
    if (this.#draining) this.#connection.finish();
  }

  over(): void {
    this.#flush();
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#socket.destroy(), lingerMs);
    this.#socket.end();
  }

  #flush(): void {
    this.#awake = false;
    const socket = this.#socket;
    const chunks = this.#connection.take();
    if (socket.destroyed || !socket.writable || chunks.length === 0) return;
    let welcome = true;
    if (chunks.length > 1) socket.cork();
    for (const chunk of chunks) welcome = socket.write(chunk);
    if (chunks.length > 1) socket.uncork();
    if (socket.writableLength > unsentBytesMax) return void socket.destroy();
    this.#congested = !welcome && socket.writableNeedDrain;
    this.#connection.congested(this.#congested);
  }

  #drained(): void {
    if (!this.#congested) return;
    this.#congested = false;
    this.#connection.congested(false);
  }

  #closed(): void {
    clearInterval(this.#keepAlive);
    clearTimeout(this.#timer);
    this.#connection.lost();
  }

  /** Pings a client that has been idle for a whole interval. */
  #ping(): void {
    const { bytesRead } = this.#socket;
    const silent = bytesRead === this.#bytesSeen;
    this.#bytesSeen = bytesRead;
    if (!silent || this.#socket.destroyed) return;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#socket.destroy(), this.#limits.keepAliveTimeoutMs);
    this.#connection.ping();
  }
}
