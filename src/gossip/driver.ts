/**
 * Connects the pure gossip core to the packet, stream and clock ports, and passes other effects to
 * its owner.
 *
 * Effects run in the order in which the core returned them; effects of reentrant inputs are queued.
 * The core validates commands before changing any state, and errors are thrown to the caller.
 */
import type { QuorateError } from '../base/errors.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { PacketSocket } from '../ports/packets.ts';
import type { Listener, Stream, Streams } from '../ports/streams.ts';
import type { GossipEffect, GossipInput, GossipMachine, StreamId } from '../swim/api.ts';

/** The outputs of the gossip protocol core that are not network I/O. */
export type OwnEffect = Exclude<
  GossipEffect,
  { type: 'send-packet' | 'open-stream' | 'write-stream' | 'close-stream' }
>;

/** The dependencies of a {@link Driver}. */
export interface DriverOptions {
  readonly core: GossipMachine;
  readonly clock: Clock;
  readonly streams: Streams;
  readonly socket: PacketSocket;
  readonly listener: Listener;
  /** How long a closing stream may take to flush, in milliseconds. */
  readonly lingerMs: number;
  readonly effect: (effect: OwnEffect) => void;
}

/** The maximum timer delay. Waking the core early is harmless. */
const wakeDelayMsMax = 60_000;

interface OpenStream {
  /** Absent while connecting. */
  stream?: Stream;
  cancelConnect?: Cancel;
  /** Set while closing. Cancels the timer that aborts a slow flush. */
  linger?: Cancel;
}

/** Connects a gossip core to sockets and timers. */
export class Driver {
  readonly core: GossipMachine;
  readonly #options: DriverOptions;
  readonly #open = new Map<StreamId, OpenStream>();
  readonly #effects: GossipEffect[] = [];
  #draining = false;
  #timer: Cancel | undefined;
  /** When the timer is due; `Infinity` while there is none. */
  #timerAtMs = Number.POSITIVE_INFINITY;
  #lastAccepted = -1;
  #closed = false;

  constructor(options: DriverOptions) {
    this.#options = options;
    this.core = options.core;
    this.#schedule();
  }

  /** The monotonic time on which the gossip protocol runs. */
  nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  /** Passes an input to the core and performs its effects. Throws whatever the core throws. */
  handle(input: GossipInput): void {
    if (this.#closed) return;
    for (const effect of this.core.handle(input, this.nowMs())) this.#effects.push(effect);
    if (this.#draining) return;
    this.#draining = true;
    try {
      for (
        let effect = this.#effects.shift();
        effect !== undefined;
        effect = this.#effects.shift()
      ) {
        this.#carryOut(effect);
      }
    } finally {
      this.#draining = false;
    }
    this.#schedule();
  }

  /** Handles a stream that the listener accepted. */
  accepted(stream: Stream): void {
    if (this.#closed) {
      stream.subscribe({ received: () => {}, closed: () => {} });
      stream.destroy();
      return;
    }
    this.#lastAccepted += 2;
    const id = this.#lastAccepted;
    this.#open.set(id, { stream });
    this.#subscribe(id, stream);
    this.handle({ type: 'stream-accepted', stream: id, from: stream.remote });
  }

  /** Stops sending and receiving immediately. Resolves once the UDP and TCP ports are free. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#timer?.();
    this.#effects.length = 0;
    const { socket, listener } = this.#options;
    const freed = Promise.all([
      new Promise<void>((resolve) => socket.close(() => resolve())),
      new Promise<void>((resolve) => listener.close(() => resolve())),
    ]);
    for (const open of this.#open.values()) {
      open.cancelConnect?.();
      open.linger?.();
      open.stream?.destroy();
    }
    this.#open.clear();
    await freed;
  }

  #schedule(): void {
    const dueAtMs = this.core.wakeAtMs;
    // Keep a timer that fires earlier than needed: the deadline is checked again when it does.
    if (this.#closed || this.#timerAtMs <= dueAtMs) return;
    this.#timer?.();
    const nowMs = this.nowMs();
    const delayMs = Math.min(wakeDelayMsMax, Math.max(0, dueAtMs - nowMs));
    this.#timerAtMs = nowMs + delayMs;
    this.#timer = this.#options.clock.after(delayMs, () => {
      this.#timerAtMs = Number.POSITIVE_INFINITY;
      if (this.core.wakeAtMs <= this.nowMs()) this.handle({ type: 'wake' });
      else this.#schedule();
    });
  }

  #carryOut(effect: GossipEffect): void {
    switch (effect.type) {
      case 'send-packet':
        this.#options.socket.send(effect.bytes, effect.to);
        return;
      case 'open-stream':
        this.#connect(effect);
        return;
      case 'write-stream':
        this.#open.get(effect.stream)?.stream?.write([effect.bytes]);
        return;
      case 'close-stream':
        this.#finish(effect.stream);
        return;
      default:
        this.#options.effect(effect);
    }
  }

  #connect(effect: Extract<GossipEffect, { type: 'open-stream' }>): void {
    const open: OpenStream = {};
    this.#open.set(effect.stream, open);
    // After a stall the deadline may have passed, but the timeout must still be positive.
    const timeoutMs = Math.max(1, effect.timeoutMs);
    open.cancelConnect = this.#options.streams.connect(
      { address: effect.to, timeoutMs },
      (answer) => {
        delete open.cancelConnect;
        if (answer instanceof Error) {
          this.#open.delete(effect.stream);
          this.handle({
            type: 'stream-closed',
            stream: effect.stream,
            error: answer.message,
            neverOpened: true,
          });
          return;
        }
        open.stream = answer;
        this.#subscribe(effect.stream, answer);
        answer.write([effect.bytes]);
      },
    );
  }

  #subscribe(id: StreamId, stream: Stream): void {
    stream.subscribe({
      received: (bytes) => {
        if (this.#open.get(id)?.linger === undefined) {
          this.handle({ type: 'stream-data', stream: id, bytes });
        }
      },
      ended: () => {
        // In this protocol, a peer half-closes only when its exchange is complete.
        this.#over(id, null);
        stream.end();
      },
      closed: (error) => {
        this.#over(id, error);
        this.#open.get(id)?.linger?.();
        this.#open.delete(id);
      },
    });
  }

  /** Notifies the core, once, that a stream has ended, unless the core closed it. */
  #over(id: StreamId, error: QuorateError | null): void {
    const open = this.#open.get(id);
    if (open === undefined || open.linger !== undefined) return;
    this.#linger(open);
    this.handle({
      type: 'stream-closed',
      stream: id,
      ...(error === null ? {} : { error: error.message }),
    });
  }

  #finish(id: StreamId): void {
    const open = this.#open.get(id);
    if (open === undefined) return;
    if (open.stream === undefined) {
      open.cancelConnect?.();
      this.#open.delete(id);
      return;
    }
    if (open.linger !== undefined) return;
    this.#linger(open);
    open.stream.end();
  }

  #linger(open: OpenStream): void {
    open.linger = this.#options.clock.after(this.#options.lingerMs, () => open.stream?.destroy());
  }
}
