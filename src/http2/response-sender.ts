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

/** Above this many queued bytes, body data stays buffered in its stream. */
const outgoingBytesHigh = 4 * 1024 * 1024;

const nothing = new Uint8Array(0);

/** What the sender needs from its connection. */
export interface SenderHost {
  /** Signals that there is output to write. */
  wake(): void;
  /** Called when a response has been sent completely. */
  answered(stream: ServerStream): void;
}

export class ResponseSender {
  readonly #host: SenderHost;
  readonly #out: Outgoing;
  readonly #abuse: Abuse;
  /** Streams blocked on the connection window or the socket. */
  readonly #waiting = new Set<ServerStream>();
  /** Whether a round-robin pass over the blocked streams is in progress. */
  #inTurns = false;
  /** The connection-level send window. */
  #windowBytes = windowBytesDefault;
  #congested = false;
  /** The client shrank its HPACK table, so the next header block must start with a size update. */
  #tableToEmpty = false;

  constructor(host: SenderHost, { out, abuse }: { readonly out: Outgoing; readonly abuse: Abuse }) {
    this.#host = host;
    this.#out = out;
    this.#abuse = abuse;
  }

  /** Sets whether the socket has backpressure, during which body data is held back. */
  congested(is: boolean): void {
    this.#congested = is;
    if (!is) this.pumpAll();
  }

  /** Called when the client changes its HPACK table size. */
  tableChanged(): void {
    this.#tableToEmpty = true;
  }

  /** Grows the connection window. Returns false if it would overflow. */
  widen(bytes: number): boolean {
    this.#windowBytes += bytes;
    if (this.#windowBytes > windowBytesMax) return false;
    this.pumpAll();
    return true;
  }

  /** Sends a header block. With `last`, it ends the response. */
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

  /** Sends as much queued data as the windows allow, then ends the response if it is complete. */
  pump(stream: ServerStream): void {
    // During a round-robin pass, the stream waits for its turn.
    if (this.#inTurns && stream.waits) {
      this.#waiting.add(stream);
      return;
    }
    while (stream.waits && this.#canSend() && stream.sendWindowBytes > 0) this.#sendData(stream);
    this.#sent(stream);
  }

  /** Resumes blocked streams. Each moves to the back of the queue after its turn. */
  pumpAll(): void {
    if (this.#waiting.size === 0 || this.#inTurns) return;
    this.#inTurns = true;
    try {
      for (const stream of this.#waiting) {
        if (!this.#canSend()) break;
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

  /** Removes a closed stream from the queue. */
  forget(stream: ServerStream): void {
    this.#waiting.delete(stream);
  }

  /** Whether the connection can send any body data. */
  #canSend(): boolean {
    return !this.#congested && this.#windowBytes > 0 && this.#out.bytes < outgoingBytesHigh;
  }

  /** Sends one DATA frame from the stream's queue. */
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

  /** After sending, requeues a stream that has data left, or else ends its response if complete. */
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
