/**
 * Streams: reliable, ordered bytes between two processes, over TCP or TLS.
 *
 * A connection may break, stall, or stay half open for a long time, but what it delivers arrives in
 * order. TCP's checksum is weak, so frames carry their own.
 *
 * TLS is 1.2 or later, and there is no way to skip the verification of credentials: a certificate that is expired,
 * revoked, from another authority or for another name is refused. Certificates and revocation lists
 * can be reloaded without a restart. Handshakes time out, and a peer that reads slowly cannot hold
 * more than a bounded amount of memory.
 */
import type { QuorateError } from '../base/errors.ts';
import type { Answer, Cancel, Done } from './callbacks.ts';
import type { TextFiles } from './text-files.ts';

/** A network address. `host` is an IP address or a host name. */
export interface Address {
  readonly host: string;
  /** 0 … 65,535. For a listener, 0 picks a free port. */
  readonly port: number;
  /** The path of a Unix socket, for HTTP only. If set, `host` is `localhost` and `port` is 0. */
  readonly path?: string;
}

/** TLS credentials as PEM strings. A string may contain several certificates. */
export interface Credentials {
  /** The local certificate, followed by any intermediates. Default: none. */
  readonly certificate?: string;
  /** The private key of the certificate. Default: none. */
  readonly key?: string;
  /** The CAs that may sign the remote certificate. Default: the system's CAs. */
  readonly authorities?: readonly string[];
  /** Certificate revocation lists. If set, every signing CA needs one. Default: none. */
  readonly revocationLists?: readonly string[];
  /** Restricts the names in the remote certificate. Default: no restriction. */
  readonly allowed?: AllowedNames;
  /** Restricts TLS versions and cipher suites. Default: see {@link TlsProtocol}. */
  readonly protocol?: TlsProtocol;
}

/**
 * The invalid part of some credentials, reported as `details.part` of the error. `pair` means that
 * the key does not match the certificate.
 */
export type CredentialsPart = 'certificate' | 'key' | 'pair' | 'authorities' | 'revocationLists';

/** The remote certificate must contain one of these names. */
export interface AllowedNames {
  /**
   * Allowed subject common names, for incoming and outgoing connections. Default: no restriction.
   */
  readonly commonNames?: readonly string[];
  /** Allowed host names of clients. Servers must match the dialed name. Default: no restriction. */
  readonly hostNames?: readonly string[];
}

/** Restrictions on TLS versions and cipher suites. */
export interface TlsProtocol {
  /** The minimum TLS version. Default `1.2`. */
  readonly versionMin?: TlsVersion;
  /** The maximum TLS version. Default: Node's. */
  readonly versionMax?: TlsVersion;
  /** The TLS 1.2 cipher suites, by IANA name. TLS 1.3 is not affected. Default: Node's. */
  readonly cipherSuites?: readonly string[];
}

export type TlsVersion = '1.2' | '1.3';

/** The TLS settings of a listener. */
export interface ListenerTls {
  readonly credentials: Credentials;
  /** `none` requests no client certificate; `required` rejects clients without a valid one. */
  readonly clientCertificate: 'none' | 'required';
  /** Application protocols (ALPN), the preferred first, e.g. `['h2', 'http/1.1']`. */
  readonly protocols?: readonly string[];
}

/** The TLS settings of a client. The server's certificate is always verified. */
export interface ConnectTls {
  readonly credentials: Credentials;
  /** The name, or IP address, that the listener's certificate must carry; by default the host. */
  readonly serverName?: string;
  readonly protocols?: readonly string[];
}

/** The verified certificate of the other side. */
export interface PeerCertificate {
  /** The common name of its subject; empty if it has none. */
  readonly commonName: string;
  /** Its alternative names of type DNS. */
  readonly names: readonly string[];
  /** Its alternative names of type IP address. */
  readonly addresses: readonly string[];
  /** Extended key usages as object identifiers: `1.3.6.1.5.5.7.3.1` server, `…3.2` client. */
  readonly usages: readonly string[];
  /** SHA-256 of the certificate: hexadecimal, upper case, pairs joined by colons. */
  readonly fingerprint: string;
}

/** Limits of one stream. */
export interface StreamLimits {
  /** `write` returns false from this many unsent bytes: 64 KiB (default) … `bufferedBytesMax`. */
  readonly highWaterBytes?: number;
  /**
   * Above this many unsent bytes the stream is closed with `send-buffer-full`, so that a slow
   * reader cannot hold the writer's memory: 64 MiB by default.
   */
  readonly bufferedBytesMax?: number;
}

export const highWaterBytesDefault = 64 * 1024;
export const bufferedBytesMaxDefault = 64 * 1024 * 1024;
export const handshakeTimeoutMsDefault = 5_000;
export const connectionsMaxDefault = 10_000;

/** What to listen on. */
export interface ListenOptions extends StreamLimits {
  readonly address: Address;
  readonly tls?: ListenerTls;
  /** Also accepts plaintext clients on a TLS listener, detected by first byte. Default false. */
  readonly alsoPlain?: boolean;
  /** A client that has not finished its TLS handshake in this time is disconnected. */
  readonly handshakeTimeoutMs?: number;
  /** Connections beyond this limit are closed immediately and reported to `refused`. */
  readonly connectionsMax?: number;
}

/** Options of an outgoing connection. */
export interface ConnectOptions extends StreamLimits {
  readonly address: Address;
  readonly tls?: ConnectTls;
  /** The timeout for name resolution, connecting and the handshake together: 1 … 2^31 − 1. */
  readonly timeoutMs: number;
  /**
   * Allows reading into a reused buffer; see {@link StreamEvents.borrowed}. With TLS, chunks that
   * were already read then still arrive after `pause()`. Default false.
   */
  readonly mayReuseBuffer?: boolean;
}

/** The event handlers of a listener. */
export interface ListenerEvents {
  /**
   * A new connection, already verified if it uses TLS. Call {@link Stream.subscribe} before
   * returning.
   */
  accepted(stream: Stream): void;
  /** A connection was rejected: `tls-failed`, `handshake-timeout`, `too-many-connections`. */
  refused?(error: QuorateError, remote: Address): void;
  /** The listener has failed and closed, or temporarily cannot accept (`too-many-files`). */
  failed?(error: QuorateError): void;
}

/** A listening socket. */
export interface Listener {
  /** The bound address, with the assigned port. */
  readonly address: Address;
  /** Uses these credentials from the next handshake on; throws `tls-failed` if they are unusable. */
  reload(credentials: Credentials): void;
  /** Stops accepting, but keeps accepted connections open. Calls `done` when the port is free. */
  close(done: Done): void;
}

/** The event handlers of a stream. No event follows `closed`. */
export interface StreamEvents {
  /** Delivers the next non-empty chunk. The receiver owns the buffer. */
  received(bytes: Uint8Array): void;
  /** May replace `received` for a large chunk. Copy it before returning or writing to a stream. */
  borrowed?(bytes: Uint8Array): void;
  /** The send buffer has emptied after `write()` returned false. */
  drained?(): void;
  /** The peer has finished sending. This side can still write. */
  ended?(): void;
  /**
   * The stream has closed. The error is `null` if both sides ended or this side destroyed it;
   * otherwise it is `connection-reset`, `connection-timeout` or `send-buffer-full`.
   */
  closed(error: QuorateError | null): void;
}

/** A connection, with Nagle's algorithm disabled. */
export interface Stream {
  readonly local: Address;
  readonly remote: Address;
  /** The peer's TLS certificate, if it presented one. */
  readonly certificate: PeerCertificate | null;
  /** The application protocol agreed on in the TLS handshake, if any. */
  readonly protocol: string | null;
  /** Bytes that were written and have not yet been handed to the system. */
  readonly bufferedBytes: number;
  /** Sets the event handlers. Call it once, in the callback that provided the stream. */
  subscribe(events: StreamEvents): void;
  /**
   * Sends the buffers in order, in one system call if possible. Do not modify them until they are
   * sent. Returns false if the caller should wait for `drained`. After `end()` or a close, it drops
   * the data and returns false. Neither result guarantees delivery.
   */
  write(buffers: readonly Uint8Array[]): boolean;
  /** Half-closes the stream after flushing buffered data. It can still receive. */
  end(): void;
  /** Closes both directions immediately and drops buffered data. `closed(null)` follows. */
  destroy(): void;
  /** Suspends `received` until `resume()`, which applies backpressure to the peer. */
  pause(): void;
  resume(): void;
  /**
   * Continues over TLS after what was written, with a generated certificate that nobody verifies. Calls
   * back with the fingerprint of the server's, which the caller must authenticate. A failure closes the
   * stream. Absent without TLS; not for a stream with `mayReuseBuffer`.
   * @internal
   */
  encrypt?(side: 'client' | 'server', then: (fingerprint: string) => void): void;
}

/** An address of this machine. */
export interface OwnAddress {
  /** The system's name for the network interface. */
  readonly network: string;
  readonly host: string;
}

/** When a certificate is valid, in Unix milliseconds. */
export interface Validity {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** Reads and examines credentials. */
export interface Certificates {
  readonly textFiles: TextFiles;
  /** @throws QuorateError `tls-failed` if they are unusable */
  check(credentials: Credentials): void;
  /** That of the first to expire among the certificate and its issuers. Undefined without a readable one. */
  validity(credentials: Credentials): Validity | undefined;
}

/** Creates listeners and streams. */
export interface Streams {
  /** Absent on a platform without TLS. */
  readonly certificates?: Certificates;
  /**
   * Listens. Errors: `address-in-use`, `address-unavailable`, `permission-denied`, `tls-failed`.
   */
  listen(options: ListenOptions, events: ListenerEvents, answer: Answer<Listener>): void;
  /**
   * Connects, resolving the name on every call. Errors: `name-not-resolved`, `connection-refused`,
   * `connection-reset`, `connection-timeout`, `host-unreachable`, `tls-failed`. Subscribe to the
   * stream before `answer` returns. `answer` is not called after cancellation.
   */
  connect(options: ConnectOptions, answer: Answer<Stream>): Cancel;
  /** The IP addresses of this machine that others may reach, by network interface. */
  ownAddresses(): readonly OwnAddress[];
  /**
   * Resolves a name to all its IP addresses, and an IP address to itself. Fails with
   * `name-not-resolved`.
   */
  resolve(host: string, answer: Answer<readonly string[]>): void;
}
