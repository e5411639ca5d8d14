/** One TCP or TLS connection on Node. */
import type net from 'node:net';
import type { TLSSocket } from 'node:tls';
import { assert } from '../../base/assert.ts';
import { ByteSlab } from '../../base/byte-slab.ts';
import { QuorateError } from '../../base/errors.ts';
import {
  type Address,
  bufferedBytesMaxDefault,
  highWaterBytesDefault,
  type PeerCertificate,
  type Stream,
  type StreamEvents,
  type StreamLimits,
} from '../../ports/streams.ts';
import { tls } from '../node-modules.ts';
import { plainBytes } from '../plain-bytes.ts';
import { socketError } from '../system-errors.ts';
import { ephemeralCertificate } from '../tls/ephemeral-certificate.ts';

/** The TCP keep-alive delay. It detects dead peers where no higher layer sends heartbeats. */
const keepAliveMs = 60_000;

/** Smaller chunks are cheap to copy, because they share a slab. */
const borrowedBytesMin = 4 * 2 ** 10;
const slab = new ByteSlab();

/** See {@link Stream}. */
export class NodeStream implements Stream {
  readonly local: Address;
  readonly remote: Address;
  readonly certificate: PeerCertificate | null;
  readonly protocol: string | null;
  #socket: net.Socket;
  #detach: (() => void) | undefined;
  readonly #highWaterBytes: number;
  readonly #bufferedBytesMax: number;
  #events: StreamEvents | undefined;
  #error: QuorateError | null = null;
  #full = false;
  #ended = false;
  #over = false;

  constructor(socket: net.Socket, limits: StreamLimits) {
    this.#socket = socket;
    this.#highWaterBytes = limits.highWaterBytes ?? highWaterBytesDefault;
    this.#bufferedBytesMax = limits.bufferedBytesMax ?? bufferedBytesMaxDefault;
    assert(
      this.#highWaterBytes >= highWaterBytesDefault &&
        this.#highWaterBytes <= this.#bufferedBytesMax,
      () =>
        `invalid high-water mark of ${this.#highWaterBytes} bytes for a buffer limit of ${this.#bufferedBytesMax}`,
    );
    this.local = { host: socket.localAddress ?? '', port: socket.localPort ?? 0 };
    this.remote = remoteOf(socket);
    this.certificate = socket instanceof tls.TLSSocket ? certificateOf(socket) : null;
    this.protocol = (socket instanceof tls.TLSSocket && socket.alpnProtocol) || null;
    socket.setKeepAlive(true, keepAliveMs);
    // An error may occur before `subscribe`. It is reported through `closed`.
    socket.on('error', (error) => this.#failed(error));
  }

  #failed(error: unknown): void {
    this.#error ??= socketError(error, { doing: 'streaming', otherwise: 'connection-reset' });
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength;
  }

  subscribe(events: StreamEvents): void {
    assert(this.#events === undefined, 'the stream already has a subscriber');
    this.#events = events;
    this.#attach(events);
  }

  #attach(events: StreamEvents): void {
    const socket = this.#socket;
    const listeners = Object.entries({
      data: (bytes: Buffer) => events.received(plainBytes(bytes)),
      drain: () => {
        if (!this.#full) return;
        this.#full = false;
        events.drained?.();
      },
      end: () => events.ended?.(),
      close: () => {
        this.#over = true;
        events.closed(this.#error);
      },
    });
    for (const [name, listener] of listeners) socket.on(name, listener);
    this.#detach = () => {
      for (const [name, listener] of listeners) socket.off(name, listener);
    };
  }

  encrypt(side: 'client' | 'server', then: (fingerprint: string) => void): void {
    const socket = this.#socket;
    if (socket.destroyed) return;
    const { secureContext, fingerprint } = ephemeralCertificate();
    this.#detach!();
    // No session is offered for resumption, so the server always shows its certificate.
    const secure =
      side === 'server'
        ? new tls.TLSSocket(socket, { isServer: true, secureContext })
        : tls.connect({ socket, secureContext, rejectUnauthorized: false });
    this.#socket = secure;
    this.#attach(this.#events!);
    const fail = (error: unknown): void => {
      this.#failed(error);
      secure.destroy();
    };
    secure.on('error', fail);
    if (side === 'server') return process.nextTick(then, fingerprint);
    secure.once('secureConnect', () => {
      const seen = secure.getPeerCertificate()?.fingerprint256;
      if (seen) then(seen);
      else fail(new Error('the peer has shown no certificate'));
    });
  }

  /** Delivers the first `length` bytes of a buffer that the next read overwrites. */
  deliver(buffer: Uint8Array, length: number): void {
    const events = this.#events;
    if (length >= borrowedBytesMin && events?.borrowed) events.borrowed(buffer.subarray(0, length));
    else events?.received(slab.copyRange(buffer, 0, length));
  }

  write(buffers: readonly Uint8Array[]): boolean {
    const socket = this.#socket;
    if (this.#ended || this.#over) return false;
    if (buffers.length === 1) {
      socket.write(buffers[0]!);
    } else {
      socket.cork();
      for (const buffer of buffers) socket.write(buffer);
      socket.uncork();
    }
    const waiting = socket.writableLength;
    if (waiting > this.#bufferedBytesMax) {
      this.#error ??= new QuorateError(
        'send-buffer-full',
        `the peer is reading too slowly: ${waiting} bytes are buffered`,
        { details: { bufferedBytesMax: this.#bufferedBytesMax } },
      );
      this.#over = true;
      socket.destroy();
      return false;
    }
    this.#full ||= waiting >= this.#highWaterBytes;
    return !this.#full;
  }

  end(): void {
    if (this.#ended || this.#over) return;
    this.#ended = true;
    this.#socket.end();
  }

  destroy(): void {
    if (this.#over) return;
    this.#over = true;
    this.#socket.destroy();
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }
}

/** The peer's address, as far as it is known. */
export function remoteOf(socket: net.Socket): Address {
  return { host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 };
}

/** The certificate that the peer presented. */
export function certificateOf(socket: TLSSocket): PeerCertificate | null {
  const shown = socket.getPeerCertificate();
  // Without a certificate Node gives an empty object.
  if (shown?.fingerprint256 === undefined) return null;
  const commonName: string | string[] | undefined = shown.subject?.CN;
  const [names, addresses] = alternativeNames(shown.subjectaltname ?? '');
  return {
    commonName: Array.isArray(commonName) ? (commonName[0] ?? '') : (commonName ?? ''),
    names,
    addresses,
    usages: shown.ext_key_usage ?? [],
    fingerprint: shown.fingerprint256,
  };
}

/**
 * Parses Node's text form: `DNS:a, IP Address:127.0.0.1`. A name with a comma, a quote or the like
 * is a JSON string (CVE-2021-44532). It cannot be a host name, so it is skipped.
 */
function alternativeNames(text: string): [names: string[], addresses: string[]] {
  const names: string[] = [];
  const addresses: string[] = [];
  for (const [, kind, value] of text.matchAll(/([A-Za-z ]+):("(?:[^"\\]|\\.)*"|[^,]*)(?:, |$)/g)) {
    if (value!.startsWith('"')) continue;
    if (kind === 'DNS') names.push(value!);
    if (kind === 'IP Address') addresses.push(value!);
  }
  return [names, addresses];
}
