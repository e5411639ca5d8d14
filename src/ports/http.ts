/**
 * The HTTP port: HTTP/2 and HTTP/1.1 on one listener, used by gRPC, the JSON gateway and the health
 * endpoints. The platform chooses the HTTP/2 implementation.
 *
 * The protocol is negotiated by ALPN if available, or else detected from the client preface (RFC
 * 9113, section 3.4). All client input is bounded.
 */
import type { QuorateError } from '../base/errors.ts';
import type { Answer, Done } from './callbacks.ts';
import type { Address, ConnectTls, Credentials, ListenerTls, PeerCertificate } from './streams.ts';

/** HTTP headers with lowercase names. Repeated headers are joined by `, `. */
export type HttpHeaders = Readonly<Record<string, string | readonly string[] | undefined>>;

/** The metadata of an HTTP request. */
export interface HttpRequest {
  readonly version: 1 | 2;
  readonly method: string;
  /** The raw path, including the query string. */
  readonly path: string;
  /** The host and port that the client requested; empty if it sent none. */
  readonly authority: string;
  readonly headers: HttpHeaders;
}

/** Why an exchange was aborted: a subset of the error codes in RFC 9113, section 7. */
export type ResetReason = 'none' | 'cancel' | 'internal' | 'refused' | 'calm';

/** The event handlers of an exchange. No event follows `closed`. */
export interface ExchangeEvents {
  /** Delivers a non-empty chunk of the body. The receiver owns the buffer. */
  received(bytes: Uint8Array): void;
  /** The body is complete. */
  ended(): void;
  /** The data received since the last call forms a complete WebSocket message. */
  messageEnded?(): void;
  /** An incomplete WebSocket message occupies this much memory. Return false to discard all further input. */
  messageBuffered?(bytes: number): boolean;
  /** The send buffer has emptied after `write()` returned false. */
  drained?(): void;
  /** The exchange has ended. `whole` is true if the response was fully sent and not aborted. */
  closed(whole: boolean): void;
}

/** A server-side HTTP request and its response. */
export interface HttpExchange {
  readonly request: HttpRequest;
  readonly remote: Address;
  readonly secure: boolean;
  readonly certificate: PeerCertificate | null;
  /** The number of bytes written but not yet sent. */
  readonly bufferedBytes: number;
  /**
   * Accepts a WebSocket upgrade; present only if the client requested one. Incoming messages form
   * the body of the returned exchange, and each line of its response is sent as a message.
   * @param protocol one of the subprotocols that the client offered
   */
  openSocket?(protocol?: string): HttpExchange;
  /** Lifts the time limit for receiving the body, which is a stream of requests. */
  keepOpen?(): void;
  /** Sets the event handlers. Call it once, in the callback that provided the exchange. */
  subscribe(events: ExchangeEvents): void;
  /** Suspends `received`, which applies backpressure to the client. */
  pause(): void;
  resume(): void;
  /** Sends the status and headers. Call it once, before writing the body. */
  respond(status: number, headers: HttpHeaders): void;
  /** Writes to the response body. Returns false if the caller should wait for `drained`. */
  write(bytes: Uint8Array): boolean;
  /** Ends the response. Trailers require HTTP/2. */
  end(trailers?: HttpHeaders): void;
  /** Sends a complete trailers-only response, without a body. */
  respondOnly(status: number, headers: HttpHeaders): void;
  /** Aborts the exchange. */
  reset(reason: ResetReason): void;
}

/** Limits of a listener. The defaults are suitable for untrusted networks. */
export interface HttpLimits {
  /** The maximum number of open connections. Default 10,000. */
  readonly connectionsMax?: number;
  /** The timeout of the TLS handshake, and then of the client's first bytes. Default 5,000. */
  readonly handshakeTimeoutMs?: number;
  /**
   * The maximum number of concurrent requests per HTTP/2 connection. Default: none. Those beyond
   * 4,096 are refused while the listener has 131,072.
   */
  readonly streamsMax?: number;
  /** The maximum decoded size of a request's headers. Default 64 KiB. */
  readonly headerBytesMax?: number;
  /** A write aborts the exchange if more than this is buffered for the client. Default 64 MiB. */
  readonly bufferedBytesMax?: number;
  /**
   * The minimum interval between client pings. Repeated violations close the connection with
   * `too_many_pings`. Default 5,000.
   */
  readonly pingIntervalMsMin?: number;
  /** Whether `pingIntervalMsMin` also applies to connections with TLS. Default true. */
  readonly limitsSecurePings?: boolean;
  /** How long a client may be idle before it is pinged. Default two hours. */
  readonly keepAliveIntervalMs?: number;
  /** How long to wait for the ping's response before disconnecting. Default 20,000. */
  readonly keepAliveTimeoutMs?: number;
}

export const httpLimitDefaults: Required<HttpLimits> = {
  connectionsMax: 10_000,
  handshakeTimeoutMs: 5_000,
  streamsMax: 2 ** 31 - 1,
  headerBytesMax: 65_536,
  bufferedBytesMax: 64 * 1024 * 1024,
  pingIntervalMsMin: 5_000,
  limitsSecurePings: true,
  keepAliveIntervalMs: 7_200_000,
  keepAliveTimeoutMs: 20_000,
};

/** Where and how to listen. */
export interface HttpListenOptions extends HttpLimits {
  readonly address: Address;
  /** The TLS settings. `protocols` can be omitted: they are `h2` and `http/1.1`. */
  readonly tls?: ListenerTls;
  /** Also accepts plaintext clients on a TLS listener, detected by their first byte. */
  readonly alsoPlain?: boolean;
}

/** The event handlers of a listener. */
export interface HttpListenerEvents {
  /** A request has arrived. Subscribe to its events before returning. */
  exchange(exchange: HttpExchange): void;
  /** A connection was rejected: bad handshake, connection limit, or unknown protocol. */
  refused?(error: QuorateError, remote: Address): void;
  /** The listener has failed permanently. */
  failed?(error: QuorateError): void;
}

/** An HTTP listener. */
export interface HttpListener {
  readonly address: Address;
  /** Connections that are open now. */
  readonly connections: number;
  /** Uses these credentials from the next handshake on; throws `tls-failed`. */
  reload(credentials: Credentials): void;
  /**
   * Stops accepting connections and sends GOAWAY to HTTP/2 clients. In-flight requests continue,
   * and are aborted after `graceMs`. Calls `done` when none remain.
   */
  close(graceMs: number, done: Done): void;
}

/** Options of an outgoing connection. */
export interface HttpConnectOptions {
  readonly address: Address;
  readonly tls?: ConnectTls;
  /** The timeout for name resolution, connecting and the handshakes together. */
  readonly timeoutMs: number;
  /** How long a server may be idle before it is pinged. 0 disables pings. */
  readonly keepAliveIntervalMs?: number;
  readonly keepAliveTimeoutMs?: number;
}

/** The event handlers of a client request. No event follows `closed`. */
export interface AnswerEvents {
  responded(status: number, headers: HttpHeaders): void;
  received(bytes: Uint8Array): void;
  /** The response trailers, if any. They may arrive without a body. */
  trailers(headers: HttpHeaders): void;
  drained?(): void;
  /** `null` if the server ended it normally; `refused` if the server did not process it. */
  closed(error: QuorateError | null): void;
}

/** A client-side request. */
export interface HttpCall {
  write(bytes: Uint8Array): boolean;
  end(): void;
  reset(reason: ResetReason): void;
  pause(): void;
  resume(): void;
}

/** An HTTP/2 client connection. */
export interface HttpConnection {
  readonly remote: Address;
  /** False once it accepts no more requests: after a close or a GOAWAY. */
  readonly open: boolean;
  request(path: string, headers: HttpHeaders, events: AnswerEvents): HttpCall;
  /** Stops accepting requests, and closes when those in flight have ended. */
  close(): void;
  destroy(): void;
}

/** The HTTP server and client. */
export interface Http {
  /**
   * Listens. Errors: `address-in-use`, `address-unavailable`, `permission-denied`, `tls-failed`.
   */
  listen(
    options: HttpListenOptions,
    events: HttpListenerEvents,
    answer: Answer<HttpListener>,
  ): void;
  /**
   * Opens an HTTP/2 connection, with the errors of {@link Streams.connect}. If it succeeds,
   * `closed` is called once when the connection ends.
   */
  connect(
    options: HttpConnectOptions,
    closed: (error: QuorateError | null) => void,
    answer: Answer<HttpConnection>,
  ): void;
}
