/**
 * Sends responses: headers immediately, and bodies as the flow-control windows (RFC 9113, section
 * 5.2) and the socket allow. Blocked streams resume round-robin, one frame each, so a long response
 * does not delay short ones.
 */
import type { HttpHeaders } from '../ports/http.ts';
import type { Abuse } from './abuse.ts';
import { encodeFields } from './field-encoder.ts';
import {
  frameBytesMax,
  frameFlags,
  frameTypes,
  windowBytesDefault,
  windowBytesMax,
} from './frame.ts';
import type { Outgoing } from './outgoing.ts';
import type { ServerStream } from './server-stream.ts';

/** With so much on its way, bodies wait in their streams. */
const outgoingBytesHigh = 4 * 1024 * 1024;

const nothing = new Uint8Array(0);

/** What answers need of their connection. */
export interface SenderHost {
  /** There is something to be written. */
  wake(): void;
  /** An answer has been sent to its end. */
  answered(stream: ServerStream): void;
}

export class ResponseSender {
  readonly #host: SenderHost;
  readonly #out: Outgoing;
  readonly #abuse: Abuse;
  /** Streams with bytes that wait for the connection's window, or for the socket. */
  readonly #waiting = new Set<ServerStream>();
  /** Those that wait are having their turns. */
  #inTurns = false;
  /** What the client has room for, on all streams together. */
  #windowBytes = windowBytesDefault;
  #congested = false;
  /** The client has made its table smaller: the next block must say that it was heard. */
  #tableToEmpty = false;

  constructor(host: SenderHost, { out, abuse }: { readonly out: Outgoing; readonly abuse: Abuse }) {
    this.#host = host;
    this.#out = out;
    this.#abuse = abuse;
  }

  /** Whether the socket has taken what was written. While it has not, bodies wait. */
  congested(is: boolean): void {
    this.#congested = is;
    if (!is) this.pumpAll();
  }

  /** The client has changed the size of its table of fields. */
  tableChanged(): void {
    this.#tableToEmpty = true;
  }

  /** The client has room for more, on all streams together; false where that is more than may be. */
  widen(bytes: number): boolean {
    this.#windowBytes += bytes;
    if (this.#windowBytes > windowBytesMax) return false;
    this.pumpAll();
    return true;
  }

  /** Sends header fields; with `last` they end the answer. */
  fields(stream: ServerStream, status: number, headers: HttpHeaders, last: boolean): void {
    this.#abuse.answered();
    let block = encodeFields(status, headers);
    if (this.#tableToEmpty) {
      this.#tableToEmpty = false;
      block = Uint8Array.of(0x20, ...block);
    }
    let flags: number = last ? frameFlags.endStream : 0;
    let type: number = frameTypes.headers;
    for (; block.length > frameBytesMax; block = block.subarray(frameBytesMax)) {
      this.#out.frame(type, flags, stream.id, block.subarray(0, frameBytesMax));
      type = frameTypes.continuation;
      flags = 0;
    }
    this.#out.frame(type, flags | frameFlags.endHeaders, stream.id, block);
    this.#host.wake();
    if (last) this.#host.answered(stream);
  }

  /** Sends what there is room for of what a stream has waiting, and then the end if it was said. */
  pump(stream: ServerStream): void {
    // While others have their turns, this one waits for its own.
    if (this.#inTurns && stream.waits) {
      this.#waiting.add(stream);
      return;
    }
    while (stream.waits && this.#hasRoom && stream.sendWindowBytes > 0) this.#sendData(stream);
    this.#sent(stream);
  }

  /** What waits goes on. Who has had a turn stands behind the others, now and the next time. */
  pumpAll(): void {
    if (this.#waiting.size === 0 || this.#inTurns) return;
    this.#inTurns = true;
    try {
      for (const stream of this.#waiting) {
        if (!this.#hasRoom) break;
        if (stream.sendWindowBytes <= 0) continue;
        this.#waiting.delete(stream);
        this.#sendData(stream);
        this.#sent(stream);
        stream.relieve();
      }
    } finally {
      this.#inTurns = false;
    }
  }

  /** The stream is over: nothing more of it is sent. */
  forget(stream: ServerStream): void {
    this.#waiting.delete(stream);
  }

  /** For any stream. */
  get #hasRoom(): boolean {
    return !this.#congested && this.#windowBytes > 0 && this.#out.bytes < outgoingBytesHigh;
  }

  /** One frame of what waits. */
  #sendData(stream: ServerStream): void {
    const room = Math.min(this.#windowBytes, stream.sendWindowBytes, frameBytesMax);
    const bytes = stream.next(room);
    this.#windowBytes -= bytes.length;
    stream.sendWindowBytes -= bytes.length;
    this.#out.frame(frameTypes.data, 0, stream.id, bytes);
    this.#abuse.useful();
    this.#abuse.answered();
    this.#host.wake();
  }

  /** As much as could be sent has been: what is left waits, or else the end is sent. */
  #sent(stream: ServerStream): void {
    if (stream.waits) this.#waiting.add(stream);
    else this.#waiting.delete(stream);
    const end = stream.endToSend;
    if (end === undefined) return;
    if (end.trailers !== undefined) return this.fields(stream, 0, end.trailers, true);
    this.#out.frame(frameTypes.data, frameFlags.endStream, stream.id, nothing);
    this.#host.wake();
    this.#host.answered(stream);
  }
}
