/**
 * One end of a simulated stream. Writes are sent up to the flow-control window, which opens as the
 * receiver reads. The rest is buffered here, as with a non-blocking socket.
 */
import { assert } from '../base/assert.ts';
import { type ErrorCode, QuorateError } from '../base/errors.ts';
import {
  type Address,
  bufferedBytesMaxDefault,
  highWaterBytesDefault,
  type PeerCertificate,
  type Stream,
  type StreamEvents,
  type StreamLimits,
} from '../ports/streams.ts';
import { type Host, retransmitMs, type SimNetwork } from './network.ts';
import type { SimProcess } from './sim-process.ts';
import { type StreamChunk, StreamPipe } from './stream-pipe.ts';

/** The flow-control window: how much the kernels on both sides buffer. */
const windowBytes = 256 * 1024;

/** The maximum size of a delivered chunk. */
const chunkBytesMax = 64 * 1024;

/** The probability of a random split, which exposes code that treats a chunk as a message. */
const splitChance = 0.1;

/** The dependencies of one end of a stream. */
export interface StreamEnd {
  readonly network: SimNetwork;
  readonly host: Host;
  readonly process: SimProcess;
  readonly local: Address;
  readonly limits: StreamLimits;
  /** Called once when this end closes. */
  readonly forget: (stream: SimStream) => void;
}

/** See {@link Stream}. */
export class SimStream implements Stream {
  readonly local: Address;
  readonly remote: Address;
  readonly certificate: PeerCertificate | null = null;
  readonly protocol: string | null = null;
  readonly #end: StreamEnd;
  readonly #pipe: StreamPipe;
  readonly #highWaterBytes: number;
  readonly #bufferedBytesMax: number;
  #peer: SimStream | null = null;
  #events: StreamEvents | null = null;
  /** Written but not yet sent. */
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #inFlightBytes = 0;
  #full = false;
  /** Received but not yet delivered to the program. */
  #arrived: StreamChunk[] = [];
  #open = false;
  #paused = false;
  #ending = false;
  #endSent = false;
  #endReceived = false;
  #closed = false;
  #unacknowledgedBytes = 0;
  #ackInFlight = false;

  constructor(end: StreamEnd, other: { readonly host: Host; readonly address: Address }) {
    this.#end = end;
    this.local = end.local;
    this.remote = other.address;
    this.#highWaterBytes = end.limits.highWaterBytes ?? highWaterBytesDefault;
    this.#bufferedBytesMax = end.limits.bufferedBytesMax ?? bufferedBytesMaxDefault;
    assert(
      this.#highWaterBytes >= highWaterBytesDefault &&
        this.#highWaterBytes <= this.#bufferedBytesMax,
      () =>
        `invalid high-water mark of ${this.#highWaterBytes} bytes for a buffer limit of ${this.#bufferedBytesMax}`,
    );
    this.#pipe = new StreamPipe(
      end.network,
      { from: end.host, to: other.host },
      (chunk) => this.#peer!.#arrive(chunk),
      () => this.fail('connection-timeout', 'the peer stopped responding'),
    );
  }

  /** Connects two ends. */
  static join(a: SimStream, b: SimStream): void {
    a.#peer = b;
    b.#peer = a;
  }

  /** Starts delivering events, once the program has the stream and has subscribed. */
  opened(): void {
    assert(this.#events !== null, 'a stream must be subscribed to when it is handed over');
    this.#open = true;
    if (this.#arrived.length > 0) this.resume();
  }

  get over(): boolean {
    return this.#closed;
  }

  get bufferedBytes(): number {
    return this.#queuedBytes;
  }

  subscribe(events: StreamEvents): void {
    assert(this.#events === null, 'the stream already has a subscriber');
    this.#events = events;
  }

  write(buffers: readonly Uint8Array[]): boolean {
    if (this.#closed || this.#ending || !this.#end.process.calls()) return false;
    for (const buffer of buffers) {
      if (buffer.length === 0) continue;
      this.#queue.push(buffer);
      this.#queuedBytes += buffer.length;
    }
    this.#pump();
    if (this.#queuedBytes > this.#bufferedBytesMax) {
      this.#peer!.#resetSoon(this.#end.host);
      this.fail(
        'send-buffer-full',
        `the peer is reading too slowly: ${this.#queuedBytes} bytes are buffered`,
      );
      return false;
    }
    this.#full ||= this.#queuedBytes >= this.#highWaterBytes;
    return !this.#full;
  }

  end(): void {
    if (this.#closed || this.#ending || !this.#end.process.calls()) return;
    this.#ending = true;
    this.#pump();
  }

  destroy(): void {
    if (this.#closed || !this.#end.process.calls()) return;
    this.#closeGracefully();
    this.#notifyClosed(null);
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    if (this.#arrived.length === 0 || this.#closed || !this.#end.process.calls()) return;
    this.#end.process.plan(0, 'stream: resumed', () => this.#deliverArrived());
  }

  /** Closes the stream with an error. */
  fail(code: ErrorCode, message: string): void {
    if (this.#closed) return;
    this.#stop();
    this.#pipe.close();
    this.#notifyClosed(new QuorateError(code, message));
  }

  /** Closes a connection that the OS accepted but the listener rejects. */
  reject(): void {
    if (!this.#closed) this.#closeGracefully();
  }

  /** This end's process was killed, so its OS closes or resets the connection. */
  orphan(): void {
    if (this.#closed) return;
    const { network, host } = this.#end;
    if (network.random.fraction() < 0.5) {
      this.#closeGracefully();
      return;
    }
    this.#stop();
    this.#pipe.close();
    this.#peer!.#resetSoon(host);
  }

  /** This end's machine lost power, so the peer is not notified. */
  vanish(): void {
    if (this.#closed) return;
    this.#stop();
    this.#pipe.close();
  }

  /** Closes this end. Data in flight arrives first, then the end of the stream. */
  #closeGracefully(): void {
    this.#stop();
    if (!this.#endSent) this.#pipe.send(null);
    this.#endSent = true;
  }

  #stop(): void {
    this.#closed = true;
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#arrived = [];
    this.#end.forget(this);
  }

  #notifyClosed(error: QuorateError | null): void {
    this.#end.process.plan(0, 'stream: closed', () => {
      if (this.#open) this.#events?.closed(error);
    });
  }

  /** Sends as much as the window allows, and then the end of the stream if that is pending. */
  #pump(): void {
    while (this.#queue.length > 0 && this.#inFlightBytes < windowBytes) {
      const chunk = this.#nextChunk();
      this.#queuedBytes -= chunk.length;
      this.#inFlightBytes += chunk.length;
      const { network, host } = this.#end;
      const faults = network.faultsBetween(host, this.#peer!.#end.host);
      if (network.happens(faults.resetChance)) {
        this.#peer!.#resetSoon(host);
        this.fail('connection-reset', 'the connection broke');
        return;
      }
      this.#pipe.send(chunk);
    }
    if (this.#ending && !this.#endSent && this.#queue.length === 0) {
      this.#endSent = true;
      this.#pipe.send(null);
      this.#closeIfBothEnded();
    }
  }

  /** The next chunk to send: several buffers coalesced, or part of one. */
  #nextChunk(): Uint8Array {
    const { random } = this.#end.network;
    const limit = random.fraction() < splitChance ? 1 + random.below(1024) : chunkBytesMax;
    const first = this.#queue[0]!;
    if (first.length > limit) {
      this.#queue[0] = first.subarray(limit);
      return first.subarray(0, limit);
    }
    let count = 1;
    let length = first.length;
    for (; count < this.#queue.length; count++) {
      const more = this.#queue[count]!.length;
      if (length + more > limit) break;
      length += more;
    }
    if (count === 1) return this.#queue.shift()!;
    const chunk = new Uint8Array(length);
    let at = 0;
    for (const buffer of this.#queue.splice(0, count)) {
      chunk.set(buffer, at);
      at += buffer.length;
    }
    return chunk;
  }

  /** Receives a chunk from the peer's pipe. */
  #arrive(chunk: StreamChunk): void {
    const { network, host, process } = this.#end;
    if (this.#closed || !process.alive) {
      // The socket is gone, so the OS responds with a reset.
      if (chunk !== null) this.#peer!.#resetSoon(host);
      return;
    }
    const from = this.#peer!.#end.host;
    const content =
      chunk === null ? null : network.deliver(chunk, network.faultsBetween(from, host));
    network.scheduler.note(chunk?.length ?? -1, () => {
      return `stream ${from.name} → ${host.name}, ${chunk === null ? 'end' : `${chunk.length} bytes`}`;
    });
    this.#arrived.push(content);
    process.receive('stream: received', () => this.#deliverArrived());
  }

  /** Delivers received data to the program, unless the stream is paused. */
  #deliverArrived(): void {
    while (this.#open && !this.#paused && !this.#closed && this.#arrived.length > 0) {
      const chunk = this.#arrived.shift()!;
      if (chunk === null) {
        this.#endReceived = true;
        this.#events?.ended?.();
        this.#closeIfBothEnded();
      } else {
        this.#peer!.#acknowledge(chunk.length, this.#end.host);
        this.#events?.received(chunk);
      }
    }
  }

  #closeIfBothEnded(): void {
    if (this.#closed || !this.#endSent || !this.#endReceived) return;
    this.#stop();
    this.#notifyClosed(null);
  }

  /**
   * Opens the window by the bytes that the peer has consumed. If the writer is blocked, the
   * acknowledgement takes a network delay.
   */
  #acknowledge(bytes: number, from: Host): void {
    if (this.#queue.length === 0 && !this.#full) {
      this.#inFlightBytes -= bytes;
      return;
    }
    this.#unacknowledgedBytes += bytes;
    if (this.#ackInFlight) return;
    this.#ackInFlight = true;
    const { network, host } = this.#end;
    const arrive = (): void => {
      if (!network.reaches(from.name, host.name)) {
        network.scheduler.plan(retransmitMs[0], null, 'stream: confirm', arrive);
        return;
      }
      this.#ackInFlight = false;
      this.#inFlightBytes -= this.#unacknowledgedBytes;
      this.#unacknowledgedBytes = 0;
      if (this.#closed || !this.#end.process.alive) return;
      this.#pump();
      if (!this.#full || this.#queue.length > 0) return;
      this.#full = false;
      this.#end.process.receive('stream: drained', () => {
        if (!this.#closed) this.#events?.drained?.();
      });
    };
    const delayMs = network.delayMs(network.faultsBetween(from, host));
    network.scheduler.plan(delayMs, null, 'stream: confirm', arrive);
  }

  /** Delivers a reset from the peer, if the network allows it. */
  #resetSoon(from: Host): void {
    const { network, host } = this.#end;
    const delayMs = network.delayMs(network.faultsBetween(from, host));
    network.scheduler.plan(delayMs, null, 'stream: reset', () => {
      if (network.reaches(from.name, host.name)) {
        this.fail('connection-reset', 'the other side has reset the connection');
      }
    });
  }
}
