/**
 * WebSockets (RFC 6455) as exchanges: messages are the request's body, and each line of the answer goes
 * out as a message of its own.
 */
import { createHash } from 'node:crypto';
import type http from 'node:http';
import type net from 'node:net';
import { assert } from '../../base/assert.ts';
import type { ExchangeEvents, HttpExchange, HttpLimits, ResetReason } from '../../ports/http.ts';
import { plainBytes } from '../plain-bytes.ts';
import { closeCodes, FrameReader, frameHead, opcodes } from './web-socket-frames.ts';

/** Of section 1.3: what a server adds to the client's key, to show that it knows what is spoken. */
const handshakeSuffix = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11';
/** For the client to hear that it is over. */
const closeTimeoutMs = 5_000;
const lineEnd = 0x0a;

/** Whether a request asks for a WebSocket in the only version there is. */
export function wantsWebSocket({ method, headers }: http.IncomingMessage): boolean {
  return (
    method === 'GET' &&
    headers.upgrade?.toLowerCase() === 'websocket' &&
    headers['sec-websocket-version'] === '13' &&
    /^[\w+/]{22}==$/.test(headers['sec-websocket-key'] ?? '')
  );
}

/** What the exchange was before. */
type Asked = Pick<HttpExchange, 'request' | 'remote' | 'secure' | 'certificate'>;

export class WebSocketExchange implements HttpExchange {
  readonly request: HttpExchange['request'];
  readonly remote: HttpExchange['remote'];
  readonly secure: boolean;
  readonly certificate: HttpExchange['certificate'];
  readonly #socket: net.Socket;
  readonly #limits: Required<HttpLimits>;
  #events: ExchangeEvents | undefined;
  /** Whether a message has begun to leave whose end is to come. */
  #inMessage = false;
  #full = false;
  #ended = false;

  /** Tells the client that it is let in. @param protocol one of those that it offers */
  constructor(asked: Asked, socket: net.Socket, init: HandshakeFacts) {
    this.request = asked.request;
    this.remote = asked.remote;
    this.secure = asked.secure;
    this.certificate = asked.certificate;
    this.#socket = socket;
    this.#limits = init.limits;
    const accept = createHash('sha1').update(`${init.key}${handshakeSuffix}`).digest('base64');
    const protocol =
      init.protocol === undefined ? '' : `Sec-WebSocket-Protocol: ${init.protocol}\r\n`;
    socket.write(
      'HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n' +
        `Sec-WebSocket-Accept: ${accept}\r\n${protocol}\r\n`,
    );
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength;
  }

  subscribe(events: ExchangeEvents): void {
    assert(this.#events === undefined, 'an exchange has one subscriber');
    this.#events = events;
    const socket = this.#socket;
    const frames = new FrameReader({
      received: (bytes) => events.received(bytes),
      messageEnded: () => events.messageEnded?.(),
      pinged: (bytes) => {
        // Whoever reads nothing needs no answers, of which there could be many.
        if (!this.#socket.writableNeedDrain) this.#send(opcodes.pong, bytes);
      },
      closed: (code) => this.#close(code),
    });
    socket.on('data', (bytes: Buffer) => frames.read(plainBytes(bytes)));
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
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  /** That was said when the client was let in. */
  respond(): void {}

  write(bytes: Uint8Array): boolean {
    if (this.#ended || this.#socket.destroyed) return false;
    if (this.#socket.writableLength > this.#limits.bufferedBytesMax) {
      this.#socket.destroy();
      return false;
    }
    for (let at = 0; at < bytes.length; ) {
      const end = bytes.indexOf(lineEnd, at);
      const part = bytes.subarray(at, end < 0 ? bytes.length : end);
      this.#part(part, end >= 0);
      at += part.length + 1;
    }
    return !this.#full;
  }

  end(): void {
    if (this.#inMessage) this.#part(new Uint8Array(0), true);
    this.#close(closeCodes.normal);
  }

  respondOnly(): void {
    this.end();
  }

  reset(reason: ResetReason): void {
    if (reason === 'calm') this.#close(closeCodes.tryAgainLater);
    else this.#socket.destroy();
  }

  #part(bytes: Uint8Array, isLast: boolean): void {
    this.#send(this.#inMessage ? opcodes.continuation : opcodes.text, bytes, isLast);
    this.#inMessage = !isLast;
  }

  #send(opcode: number, bytes: Uint8Array, isLast = true): void {
    if (this.#ended) return;
    const socket = this.#socket;
    socket.cork();
    socket.write(frameHead(opcode, bytes.length, isLast));
    if (bytes.length > 0) socket.write(bytes);
    process.nextTick(() => socket.uncork());
    this.#full ||= socket.writableNeedDrain;
  }

  #close(code: number): void {
    if (this.#ended) return;
    this.#send(opcodes.close, Uint8Array.of(code >> 8, code & 255));
    this.#ended = true;
    const socket = this.#socket;
    socket.end();
    const timer = setTimeout(() => socket.destroy(), closeTimeoutMs);
    socket.once('close', () => clearTimeout(timer));
  }
}

interface HandshakeFacts {
  /** What the client has sent to see that it is understood. */
  readonly key: string;
  readonly protocol: string | undefined;
  readonly limits: Required<HttpLimits>;
}
