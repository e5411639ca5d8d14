/**
 * Performs the engine's link operations on the streams port: listening, dialing, writing with
 * back-pressure, closing, and TLS on both sides. Connections that speak another protocol on the same
 * listener are handed to the application's service.
 *
 * Events are delivered only from callbacks of the ports, never from within {@link LinkDriver.run}, so
 * the engine is never re-entered while its effects are being performed.
 */

import { QuorateError } from '../../base/errors.ts';
import { invalid } from '../../base/invalid.ts';
import { parseAddress } from '../../engine/peers/address.ts';
import type { LinkId } from '../../engine/peers/link.ts';
import { LogThrottle } from '../../engine/peers/log-throttle.ts';
import type { PeerEffect, PeerEvent } from '../../engine/peers/peer-event.ts';
import { plainRefusal } from '../../engine/peers/plain-refusal.ts';
import type { Answer, Cancel, Done } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import type {
  Address,
  ConnectTls,
  Credentials,
  Listener,
  PeerCertificate,
  Stream,
  Streams,
} from '../../ports/streams.ts';
import { checkSecrets } from '../secrets.ts';
import {
  type CredentialFiles,
  credentialFiles,
  type LinkCredentials,
} from '../tls/credential-files.ts';
import { HandedOverStream } from './handed-over-stream.ts';

/** Mutual TLS between members: both sides always present a certificate. */
export interface LinkTls {
  readonly credentials: LinkCredentials;
  /**
   * Whether a dialed member's certificate must match its host or its member name. The host is used
   * if only an address is known.
   */
  readonly dialedName: 'host' | 'member';
}

/** @throws QuorateError `invalid-config` */
export function checkLinkSecurity({
  secret,
  tls,
}: {
  readonly secret?: string | readonly string[] | undefined;
  readonly tls?: LinkTls | undefined;
}): void {
  checkSecrets(secret);
  if (tls && tls.credentials === undefined) throw invalid('`tls` requires `credentials`');
}

export interface LinkDriverSettings {
  /** The timeout for name resolution, connecting and the TLS handshake together. */
  readonly connectMsMax: number;
  /** How long buffered data may take to flush when a link closes. */
  readonly closeMsMax: number;
  /** Connections beyond this limit are rejected. */
  readonly connectionsMax: number;
  /**
   * A stream with more unsent bytes is closed. Must be above `queueBytesMax` plus one frame.
   */
  readonly bufferedBytesMax: number;
}

export const linkDriverDefaults: LinkDriverSettings = {
  connectMsMax: 3000,
  closeMsMax: 1000,
  connectionsMax: 10_000,
  bufferedBytesMax: 160 * 2 ** 20,
};

export interface LinkDriverInit {
  readonly streams: Streams;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Receives link events. */
  readonly deliver: (event: PeerEvent) => void;
  readonly tls?: LinkTls | undefined;
  /**
   * Receives connections that do not speak the peer protocol, including their first bytes. It must
   * subscribe to the stream before returning. Without a service, they are closed.
   */
  readonly service?: ((stream: Stream) => void) | undefined;
  /** If set, a connection that lacks TLS is told this cluster id. Its bytes are never interpreted. */
  readonly clusterId?: (() => number) | undefined;
  readonly settings?: Partial<LinkDriverSettings>;
}

interface Driven {
  readonly id: LinkId;
  /** The link's socket. Undefined while connecting. */
  stream: Stream | undefined;
  cancel: Cancel;
  blocked: boolean;
  /** Receives the stream's events after it is handed to a service. */
  handedOver: HandedOverStream | undefined;
  /** The engine has closed the link, or was notified that it closed. */
  finished: boolean;
  /** The underlying stream has closed. */
  gone: boolean;
}

/** The extended key usage for TLS server authentication (RFC 5280, section 4.2.1.12). */
const SERVER_USAGE = '1.3.6.1.5.5.7.3.1';

export class LinkDriver {
  readonly #init: LinkDriverInit;
  readonly #settings: LinkDriverSettings;
  readonly #links = new Map<LinkId, Driven>();
  readonly #open = new Set<Driven>();
  readonly #rejections = new LogThrottle();
  /** With files, undefined until they are loaded. No connection is made until then. */
  #credentials: Credentials | undefined;
  readonly #files: CredentialFiles | undefined;
  readonly #unsubscribe: Cancel | undefined;
  readonly #listeners = new Set<Listener>();
  /** Accepted links get even ids; the engine uses odd ones. */
  #nextLink = 2;
  #blockedChanged: Driven[] = [];
  #whenClosed: (() => void) | undefined;

  constructor(init: LinkDriverInit) {
    this.#init = init;
    this.#settings = { ...linkDriverDefaults, ...init.settings };
    this.#files = credentialFiles(init, init.tls?.credentials);
    this.#unsubscribe = this.#files?.subscribe(init, (credentials) => this.reload(credentials));
    this.#credentials = this.#files ? this.#files.current : init.tls?.credentials;
  }

  /** The credentials of new connections. */
  get credentials(): Credentials | undefined {
    return this.#credentials;
  }

  /** Connections that are open or connecting, including those handed to a service. */
  get openConnections(): number {
    return this.#open.size;
  }

  /** Listens, and calls back with the bound address or an error of `Streams.listen`. */
  listen(address: Address, answer: Answer<Address>): void {
    this.#whenLoaded((error) => (error ? answer(error) : this.#listen(address, answer)));
  }

  #whenLoaded(then: Done): void {
    if (this.#files === undefined || this.#credentials !== undefined) return then(null);
    const closed = () => new QuorateError('closing', 'closed while the certificates were read');
    this.#files.load().then(() => then(this.#credentials ? null : closed()), then);
  }

  #listen(address: Address, answer: Answer<Address>): void {
    const { streams, logger } = this.#init;
    const { connectionsMax, bufferedBytesMax, connectMsMax } = this.#settings;
    const credentials = this.#credentials;
    streams.listen(
      {
        address,
        connectionsMax,
        bufferedBytesMax,
        handshakeTimeoutMs: connectMsMax,
        ...(credentials && { tls: { credentials, clientCertificate: 'required' } }),
        alsoPlain: this.#init.clusterId !== undefined,
      },
      {
        accepted: (stream) => this.#accepted(stream),
        refused: (error, remote) => this.#refused(error, remote),
        failed: (error) => logger.error({ code: error.code, err: error }, 'a peer listener failed'),
      },
      (listener) => {
        if (listener instanceof QuorateError) return answer(listener);
        this.#listeners.add(listener);
        if (this.#credentials !== credentials) listener.reload(this.#credentials!);
        answer(listener.address);
      },
    );
  }

  /**
   * Replaces the certificates for future handshakes, both inbound and outbound.
   * @throws QuorateError `tls-failed`; then the old ones stay in use.
   */
  reload(credentials: Credentials): void {
    for (const listener of this.#listeners) listener.reload(credentials);
    this.#credentials = credentials;
  }

  /** Executes an effect. */
  run(effect: PeerEffect): void {
    if (effect.type === 'dial') {
      const driven = this.#begin(effect.link);
      this.#whenLoaded((error) => {
        if (driven.finished) return;
        if (error === null) this.#dial(driven, effect);
        else this.#over(driven, error);
      });
      return;
    }
    const driven = this.#links.get(effect.link);
    if (driven === undefined) return;
    if (effect.type === 'write') this.#write(driven, effect);
    else if (effect.type === 'encrypt') this.#encrypt(driven, effect.side);
    else if (effect.type === 'close') this.#finish(driven);
    else this.#handOver(driven, effect.bytes);
  }

  /** Stops listening and closes all connections. Calls `done` once nothing is open. */
  close(done: Done): void {
    this.#unsubscribe?.();
    let left = this.#listeners.size + 1;
    const one = (): void => {
      if (--left === 0) done(null);
    };
    for (const listener of this.#listeners) listener.close(one);
    this.#listeners.clear();
    for (const driven of [...this.#open]) this.#finish(driven);
    this.#whenClosed = () => this.#init.clock.after(0, one);
    this.#closeIfEmpty();
  }

  #dial(driven: Driven, effect: PeerEffect & { type: 'dial' }): void {
    const { connectMsMax, bufferedBytesMax } = this.#settings;
    let address: Address;
    try {
      address = parseAddress(effect.address);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      driven.cancel = this.#init.clock.after(0, () => this.#over(driven, error));
      return;
    }
    const tls = this.#connectTls(effect);
    const mayEncrypt = effect.hasSecret && !tls && this.#init.streams.certificates !== undefined;
    driven.cancel = this.#init.streams.connect(
      {
        address,
        timeoutMs: connectMsMax,
        bufferedBytesMax,
        mayReuseBuffer: !mayEncrypt,
        ...(tls && { tls }),
      },
      (stream) => {
        if (stream instanceof QuorateError) this.#over(driven, stream);
        else this.#connected(driven, stream);
      },
    );
  }

  #connectTls({ name }: PeerEffect & { type: 'dial' }): ConnectTls | undefined {
    const credentials = this.#credentials;
    if (credentials === undefined) return undefined;
    const byName = this.#init.tls?.dialedName === 'member' && name !== undefined;
    return byName ? { credentials, serverName: name } : { credentials };
  }

  #connected(driven: Driven, stream: Stream): void {
    this.#attach(driven, stream);
    this.#init.deliver({ type: 'link-connected', link: driven.id, ...this.#securityOf(stream) });
  }

  #encrypt(driven: Driven, side: 'client' | 'server'): void {
    driven.stream!.encrypt!(side, (fingerprint) => {
      if (!driven.finished)
        this.#init.deliver({ type: 'link-encrypted', link: driven.id, fingerprint });
    });
  }

  #accepted(stream: Stream): void {
    const driven = this.#begin(this.#nextLink);
    this.#nextLink += 2;
    this.#attach(driven, stream);
    const { clusterId } = this.#init;
    const lacksTls = clusterId && this.#credentials && stream.certificate === null;
    if (lacksTls) {
      stream.write(plainRefusal(clusterId()));
      this.#refused(
        new QuorateError('tls-failed', 'accepting: the peer does not use TLS'),
        stream.remote,
      );
    }
    if (lacksTls || this.#whenClosed !== undefined) {
      this.#finish(driven);
      return;
    }
    const { host } = stream.remote;
    this.#init.deliver({
      type: 'link-accepted',
      link: driven.id,
      host,
      ...this.#securityOf(stream),
    });
  }

  #refused(error: QuorateError, remote: Address): void {
    const { clock, logger } = this.#init;
    const isNew = this.#rejections.isNew(remote.host, error.code, clock.monotonicMs());
    logger[isNew ? 'warn' : 'debug'](
      { code: error.code, err: error, remote },
      'rejected connection on peer endpoint',
    );
  }

  #securityOf(stream: Stream) {
    return this.#credentials === undefined
      ? { certifiedNames: undefined, canEncrypt: stream.encrypt !== undefined }
      : { certifiedNames: certifiedNames(stream.certificate) };
  }

  #begin(id: LinkId): Driven {
    const cancel = (): void => {};
    const driven: Driven = {
      id,
      stream: undefined,
      cancel,
      blocked: false,
      handedOver: undefined,
      finished: false,
      gone: false,
    };
    this.#links.set(id, driven);
    this.#open.add(driven);
    return driven;
  }

  #attach(driven: Driven, stream: Stream): void {
    driven.stream = stream;
    driven.cancel = () => {};
    stream.subscribe({
      received: (bytes) => {
        if (driven.handedOver !== undefined) driven.handedOver.received(bytes);
        else if (!driven.finished) {
          this.#init.deliver({ type: 'link-received', link: driven.id, bytes, isBorrowed: false });
        }
      },
      // Only dialed streams lend their buffer, and those are never handed over.
      borrowed: (bytes) => {
        if (!driven.finished)
          this.#init.deliver({ type: 'link-received', link: driven.id, bytes, isBorrowed: true });
      },
      drained: () => {
        if (driven.handedOver !== undefined) driven.handedOver.drained();
        else this.#setBlocked(driven, false);
      },
      ended: () => {
        if (driven.handedOver !== undefined) driven.handedOver.ended();
        else this.#over(driven, null);
      },
      closed: (error) => {
        this.#open.delete(driven);
        driven.gone = true;
        driven.cancel();
        if (driven.handedOver !== undefined) driven.handedOver.closed(error);
        else this.#over(driven, error);
        this.#closeIfEmpty();
      },
    });
  }

  #write(driven: Driven, { buffers }: PeerEffect & { type: 'write' }): void {
    const { stream } = driven;
    if (stream === undefined || driven.finished) return;
    if (!stream.write(buffers)) this.#setBlocked(driven, true);
  }

  #setBlocked(driven: Driven, blocked: boolean): void {
    driven.blocked = blocked;
    this.#blockedChanged.push(driven);
    if (this.#blockedChanged.length === 1) {
      this.#init.clock.endOfTurn(() => this.#reportBlocked());
    }
  }

  #reportBlocked(): void {
    const changed = this.#blockedChanged;
    this.#blockedChanged = [];
    for (const { id, blocked, finished } of changed) {
      if (!finished) this.#init.deliver({ type: 'link-blocked', link: id, blocked });
    }
  }

  /** Closes a link and notifies the engine. */
  #over(driven: Driven, error: QuorateError | null): void {
    if (driven.finished) return;
    this.#finish(driven);
    this.#init.deliver({ type: 'link-closed', link: driven.id, error });
  }

  /** Closes a link once buffered data is flushed, or after `closeMsMax` at the latest. */
  #finish(driven: Driven): void {
    this.#links.delete(driven.id);
    if (driven.finished) return;
    driven.finished = true;
    driven.cancel();
    const { stream } = driven;
    if (driven.gone) return;
    if (stream === undefined) {
      this.#open.delete(driven);
      this.#closeIfEmpty();
      return;
    }
    stream.end();
    // Incoming data is still read and discarded, so that the peer's close is noticed.
    driven.cancel = this.#init.clock.after(this.#settings.closeMsMax, () => stream.destroy());
  }

  #handOver(driven: Driven, first: Uint8Array): void {
    const { service, clock } = this.#init;
    if (service === undefined || driven.stream === undefined) {
      this.#finish(driven);
      return;
    }
    this.#links.delete(driven.id);
    driven.handedOver = new HandedOverStream(driven.stream, first, clock);
    service(driven.handedOver);
  }

  #closeIfEmpty(): void {
    if (this.#open.size > 0 || this.#whenClosed === undefined) return;
    const whenClosed = this.#whenClosed;
    this.#whenClosed = () => {};
    whenClosed();
  }
}

/**
 * The identities that a certificate proves: its alternative names. The common name is ignored
 * because it is free text, often a user's name. A certificate whose key usages exclude server
 * authentication is a client's and identifies no member.
 */
export function certifiedNames(certificate: PeerCertificate | null): readonly string[] {
  if (certificate === null) return [];
  const { names, addresses, usages } = certificate;
  return usages.length > 0 && !usages.includes(SERVER_USAGE) ? [] : [...names, ...addresses];
}
