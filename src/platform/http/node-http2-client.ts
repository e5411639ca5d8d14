/**
 * An HTTP/2 client connection on Node's sessions. `node:http2` loads lazily, because most servers
 * never act as clients.
 */

import type http2 from 'node:http2';
import { QuorateError } from '../../base/errors.ts';
import { has } from '../../base/prototypes.ts';
import { reasons } from '../../http2/frame.ts';
import type { Answer } from '../../ports/callbacks.ts';
import type {
  AnswerEvents,
  HttpCall,
  HttpConnection,
  HttpConnectOptions,
  HttpHeaders,
  ResetReason,
} from '../../ports/http.ts';
import type { Address } from '../../ports/streams.ts';
import { placeText } from '../net/node-place.ts';
import { remoteOf } from '../net/node-stream.ts';
import { openSocket } from '../net/node-streams.ts';
import { plainBytes } from '../plain-bytes.ts';
import { socketError } from '../system-errors.ts';
import { tlsError } from '../tls/tls-options.ts';

const windowBytes = 4 * 1024 * 1024;
const keepAliveTimeoutMsDefault = 20_000;

/**
 * The error text for, typically, a connection to a member's peer port instead of its client port.
 */
const closedAtOnce = 'the connection closed immediately; the server may not support HTTP/2';

/** See {@link Http.connect}. */
export function connectHttp2(
  options: HttpConnectOptions,
  closed: (error: QuorateError | null) => void,
  answer: Answer<HttpConnection>,
): void {
  const { address, timeoutMs, tls: wanted } = options;
  const doing = `connecting to ${placeText(address)}`;
  let settled = false;
  const settle = (result: HttpConnection | QuorateError): void => {
    if (settled) return;
    settled = true;
    clearTimeout(timer);
    answer(result);
  };
  const timer = setTimeout(() => {
    session?.destroy();
    settle(new QuorateError('connection-timeout', `${doing}: no response within ${timeoutMs} ms`));
  }, timeoutMs);
  let session: http2.ClientHttp2Session | undefined;
  try {
    const tls = wanted === undefined ? {} : { tls: { ...wanted, protocols: ['h2'] } };
    const socket = openSocket({ address, timeoutMs, ...tls });
    // A server that has closed its side, perhaps because it was killed, will never respond.
    socket.allowHalfOpen = false;
    const { connect } = process.getBuiltinModule('node:http2');
    session = connect(`${wanted === undefined ? 'http' : 'https'}://${authority(address)}`, {
      createConnection: () => socket,
      settings: { initialWindowSize: windowBytes, enablePush: false },
    });
  } catch (error) {
    setImmediate(() => settle(tlsError(error, doing)));
    return;
  }
  const opened = session;
  let failure: QuorateError | null = null;
  opened.on('error', (error) => {
    failure = failureOf(error, { doing, secure: wanted !== undefined });
  });
  opened.once('close', () => {
    if (settled) closed(failure);
    else settle(failure ?? new QuorateError('connection-reset', `${doing}: ${closedAtOnce}`));
  });
  // The server's settings are the first sign that it speaks HTTP/2.
  opened.once('remoteSettings', () => settle(new ClientConnection(opened, options)));
}

function authority({ host, port, path }: Address): string {
  if (path !== undefined) return host;
  return `${host.includes(':') ? `[${host}]` : host}:${port}`;
}

function failureOf(error: Error, fields: { doing: string; secure: boolean }): QuorateError {
  if (error instanceof QuorateError) return error;
  const { doing, secure } = fields;
  return secure && !has(error, 'syscall')
    ? tlsError(error, doing)
    : socketError(error, { doing, otherwise: 'connection-reset' });
}

class ClientConnection implements HttpConnection {
  readonly remote: Address;
  readonly #session: http2.ClientHttp2Session;
  readonly #authority: string;
  readonly #scheme: string;

  constructor(session: http2.ClientHttp2Session, options: HttpConnectOptions) {
    this.#session = session;
    this.remote = remoteOf(session.socket);
    this.#authority = authority(options.address);
    this.#scheme = options.tls === undefined ? 'http' : 'https';
    session.setLocalWindowSize(windowBytes);
    // After GOAWAY, the server still responds to requests that it has accepted.
    session.on('goaway', () => session.close());
    const { keepAliveIntervalMs = 0, keepAliveTimeoutMs = keepAliveTimeoutMsDefault } = options;
    if (keepAliveIntervalMs === 0) return;
    const timer = setInterval(() => {
      // The `close` event can come later than the session's destruction, and a ping would throw in
      // between.
      if (session.destroyed) return;
      const limit = setTimeout(() => {
        session.destroy(
          new QuorateError('connection-timeout', 'the server did not respond to a keepalive ping'),
        );
      }, keepAliveTimeoutMs);
      if (!session.ping(() => clearTimeout(limit))) clearTimeout(limit);
    }, keepAliveIntervalMs);
    session.once('close', () => clearInterval(timer));
  }

  get open(): boolean {
    return !this.#session.closed && !this.#session.destroyed;
  }

  request(path: string, headers: HttpHeaders, events: AnswerEvents): HttpCall {
    const head = {
      ':method': 'POST',
      ':scheme': this.#scheme,
      ':authority': this.#authority,
      ':path': path,
      ...headers,
    } as http2.OutgoingHttpHeaders;
    return new ClientCall(this.#session.request(head, { endStream: false }), events);
  }

  close(): void {
    this.#session.close();
  }

  destroy(): void {
    // Without an error, in-flight calls would appear to have ended normally.
    this.#session.destroy(new QuorateError('connection-reset', 'the connection was aborted'));
  }
}

class ClientCall implements HttpCall {
  readonly #stream: http2.ClientHttp2Stream;

  constructor(stream: http2.ClientHttp2Stream, events: AnswerEvents) {
    this.#stream = stream;
    let full = false;
    // Deno can emit the body before the headers.
    let early: Buffer[] | undefined = [];
    stream.on('response', ({ ':status': status = 0, ...headers }) => {
      events.responded(Number(status), headers as HttpHeaders);
      for (const bytes of early ?? []) events.received(plainBytes(bytes));
      early = undefined;
    });
    stream.on('trailers', (headers) => events.trailers(headers as HttpHeaders));
    stream.on('data', (bytes: Buffer) => {
      if (early === undefined) events.received(plainBytes(bytes));
      else early.push(bytes);
    });
    stream.on('drain', () => {
      full = false;
      events.drained?.();
    });
    let failure: Error | undefined;
    stream.on('error', (error) => {
      failure = error;
    });
    stream.once('close', () => {
      const { rstCode } = stream;
      if (failure === undefined && rstCode === reasons.none) return events.closed(null);
      const refused = rstCode === reasons.refused;
      events.closed(
        new QuorateError(
          'connection-reset',
          failure?.message ?? `the HTTP/2 stream was reset with code ${rstCode}`,
          {
            cause: failure,
            details: { rstCode, refused },
          },
        ),
      );
    });
    this.write = (bytes) => {
      if (stream.destroyed || stream.writableEnded) return false;
      full = !stream.write(bytes) || full;
      return !full;
    };
  }

  readonly write: (bytes: Uint8Array) => boolean;

  end(): void {
    if (!this.#stream.writableEnded) this.#stream.end();
  }

  reset(reason: ResetReason): void {
    this.#stream.close(reasons[reason]);
    // Unread data would keep the stream open, and with it the connection and the process.
    this.#stream.resume();
  }

  pause(): void {
    this.#stream.pause();
  }

  resume(): void {
    this.#stream.resume();
  }
}
