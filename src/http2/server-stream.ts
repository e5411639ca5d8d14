/**
 * One stream of a connection: a request and its response (RFC 9113, sections 5.1 and 5.2).
 *
 * Invariants: nothing is sent beyond the client's window, or after the end of the response. The
 * client's window is replenished only once its data has been consumed, so at most one window of
 * data is buffered here. `closed` is called exactly once, as the last event.
 */
import { assert } from '../base/assert.ts';
import type {
  ExchangeEvents,
  HttpExchange,
  HttpHeaders,
  HttpRequest,
  ResetReason,
} from '../ports/http.ts';
import type { Address, PeerCertificate } from '../ports/streams.ts';
import { type Reason, reasons } from './frame.ts';

/** The high-water mark, above which the writer is asked to wait. */
const writtenBytesHigh = 65_536;

/** The remote end of the connection. */
export interface StreamPeer {
  readonly remote: Address;
  readonly secure: boolean;
  readonly certificate: PeerCertificate | null;
}

/** What a stream needs from its connection. */
export interface StreamOwner {
  readonly peer: StreamPeer;
  /** A client that leaves more than this unread is too slow: its stream is reset. */
  readonly bufferedBytesMax: number;
  /** Sends a header block. With `last`, it ends the response. */
  sendFields(stream: ServerStream, status: number, headers: HttpHeaders, last: boolean): void;
  /** Sends as much queued data as the windows allow, then ends the response if it is complete. */
  pump(stream: ServerStream): void;
  /** Reports request body bytes as consumed or discarded. */
  taken(stream: ServerStream, bytes: number): void;
  /** Resets a stream. */
  reset(stream: ServerStream, reason: Reason): void;
}

export class ServerStream implements HttpExchange {
  readonly id: number;
  readonly request: HttpRequest;
  readonly beganMs: number;
  readonly #host: StreamOwner;
  #events: ExchangeEvents | undefined;

  // Response state.
  /** The send window. It can be negative after the client lowers the initial window size. */
  sendWindowBytes: number;
  #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  /** The trailers, set once the handler has ended the response. */
  #end: { readonly trailers: HttpHeaders | undefined } | undefined;
  #responded = false;
  #full = false;
  /** The number of the connection's write that carries the response headers. */
  respondedInWrite = Infinity;
  /** Whether the response has been sent completely. */
  answered = false;

  // Request state.
  receiveWindowBytes: number;
  /** Bytes consumed but not yet acknowledged with WINDOW_UPDATE. */
  untoldBytes = 0;
  /** Declared body bytes that have not arrived yet, or −1 if no length was declared. */
  #bodyBytesLeft: number;
  #paused = false;
  #delivering = false;
  #held: Uint8Array[] = [];
  #heldBytes = 0;
  #endToReport = false;
  /** Whether the client has half-closed the stream. */
  ended = false;
  closed = false;

  constructor(
    host: StreamOwner,
    init: {
      readonly id: number;
      readonly request: HttpRequest;
      readonly beganMs: number;
      readonly bodyBytes: number;
      readonly sendWindowBytes: number;
      readonly receiveWindowBytes: number;
    },
  ) {
    this.#host = host;
    this.id = init.id;
    this.request = init.request;
    this.beganMs = init.beganMs;
    this.#bodyBytesLeft = init.bodyBytes;
    this.sendWindowBytes = init.sendWindowBytes;
    this.receiveWindowBytes = init.receiveWindowBytes;
  }

  get remote(): Address {
    return this.#host.peer.remote;
  }

  get secure(): boolean {
    return this.#host.peer.secure;
  }

  get certificate(): PeerCertificate | null {
    return this.#host.peer.certificate;
  }

  get bufferedBytes(): number {
    return this.#waitingBytes;
  }

  subscribe(events: ExchangeEvents): void {
    assert(this.#events === undefined, 'the HTTP exchange already has a subscriber');
    this.#events = events;
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    this.#deliver();
  }

  respond(status: number, headers: HttpHeaders): void {
    if (this.closed || this.#responded) return;
    this.#responded = true;
    this.#host.sendFields(this, status, headers, false);
  }

  write(bytes: Uint8Array): boolean {
    if (this.closed || this.#end !== undefined) return false;
    // A single write may have any size. The limit applies to the backlog from earlier writes.
    if (this.#waitingBytes > this.#host.bufferedBytesMax) {
      this.reset('calm');
      return false;
    }
    if (bytes.length > 0) {
      // Pushing to an empty array over-allocates, and most responses are a single chunk.
      if (this.#waitingBytes === 0) this.#waiting = [bytes];
      else this.#waiting.push(bytes);
      this.#waitingBytes += bytes.length;
      this.#host.pump(this);
    }
    if (this.#waitingBytes >= writtenBytesHigh) this.#full = true;
    return !this.#full && !this.closed;
  }

  end(trailers?: HttpHeaders): void {
    if (this.closed || this.#end !== undefined) return;
    this.#end = { trailers };
    this.#host.pump(this);
  }

  respondOnly(status: number, headers: HttpHeaders): void {
    if (this.closed || this.#responded) return;
    this.#responded = true;
    this.#end = { trailers: undefined };
    this.#host.sendFields(this, status, headers, true);
  }

  reset(reason: ResetReason): void {
    if (!this.closed) this.#host.reset(this, reasons[reason]);
  }

  // The methods below are called by the connection.

  /** Whether response data is queued. */
  get waits(): boolean {
    return this.#waitingBytes > 0;
  }

  /** Set if the response has ended and no body data remains to be sent. */
  get endToSend(): { readonly trailers: HttpHeaders | undefined } | undefined {
    return this.#waitingBytes === 0 && !this.answered ? this.#end : undefined;
  }

  /** Dequeues the next bytes of the response. */
  next(bytesMax: number): Uint8Array {
    const [first] = this.#waiting;
    assert(first !== undefined, 'expected queued data on the stream');
    const sent = first.length > bytesMax ? first.subarray(0, bytesMax) : first;
    if (sent === first) this.#waiting.shift();
    else this.#waiting[0] = first.subarray(bytesMax);
    this.#waitingBytes -= sent.length;
    return sent;
  }

  /** Signals `drained` once a blocked writer may continue. */
  relieve(): void {
    if (!this.#full || this.#waitingBytes > 0 || this.closed) return;
    this.#full = false;
    this.#events?.drained?.();
  }

  /** Returns false if the body exceeds its declared length. */
  receive(bytes: Uint8Array): boolean {
    if (this.#bodyBytesLeft >= 0) {
      this.#bodyBytesLeft -= bytes.length;
      if (this.#bodyBytesLeft < 0) return false;
    }
    if (bytes.length === 0) return true;
    if (!this.#paused && !this.#delivering && this.#held.length === 0) {
      // Nothing is queued and the stream is not paused, so deliver without buffering.
      this.#delivering = true;
      this.#host.taken(this, bytes.length);
      this.#events?.received(bytes);
      this.#delivering = false;
      return true;
    }
    this.#held.push(bytes);
    this.#heldBytes += bytes.length;
    this.#deliver();
    return true;
  }

  /** Returns false if the body is shorter than its declared length. */
  receiveEnd(): boolean {
    if (this.#bodyBytesLeft > 0) return false;
    this.ended = true;
    this.#endToReport = true;
    this.#deliver();
    return true;
  }

  /** Closes the stream and notifies its listener. */
  close(whole: boolean): void {
    if (this.closed) return;
    this.closed = true;
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#held = [];
    if (this.#heldBytes > 0) this.#host.taken(this, this.#heldBytes);
    this.#heldBytes = 0;
    this.#events?.closed(whole);
  }

  #deliver(): void {
    if (this.#delivering) return;
    this.#delivering = true;
    while (!this.#paused && !this.closed) {
      const bytes = this.#held.shift();
      if (bytes === undefined) break;
      this.#heldBytes -= bytes.length;
      this.#host.taken(this, bytes.length);
      this.#events?.received(bytes);
    }
    this.#delivering = false;
    if (!this.#endToReport || this.#paused || this.closed || this.#held.length > 0) return;
    this.#endToReport = false;
    this.#events?.ended();
  }
}
