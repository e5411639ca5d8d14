/**
 * The server side of an HTTP/2 connection (RFC 9113): it turns bytes into requests, and responses
 * into bytes. It has no socket and no timer; its driver provides both.
 *
 * It is optimized for gRPC, which means many short requests with similar headers. Headers are
 * therefore cached by their bytes, and each event loop turn makes one write.
 *
 * A stream error ends that stream. An error that leaves the two sides with different tables,
 * windows or streams ends the connection (section 5.4), and everything received after it is
 * ignored.
 *
 *
 * Length: one dispatch with a method for each frame type, meant to be read alongside section 6.
 */

import { ChurnMap } from '../base/churn-map.ts';
import { joinBytes } from '../base/join-bytes.ts';
import type { HttpHeaders, HttpLimits } from '../ports/http.ts';
import { Abuse, assuredStreams, listenerStreamsMax } from './abuse.ts';
import { type FieldBlock, FieldDecoder } from './field-decoder.ts';
import {
  frameBytesMax,
  frameFlags,
  frameHeadBytes,
  frameTypes,
  preface,
  type Reason,
  readUint31,
  readUint32,
  reasons,
  settingIds,
  windowBytesDefault,
  windowBytesMax,
} from './frame.ts';
import { HeaderCache } from './header-cache.ts';
import { Outgoing } from './outgoing.ts';
import { areTrailers } from './request-head.ts';
import { ResponseSender } from './response-sender.ts';
import { ServerStream, type StreamOwner, type StreamPeer } from './server-stream.ts';

/** The connection's receive window: the most unconsumed data that one client may send. */
const connectionWindowBytes = 4 * 1024 * 1024;
const streamWindowBytes = 1024 * 1024;
/**
 * How many streams that we reset are remembered, since the client may still send frames on them.
 */
const brokenOffMax = 10_000;
/** The size limit of an encoded block relative to the header limit. Huffman coding can expand. */
const blockBytesPerHeaderByte = 2;
/** The most frames that one header block may span. */
const blockFramesMax = 32;

const nothing = new Uint8Array(0);

/** The owner of the connection's socket and timers. */
export interface ConnectionHost {
  /** Delivers a request. The host must subscribe to its events before returning. */
  exchange(stream: ServerStream): void;
  /** Signals that there is output to fetch with `take()`. */
  wake(): void;
  nowMs(): number;
  /** The client has acknowledged our ping. */
  pinged(): void;
  /** The connection is finished: write the remaining output, then close the socket. */
  over(): void;
}

/** What the connections of one listener share. */
export interface ListenerLoad {
  streams: number;
}

export class ServerConnection implements StreamOwner {
  readonly peer: StreamPeer;
  readonly #limits: Required<HttpLimits>;
  readonly #host: ConnectionHost;
  readonly #decoder: FieldDecoder;
  readonly #abuse: Abuse;
  readonly #load: ListenerLoad;
  readonly #out = new Outgoing();
  readonly #sender: ResponseSender;
  readonly #heads = new HeaderCache();
  readonly #streams = new ChurnMap<number, ServerStream>();
  readonly #brokenOff = new Set<number>();
  #state: 'preface' | 'settings' | 'open' | 'over' = 'preface';
  /** The buffered bytes of an incomplete frame. */
  #rest: Uint8Array = nothing;
  #lastStream = 0;
  #initialWindowBytes = windowBytesDefault;
  #receiveWindowBytes = windowBytesDefault;
  #untoldBytes = 0;
  #block: { stream: number; endStream: boolean; frames: number; parts: Uint8Array[] } | undefined;
  #goingAway = false;
  #writes = 0;

  constructor(
    host: ConnectionHost,
    init: {
      readonly peer: StreamPeer;
      readonly limits: Required<HttpLimits>;
      readonly load?: ListenerLoad;
    },
  ) {
    const { peer, limits, load = { streams: 0 } } = init;
    this.#load = load;
    this.peer = peer;
    this.#host = host;
    this.#limits = limits;
    this.#decoder = new FieldDecoder(limits.headerBytesMax);
    this.#abuse = new Abuse(limits.pingIntervalMsMin);
    const sending = { wake: () => host.wake(), answered: this.#answered };
    this.#sender = new ResponseSender(sending, { out: this.#out, abuse: this.#abuse });
    this.#out.settings([
      [settingIds.streamsMax, limits.streamsMax],
      [settingIds.initialWindowBytes, streamWindowBytes],
      [settingIds.headerListBytesMax, limits.headerBytesMax],
    ]);
    this.#untoldBytes = connectionWindowBytes - windowBytesDefault;
    this.#notify();
  }

  get bufferedBytesMax(): number {
    return this.#limits.bufferedBytesMax;
  }

  /** Processes received bytes and takes ownership of them. */
  receive(bytes: Uint8Array): void {
    const all = this.#rest.length > 0 ? joinBytes([this.#rest, bytes]) : bytes;
    let at = this.#state === 'preface' ? this.#preface(all) : 0;
    while (
      this.#state !== 'over' &&
      this.#state !== 'preface' &&
      all.length - at >= frameHeadBytes
    ) {
      const length = (all[at]! << 16) | (all[at + 1]! << 8) | all[at + 2]!;
      if (length > frameBytesMax) {
        this.#fail(reasons.frameSize, 'frame exceeds the maximum size');
        break;
      }
      if (all.length - at < frameHeadBytes + length) break;
      const payload = all.subarray(at + frameHeadBytes, at + frameHeadBytes + length);
      this.#frame(all[at + 3]!, all[at + 4]!, readUint31(all, at + 5), payload);
      at += frameHeadBytes + length;
    }
    this.#rest = this.#state === 'over' ? nothing : all.subarray(at);
  }

  /** Returns the pending output. */
  take(): Uint8Array[] {
    this.#writes++;
    return this.#out.take();
  }

  /** Sets whether the socket has backpressure, during which body data is held back. */
  congested(is: boolean): void {
    this.#sender.congested(is);
  }

  ping(): void {
    this.#out.ping(new Uint8Array(8), false);
    this.#host.wake();
  }

  /**
   * Sends a graceful GOAWAY. Streams that the client opened before seeing it are still served. All
   * of them have arrived once it acknowledges the ping sent after the GOAWAY (section 6.8).
   */
  announceEnd(): void {
    if (this.#state === 'over') return;
    this.#out.goAway(windowBytesMax, reasons.none, '');
    this.ping();
  }

  /** Finishes the open streams, then ends the connection. */
  finish(): void {
    if (this.#goingAway || this.#state === 'over') return;
    this.#goingAway = true;
    this.#out.goAway(this.#lastStream, reasons.none, '');
    this.#host.wake();
    this.#endIfDone();
  }

  /** Called when the socket has closed. */
  lost(): void {
    this.#state = 'over';
    for (const stream of this.#streams.values()) {
      stream.close(false);
      this.#sender.forget(stream);
    }
    this.#load.streams -= this.#streams.size;
    this.#streams.clear();
  }

  // The methods below are called by this connection's streams.

  sendFields(stream: ServerStream, status: number, headers: HttpHeaders, last: boolean): void {
    stream.respondedInWrite = this.#writes;
    this.#sender.fields(stream, status, headers, last);
  }

  pump(stream: ServerStream): void {
    this.#sender.pump(stream);
  }

  taken(stream: ServerStream, bytes: number): void {
    this.#takenOf(bytes);
    if (stream.ended || stream.closed) return;
    stream.untoldBytes += bytes;
    if (stream.untoldBytes < streamWindowBytes / 2) return;
    this.#out.windowUpdate(stream.id, stream.untoldBytes);
    stream.receiveWindowBytes += stream.untoldBytes;
    stream.untoldBytes = 0;
    this.#host.wake();
  }

  reset(stream: ServerStream, reason: Reason): void {
    this.#resetId(stream.id, reason);
    this.#close(stream, false);
  }

  // The methods below handle incoming frames.

  #preface(bytes: Uint8Array): number {
    const { length } = preface;
    for (let at = 0; at < Math.min(length, bytes.length); at++) {
      if (bytes[at] !== preface.charCodeAt(at)) {
        this.#fail(reasons.protocol, 'invalid HTTP/2 connection preface');
        return 0;
      }
    }
    if (bytes.length < length) return 0;
    this.#state = 'settings';
    this.#host.wake();
    return length;
  }

  /** Looks up an open stream. */
  #stream(id: number): ServerStream | undefined {
    return this.#streams.get(id);
  }

  #frame(type: number, flags: number, id: number, payload: Uint8Array): void {
    if (this.#state === 'settings') {
      if (type !== frameTypes.settings || (flags & frameFlags.ack) !== 0) {
        return this.#fail(reasons.protocol, 'the first frame must be SETTINGS');
      }
      this.#state = 'open';
    }
    // No other frame may interrupt a header block (section 4.3).
    if (this.#block !== undefined) {
      const continues = type === frameTypes.continuation && id === this.#block.stream;
      if (!continues) return this.#fail(reasons.protocol, 'expected a CONTINUATION frame');
      return this.#continuation(flags, payload);
    }
    const useful =
      type === frameTypes.headers ||
      (type === frameTypes.data && payload.length > 0) ||
      (type === frameTypes.reset && this.#stream(id) !== undefined);
    if (useful) this.#abuse.useful();
    else if (this.#abuse.idle(this.#host.nowMs()))
      return this.#fail(reasons.calm, 'too_many_idle_frames');
    if (type === frameTypes.data) this.#data(flags, id, payload);
    else if (type === frameTypes.headers) this.#headers(flags, id, payload);
    else if (type === frameTypes.priority) this.#priority(id, payload);
    else if (type === frameTypes.reset) this.#resetFrame(id, payload);
    else if (type === frameTypes.settings) this.#settings(flags, id, payload);
    else if (type === frameTypes.ping) this.#ping(flags, id, payload);
    else if (type === frameTypes.goAway) this.#goAway(id, payload);
    else if (type === frameTypes.windowUpdate) this.#windowUpdate(id, payload);
    else if (type === frameTypes.pushPromise)
      this.#fail(reasons.protocol, 'clients must not send PUSH_PROMISE');
    else if (type === frameTypes.continuation) {
      this.#fail(reasons.protocol, 'CONTINUATION without a preceding HEADERS frame');
    }
    // Unknown frame types are ignored (section 5.5).
  }

  #data(flags: number, id: number, payload: Uint8Array): void {
    this.#receiveWindowBytes -= payload.length;
    if (this.#receiveWindowBytes < 0) {
      return this.#fail(reasons.flowControl, 'connection flow-control window exceeded');
    }
    const stream = this.#stream(id);
    if (stream === undefined) return this.#strayData(id, payload);
    if (stream.ended) return this.#reject(stream, reasons.streamClosed, payload);
    stream.receiveWindowBytes -= payload.length;
    if (stream.receiveWindowBytes < 0) return this.#reject(stream, reasons.flowControl, payload);
    const body = unpadded(flags, payload, 0);
    if (body === undefined) return this.#fail(reasons.protocol, 'padding exceeds the frame length');
    if (payload.length > body.length) this.taken(stream, payload.length - body.length);
    if (!stream.receive(body)) return this.#reject(stream, reasons.protocol, body);
    if ((flags & frameFlags.endStream) !== 0 && !stream.closed) this.#ended(stream);
  }

  /** Data for a stream that we reset is discarded without an error. */
  #strayData(id: number, { length }: Uint8Array): void {
    this.#takenOf(length);
    if (id === 0 || id > this.#lastStream) {
      this.#fail(reasons.protocol, 'DATA frame on an idle stream or stream 0');
    } else if (!this.#brokenOff.has(id)) {
      this.#fail(reasons.streamClosed, 'frame received after END_STREAM');
    }
  }

  #headers(flags: number, id: number, payload: Uint8Array): void {
    if (id % 2 === 0) return this.#fail(reasons.protocol, 'client stream ids must be odd');
    const priorityBytes = (flags & frameFlags.priority) !== 0 ? 5 : 0;
    const block = unpadded(flags, payload, priorityBytes);
    if (block === undefined)
      return this.#fail(reasons.protocol, 'padding exceeds the frame length');
    // A stream must not depend on itself.
    const selfish = priorityBytes > 0 && dependency(flags, payload) === id;
    if (selfish) return this.#fail(reasons.protocol, 'a stream must not depend on itself');
    const endStream = (flags & frameFlags.endStream) !== 0;
    // Fast path: nearly all header blocks fit in one frame.
    if ((flags & frameFlags.endHeaders) !== 0) return this.#onHeaderBlock(id, block, endStream);
    this.#block = { stream: id, endStream, frames: 0, parts: [] };
    this.#continuation(flags, block);
  }

  #continuation(flags: number, payload: Uint8Array): void {
    const block = this.#block!;
    block.parts.push(payload);
    block.frames++;
    const bytes = block.parts.reduce((sum, { length }) => sum + length, 0);
    if (
      bytes > blockBytesPerHeaderByte * this.#limits.headerBytesMax ||
      block.frames > blockFramesMax
    ) {
      return this.#fail(reasons.calm, 'too_many_header_bytes');
    }
    if ((flags & frameFlags.endHeaders) === 0) return;
    this.#block = undefined;
    this.#onHeaderBlock(block.stream, joinBytes(block.parts), block.endStream);
  }

  #onHeaderBlock(id: number, block: Uint8Array, endStream: boolean): void {
    if (block.length > blockBytesPerHeaderByte * this.#limits.headerBytesMax) {
      return this.#fail(reasons.calm, 'too_many_header_bytes');
    }
    let fields: FieldBlock;
    try {
      fields = this.#decoder.decode(block);
    } catch (error) {
      return this.#fail(reasons.compression, (error as Error).message);
    }
    const stream = this.#stream(id);
    if (stream !== undefined) this.#trailers(stream, fields, endStream);
    else if (id > this.#lastStream) this.#request(id, fields, endStream);
    else if (!this.#brokenOff.has(id)) {
      this.#fail(reasons.streamClosed, 'frame received after END_STREAM');
    }
  }

  #request(id: number, fields: FieldBlock, endStream: boolean): void {
    this.#lastStream = id;
    // The client may have opened the stream before it saw our GOAWAY.
    if (this.#goingAway) return this.#resetId(id, reasons.refused);
    const isCrowded =
      this.#streams.size >= assuredStreams && this.#load.streams >= listenerStreamsMax;
    if (isCrowded || this.#streams.size >= this.#limits.streamsMax) {
      this.#resetId(id, reasons.refused);
      if (this.#abuse.refused(this.#host.nowMs())) this.#tooManyResets();
      return;
    }
    const head = this.#heads.read(fields.fields);
    if (head === undefined && !fields.tooMany) {
      this.#resetId(id, reasons.protocol);
      return this.#broken();
    }
    const { request, bodyBytes } = head ?? { request: tooLong, bodyBytes: -1 };
    const stream = new ServerStream(this, {
      id,
      request,
      beganMs: this.#host.nowMs(),
      bodyBytes,
      sendWindowBytes: this.#initialWindowBytes,
      receiveWindowBytes: streamWindowBytes,
    });
    this.#streams.set(id, stream);
    this.#load.streams++;
    // Set first, so that an immediate response does not reset an already complete request.
    stream.ended = endStream;
    if (fields.tooMany) stream.respondOnly(431, tooLongAnswer);
    else this.#host.exchange(stream);
    if (endStream && !stream.closed) this.#ended(stream);
  }

  #trailers(stream: ServerStream, { fields, tooMany }: FieldBlock, endStream: boolean): void {
    if (stream.ended) return this.#reject(stream, reasons.streamClosed, nothing);
    if (!endStream || tooMany || !areTrailers(fields)) {
      return this.#reject(stream, reasons.protocol, nothing);
    }
    this.#ended(stream);
  }

  #priority(id: number, payload: Uint8Array): void {
    if (id === 0) return this.#fail(reasons.protocol, 'PRIORITY frame on stream 0');
    const stream = this.#stream(id);
    const selfish = payload.length === 5 && readUint31(payload, 0) === id;
    if (payload.length === 5 && !selfish) return;
    const reason = selfish ? reasons.protocol : reasons.frameSize;
    if (stream !== undefined) return this.#reject(stream, reason, nothing);
    // An idle stream cannot be reset, so this is a connection error.
    if (id > this.#lastStream) this.#fail(reason, 'invalid PRIORITY frame');
    else this.#resetId(id, reason);
  }

  #resetFrame(id: number, payload: Uint8Array): void {
    if (payload.length !== 4)
      return this.#fail(reasons.frameSize, 'RST_STREAM payload must be 4 bytes');
    if (id === 0 || id > this.#lastStream) {
      return this.#fail(reasons.protocol, 'RST_STREAM frame on an idle stream or stream 0');
    }
    const stream = this.#stream(id);
    if (stream === undefined) return;
    this.#close(stream, stream.answered && readUint32(payload, 0) === reasons.none);
    // A client that waits for the response costs no more than one that makes ordinary calls.
    if (stream.respondedInWrite < this.#writes) return;
    const { beganMs } = stream;
    const later = (this.#lastStream - id) / 2;
    if (this.#abuse.brokenOff(this.#host.nowMs(), { beganMs, later })) this.#tooManyResets();
  }

  #settings(flags: number, id: number, payload: Uint8Array): void {
    if (id !== 0) return this.#fail(reasons.protocol, 'SETTINGS must be sent on stream 0');
    const ack = (flags & frameFlags.ack) !== 0;
    if (payload.length % 6 !== 0 || (ack && payload.length > 0)) {
      return this.#fail(reasons.frameSize, 'invalid SETTINGS frame length');
    }
    if (ack) return;
    for (let at = 0; at < payload.length; at += 6) {
      this.#setting((payload[at]! << 8) | payload[at + 1]!, readUint32(payload, at + 2));
    }
    if (this.#state === 'over') return;
    this.#out.frame(frameTypes.settings, frameFlags.ack, 0, nothing);
    this.#host.wake();
    this.#sender.pumpAll();
  }

  #setting(id: number, value: number): void {
    if (id === settingIds.enablePush && value > 1)
      this.#fail(reasons.protocol, 'SETTINGS_ENABLE_PUSH must be 0 or 1');
    if (id === settingIds.frameBytesMax && (value < frameBytesMax || value > 2 ** 24 - 1)) {
      this.#fail(reasons.protocol, 'invalid SETTINGS_MAX_FRAME_SIZE');
    }
    if (id === settingIds.headerTableBytes) this.#sender.tableChanged();
    if (id !== settingIds.initialWindowBytes) return;
    if (value > windowBytesMax)
      return this.#fail(reasons.flowControl, 'flow-control window exceeds the maximum');
    // This visits every stream, so a client with many may not do it often.
    if (this.#streams.size > assuredStreams) this.#broken();
    const change = value - this.#initialWindowBytes;
    this.#initialWindowBytes = value;
    for (const stream of this.#streams.values()) {
      stream.sendWindowBytes += change;
      if (stream.sendWindowBytes > windowBytesMax) {
        return this.#fail(reasons.flowControl, 'flow-control window exceeds the maximum');
      }
    }
  }

  #ping(flags: number, id: number, payload: Uint8Array): void {
    if (id !== 0) return this.#fail(reasons.protocol, 'PING must be sent on stream 0');
    if (payload.length !== 8) return this.#fail(reasons.frameSize, 'PING payload must be 8 bytes');
    if ((flags & frameFlags.ack) !== 0) return this.#host.pinged();
    this.#out.ping(payload, true);
    this.#host.wake();
    // Without this limit, pings still count as frames without effect.
    const isLimited = this.#limits.limitsSecurePings || !this.peer.secure;
    if (isLimited && this.#abuse.pinged(this.#host.nowMs(), this.#streams.size)) {
      this.#fail(reasons.calm, 'too_many_pings');
    }
  }

  /** A client's GOAWAY needs no action: it just opens no more streams. */
  #goAway(id: number, payload: Uint8Array): void {
    if (id !== 0) this.#fail(reasons.protocol, 'GOAWAY must be sent on stream 0');
    else if (payload.length < 8) this.#fail(reasons.frameSize, 'GOAWAY frame is too short');
  }

  #windowUpdate(id: number, payload: Uint8Array): void {
    if (payload.length !== 4)
      return this.#fail(reasons.frameSize, 'WINDOW_UPDATE payload must be 4 bytes');
    const bytes = readUint31(payload, 0);
    if (id === 0) {
      if (bytes === 0) return this.#fail(reasons.protocol, 'WINDOW_UPDATE increment must not be 0');
      if (!this.#sender.widen(bytes))
        this.#fail(reasons.flowControl, 'flow-control window exceeds the maximum');
      return;
    }
    if (id > this.#lastStream)
      return this.#fail(reasons.protocol, 'WINDOW_UPDATE frame on an idle stream');
    const stream = this.#stream(id);
    if (stream === undefined) return;
    if (bytes === 0) return this.#reject(stream, reasons.protocol, nothing);
    stream.sendWindowBytes += bytes;
    if (stream.sendWindowBytes > windowBytesMax) {
      return this.#reject(stream, reasons.flowControl, nothing);
    }
    this.#sender.pump(stream);
    stream.relieve();
  }

  // The methods below close streams and the connection.

  #ended(stream: ServerStream): void {
    if (!stream.receiveEnd()) return this.#reject(stream, reasons.protocol, nothing);
    if (stream.answered) this.#close(stream, true);
  }

  readonly #answered = (stream: ServerStream): void => {
    stream.answered = true;
    // The rest of the request is not needed, so tell the client to stop sending.
    if (!stream.ended) this.#resetId(stream.id, reasons.none);
    this.#close(stream, true);
  };

  #close(stream: ServerStream, whole: boolean): void {
    if (this.#streams.take(stream.id) !== undefined) this.#load.streams--;
    this.#sender.forget(stream);
    stream.close(whole);
    this.#endIfDone();
  }

  /** Handles a client error that affects only this stream. */
  #reject(stream: ServerStream, reason: Reason, unread: Uint8Array): void {
    this.#takenOf(unread.length);
    this.reset(stream, reason);
    this.#broken();
  }

  #resetId(id: number, reason: Reason): void {
    this.#out.reset(id, reason);
    this.#host.wake();
    this.#brokenOff.add(id);
    if (this.#brokenOff.size <= brokenOffMax) return;
    for (const oldest of this.#brokenOff) {
      this.#brokenOff.delete(oldest);
      break;
    }
  }

  #broken(): void {
    if (this.#abuse.broken(this.#host.nowMs())) this.#tooManyResets();
  }

  #tooManyResets(): void {
    this.#fail(reasons.calm, 'too_many_resets');
  }

  #fail(reason: Reason, why: string): void {
    if (this.#state === 'over') return;
    this.#out.goAway(this.#lastStream, reason, why);
    this.#host.wake();
    this.lost();
    this.#host.over();
  }

  #endIfDone(): void {
    if (!this.#goingAway || this.#streams.size > 0 || this.#state === 'over') return;
    this.#state = 'over';
    this.#host.over();
  }

  #takenOf(bytes: number): void {
    this.#untoldBytes += bytes;
    if (this.#untoldBytes >= connectionWindowBytes / 2) this.#notify();
  }

  #notify(): void {
    this.#out.windowUpdate(0, this.#untoldBytes);
    this.#receiveWindowBytes += this.#untoldBytes;
    this.#untoldBytes = 0;
    this.#host.wake();
  }
}

const tooLong = { version: 2, method: '', path: '', authority: '', headers: {} } as const;
const tooLongAnswer = {};

/** Strips padding and priority from a payload. Returns undefined if they exceed its length. */
function unpadded(flags: number, payload: Uint8Array, skip: number): Uint8Array | undefined {
  const padded = (flags & frameFlags.padded) !== 0;
  const from = skip + (padded ? 1 : 0);
  const to = payload.length - (padded ? (payload[0] ?? 0) : 0);
  if (from > to) return undefined;
  return from === 0 && to === payload.length ? payload : payload.subarray(from, to);
}

/** Reads the id of the stream that this one depends on. */
function dependency(flags: number, payload: Uint8Array): number {
  return readUint31(payload, (flags & frameFlags.padded) !== 0 ? 1 : 0);
}
