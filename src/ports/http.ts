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

/** Header fields: names in lower case; a field that came twice is joined by `, `. */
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

/** Why one side broke an exchange off: the reasons of RFC 9113, section 7, that are of use here. */
export type ResetReason = 'none' | 'cancel' | 'internal' | 'refused' | 'calm';

/** What an exchange tells its owner; nothing more comes after `closed`. */
export interface ExchangeEvents {
  /** Bytes of the body, at least one; the receiver's own from now on. */
  received(bytes: Uint8Array): void;
  /** The body is whole. */
  ended(): void;
  /** A message of a WebSocket is whole: what was received since the one before. */
  messageEnded?(): void;
  /** An incomplete WebSocket message occupies this much memory. Return false to discard all further input. */
  messageBuffered?(bytes: number): boolean;
  /** What was not sent has left after `write` had said that there was too much. */
  drained?(): void;
  /** It is over; `whole` if the answer has been handed over completely and nobody broke it off. */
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
  /** The maximum number of concurrent requests per HTTP/2 connection. Default 4,096. */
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
  /** How long a client may be idle before it is pinged. Default two hours. */
  readonly keepAliveIntervalMs?: number;
  /** How long to wait for the ping's response before disconnecting. Default 20,000. */
  readonly keepAliveTimeoutMs?: number;
}

export const httpLimitDefaults: Required<HttpLimits> = {
  connectionsMax: 10_000,
  handshakeTimeoutMs: 5_000,
  streamsMax: 4_096,
  headerBytesMax: 65_536,
  bufferedBytesMax: 64 * 1024 * 1024,
  pingIntervalMsMin: 5_000,
  keepAliveIntervalMs: 7_200_000,
  keepAliveTimeoutMs: 20_000,
};

/** Where and how to listen. */
export interface HttpListenOptions extends HttpLimits {
  readonly address: Address;
  /** Its protocols need not be given: `h2` and `http/1.1`. */
  readonly tls?: ListenerTls;
  /** Beside TLS also takes clients that speak without: the first byte says which it is. */
  readonly alsoPlain?: boolean;
}

/** What a listener tells its owner. */
export interface HttpListenerEvents {
  /** A request has come; its events must be asked for before this call returns. */
  exchange(exchange: HttpExchange): void;
  /** A connection was turned away: bad handshake, too many, neither HTTP/1.1 nor HTTP/2. */
  refused?(error: QuorateError, remote: Address): void;
  /** The listener has failed for good. */
  failed?(error: QuorateError): void;
}

/** A place where requests come in. */
export interface HttpListener {
  readonly address: Address;
  /** Connections that are open now. */
  readonly connections: number;
  /** Uses these credentials from the next handshake on; throws `tls-failed`. */
  reload(credentials: Credentials): void;
  /**
   * Accepts no more, and tells HTTP/2 clients so (GOAWAY); requests under way go on. After `graceMs`
   * what is left is cut off. `done` when nothing is left.
   */
  close(graceMs: number, done: Done): void;
}

/** Whom to connect to. */
export interface HttpConnectOptions {
  readonly address: Address;
  readonly tls?: ConnectTls;
  /** For resolving, connecting and the handshakes together. */
  readonly timeoutMs: number;
  /** A server that has been silent so long is asked whether it lives; 0: never. */
  readonly keepAliveIntervalMs?: number;
  readonly keepAliveTimeoutMs?: number;
}

/** What a request tells the client that made it; nothing comes after `closed`. */
export interface AnswerEvents {
  responded(status: number, headers: HttpHeaders): void;
  received(bytes: Uint8Array): void;
  /** Header fields behind the body; they may come without body, and not at all. */
  trailers(headers: HttpHeaders): void;
  drained?(): void;
  /** `null` where the server has ended it in order; `refused` where it did nothing at all. */
  closed(error: QuorateError | null): void;
}

/** One request, as the client that made it sees it. */
export interface HttpCall {
  write(bytes: Uint8Array): boolean;
  end(): void;
  reset(reason: ResetReason): void;
  pause(): void;
  resume(): void;
}

/** A client's connection that speaks HTTP/2. */
export interface HttpConnection {
  readonly remote: Address;
  /** False once it takes no more requests: closed, or told to go away. */
  readonly open: boolean;
  request(path: string, headers: HttpHeaders, events: AnswerEvents): HttpCall;
  /** No more requests; closes when those under way have ended. */
  close(): void;
  destroy(): void;
}

/** HTTP, both ends. */
export interface Http {
  /** `address-in-use`, `address-unavailable`, `permission-denied`, `tls-failed`. */
  listen(
    options: HttpListenOptions,
    events: HttpListenerEvents,
    answer: Answer<HttpListener>,
  ): void;
  /**
   * Connects for HTTP/2. Errors as {@link Streams.connect}. `closed` is called once, when the
   * connection that was answered is gone.
   */
  connect(
    options: HttpConnectOptions,
    closed: (error: QuorateError | null) => void,
    answer: Answer<HttpConnection>,
  ): void;
}
