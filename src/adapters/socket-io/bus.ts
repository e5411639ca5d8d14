/**
 * Carries the messages of all namespaces over one topic. The messages of one event loop turn form a
 * batch, and batches are published without waiting for each other. An instance takes its own
 * messages from the topic too, so all clients see one order. A batch that cannot be published is
 * delivered locally.
 */
import { MessageType } from 'socket.io-adapter';
import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { randomId } from '../../ports/random.ts';
import { after } from '../../ports/sleep.ts';
import { timedOut } from '../../store/backends/calls/deadline.ts';
import { hasCode, withOutcome } from '../../store/backends/calls/failures.ts';
import type { Core } from '../../store/runtime/core.ts';
import type { Topic } from '../../store/topics/topic.ts';
import { type BusMessage, type Encoded, encode, pack, unpack } from './codec.ts';
import { type ReplayRequest, Replays } from './replay.ts';

export type { BusMessage };

export interface BusListener {
  /** `offset` is empty if the message could not be published. Must not throw. */
  received(message: BusMessage, offset: string): void;
  failed(error: unknown): void;
  /** The cluster responds again after an outage. */
  resumed(): void;
  /** Messages were removed from the topic before this instance had read them. */
  fellBehind(): void;
}

/** A batch that was sent before this instance subscribed. */
export interface PastBatch {
  readonly messages: readonly BusMessage[];
  readonly sentMs: number;
  /** Whether the batches just before this one were skipped. */
  readonly followsGap: boolean;
}

export interface BusOwner extends BusListener {
  recalled(batch: PastBatch): void;
  /** The store closed before it had confirmed a batch with the application's messages. */
  dropped(error: unknown): void;
}

interface BatchHeader {
  /** By the sender's wall clock. */
  readonly sentMs: number;
  readonly sender: string;
  readonly sequence: number;
}

interface Batch {
  readonly parts: Encoded[];
  readonly delivered: Promise<void>;
  readonly settle: (error: unknown) => void;
  size: number;
  holdsClose?: true;
  offset?: number;
  error?: unknown;
}

export const batchBytesMax = 64 * 1024;
const pendingBytesMax = 256 * 2 ** 20;
const historyBatches = 1_000;
const resubscribeMs = 1_000;
/** The timeout is counted in ticks, so that a blocked event loop is not taken for an outage. */
const timeoutTicks = 8;
export const housekeeping: ReadonlySet<MessageType> = new Set([
  MessageType.INITIAL_HEARTBEAT,
  MessageType.HEARTBEAT,
  MessageType.ADAPTER_CLOSE,
]);

/** What the adapter needs from a topic or a channel. */
export type MessageBus = Pick<Bus, keyof Bus>;

export class Bus {
  readonly isDurable: boolean = true;
  /** The topic offset up to which messages have been delivered on this instance. */
  offset = 0;
  /** Like `offset`, but without a batch whose delivery is in progress. */
  deliveredUpTo = 0;
  readonly #replays: Replays;
  readonly #core: Core;
  readonly #topic: Topic<Uint8Array>;
  readonly #timeoutMs: number;
  readonly #listener: BusOwner;
  readonly #id: string;
  /** Batches that have not been delivered locally, by sequence number. */
  readonly #pending = new Map<number, Batch>();
  #pendingBytes = 0;
  #sequence = 0;
  #filling: Batch | undefined;
  #inFlight = 0;
  #abortInFlight = new CancelController();
  #subscription: AbortController | undefined;
  #isReading = false;
  /** Offsets up to here may refer to different messages than they did before a restore. */
  #ambiguousUpTo = 0;
  #outage: unknown;
  #silentTicks = 0;
  #cancelTick: Cancel | undefined;

  constructor(core: Core, topic: Topic<Uint8Array>, timeoutMs: number, listener: BusOwner) {
    this.#core = core;
    this.#topic = topic;
    this.#timeoutMs = timeoutMs;
    this.#listener = listener;
    const decode = (batch: Uint8Array) => this.#decode(batch).messages;
    this.#replays = new Replays({ core, topic, timeoutMs, decode });
    this.#id = randomId(core.client.backend.random);
  }

  subscribe(): void {
    if (this.#subscription !== undefined) return;
    this.#subscription = new AbortController();
    void this.#read(this.#subscription.signal);
  }

  unsubscribe(): void {
    this.#subscription?.abort();
    this.#subscription = undefined;
    this.#stoppedReading();
  }

  /** Settles after local delivery. The listener gets failures too, so the promise may be ignored. */
  send(message: BusMessage, accepted?: (part: Encoded) => void): Promise<void> {
    let part: Encoded;
    try {
      part = encode(message);
      if (this.#pendingBytes > pendingBytesMax)
        throw new QuorateError(
          'over-quota',
          `${this.#pendingBytes} bytes of Socket.IO messages are waiting to be published: emit more slowly`,
        );
    } catch (error) {
      this.#listener.failed(error);
      return handled(Promise.reject(error));
    }
    // Start a new batch, so that a message that is too large fails without the others.
    if (this.#filling !== undefined && this.#filling.size + part.size > batchBytesMax)
      this.#flush();
    const batch = this.#filling ?? this.#startBatch();
    batch.parts.push(part);
    batch.size += part.size;
    this.#pendingBytes += part.size;
    if (!batch.holdsClose && !housekeeping.has(message.type)) this.#holdClose(batch);
    accepted?.(part);
    return batch.delivered;
  }

  /** Resolves when everything that was published before the call has been delivered here. */
  sync(): Promise<void> {
    return (this.#filling ?? this.#startBatch()).delivered;
  }

  /**
   * Whether this instance is reading the topic, and has reached both `event`'s offset and `offset`.
   */
  hasReached(event: string, offset: number): boolean {
    if (!this.#isReading || this.#outage !== undefined) return false;
    return this.offset >= Math.max(Number.parseInt(event, 10), offset);
  }

  /**
   * Visits the broadcasts after the event `from`, up to the current offset.
   * @param completeUpTo a topic offset up to which the client is known to have missed nothing
   * @returns false if `from` is invalid, or the first message needed is no longer retained
   */
  async replay(
    from: string,
    completeUpTo: number,
    client: Pick<ReplayRequest, 'nsp' | 'rooms' | 'visit'>,
  ): Promise<boolean> {
    const [, first = 0, seen = 0] = /^(\d{1,15})-(\d{1,9})$/.exec(from)?.map(Number) ?? [];
    const last = this.offset;
    if (first <= this.#ambiguousUpTo || Math.max(first, completeUpTo) > last) return false;
    if (completeUpTo < first) return this.#replays.run({ ...client, first, seen, last });
    if (completeUpTo === last) return true;
    return this.#replays.run({ ...client, first: completeUpTo + 1, seen: -1, last });
  }

  /** `store.close()` waits for the application's messages during its grace period. */
  #holdClose(batch: Batch): void {
    batch.holdsClose = true;
    this.#core.tasks
      .run(() => batch.delivered, true)
      .catch((error: unknown) => {
        // The listener reports other errors.
        if (hasCode(error, 'closing')) this.#listener.dropped(error);
      });
  }

  #startBatch(): Batch {
    let settle!: Batch['settle'];
    const delivered = new Promise<void>((resolve, reject) => {
      settle = (error) => (error === undefined ? resolve() : reject(error));
    });
    const header: BatchHeader = {
      sender: this.#id,
      sequence: ++this.#sequence,
      sentMs: this.#core.clock.wallMs(),
    };
    this.#filling = { parts: [encode(header)], size: 0, delivered: handled(delivered), settle };
    this.#core.clock.endOfTurn(() => this.#flush());
    return this.#filling;
  }

  #flush(): void {
    const batch = this.#filling;
    if (batch === undefined) return;
    this.#filling = undefined;
    this.#pending.set(this.#sequence, batch);
    if (this.#cancelTick === undefined) this.#watchProgress();
    void this.#publish(batch);
  }

  async #publish(batch: Batch): Promise<void> {
    this.#inFlight++;
    try {
      batch.offset = await this.#append(batch.parts, this.#outage);
    } catch (error) {
      batch.error ??= error;
    }
    this.#inFlight--;
    this.#silentTicks = 0;
    this.#deliverStranded();
  }

  #append(parts: readonly Encoded[], outage?: unknown): Promise<number> {
    if (outage !== undefined) return Promise.reject(outage);
    return this.#topic.append(pack(parts), {
      signal: this.#abortInFlight,
      timeoutMs: Number.POSITIVE_INFINITY,
    });
  }

  /** A long backlog is not an outage as long as delivery makes progress. */
  #watchProgress(): void {
    this.#cancelTick = after(this.#core.clock, this.#timeoutMs / timeoutTicks, () => {
      this.#watchProgress();
      if (++this.#silentTicks === timeoutTicks) void this.#failUntilReachable();
    });
  }

  async #failUntilReachable(): Promise<void> {
    const error = this.#core.client.explain(timedOut(this.#timeoutMs), undefined);
    this.#outage = error;
    this.#abortInFlight.fire(error);
    this.#abortInFlight = new CancelController();
    for (const batch of this.#pending.values()) batch.error ??= withOutcome(error, true);
    this.#deliverStranded();
    await this.#append([encode({})]).catch((failure: unknown) => this.#listener.failed(failure));
    this.#outage = undefined;
    this.#listener.resumed();
  }

  async #read(signal: AbortSignal): Promise<void> {
    const { client, clock, phase } = this.#core;
    let resumeAfter: number | undefined;
    let wasRestored = false;
    while (!signal.aborted && !phase.hasReached('ending')) {
      this.#isReading = true;
      try {
        const calledMs = clock.wallMs();
        const history = resumeAfter === undefined ? historyBatches : 0;
        const batches = this.#topic.subscribeWithHistory(history, { after: resumeAfter, signal });
        const start = await batches.ready;
        const readyMs = clock.wallMs();
        resumeAfter = start;
        if (wasRestored) this.#ambiguousUpTo = Math.min(this.#ambiguousUpTo, start);
        wasRestored = false;
        for await (const { offset, value } of batches) {
          resumeAfter = Math.max(start, offset);
          const { header, messages } = this.#decode(value);
          const sentMs = header?.sentMs ?? 0;
          // A batch sent while the subscription was starting is delivered like a new one, although
          // it is in the history: clients may have connected in that time.
          if (offset > start || (sentMs > calledMs && sentMs <= readyMs))
            this.#receive(offset, header, messages);
          else {
            const followsGap = offset > this.offset + 1;
            this.#receive(offset, undefined, []);
            this.#listener.recalled({ messages, sentMs, followsGap });
          }
        }
      } catch (error) {
        if (signal.aborted || phase.hasReached('ending')) break;
        this.#stoppedReading();
        this.#listener.failed(error);
        if (hasCode(error, 'out-of-range')) {
          wasRestored = true;
          this.#ambiguousUpTo = this.offset;
          this.offset = 0;
          this.deliveredUpTo = 0;
        }
        if (hasCode(error, 'subscriber-behind') || hasCode(error, 'out-of-range')) {
          resumeAfter = undefined;
          this.#listener.fellBehind();
        } else await client.rest(resubscribeMs, signal);
      }
    }
    if (!signal.aborted) this.#stoppedReading();
  }

  #stoppedReading(): void {
    this.#isReading = false;
    this.#deliverStranded();
  }

  #receive(offset: number, header: BatchHeader | undefined, messages: readonly BusMessage[]): void {
    this.offset = offset - 1;
    this.#deliverStranded();
    this.offset = offset;
    if (this.#inFlight === 0) this.#silentTicks = 0;
    // A batch from this instance that is no longer pending has timed out and was delivered locally.
    if (header?.sender !== this.#id || this.#finish(header.sequence))
      this.#dispatch(messages, offset);
    this.deliveredUpTo = offset;
    this.#deliverStranded();
  }

  /**
   * Delivers locally, in order, the batches that will not be read back from the topic: publishing
   * failed, or the reader has stopped or is already past them.
   */
  #deliverStranded(): void {
    for (const [sequence, { parts, offset, error }] of this.#pending) {
      const isExpected = offset === undefined || (this.#isReading && offset > this.offset);
      if (error === undefined && isExpected) return;
      this.#finish(sequence, error);
      if (error !== undefined) this.#listener.failed(error);
      this.#dispatch(this.#decode(pack(parts)).messages, undefined);
    }
  }

  /** Settles a pending batch. Returns false if it was no longer pending. */
  #finish(sequence: number, error?: unknown): boolean {
    const batch = this.#pending.get(sequence);
    if (batch === undefined) return false;
    this.#pending.delete(sequence);
    this.#pendingBytes -= batch.size;
    batch.settle(error);
    if (this.#pending.size === 0) {
      this.#cancelTick?.();
      this.#cancelTick = undefined;
      this.#silentTicks = 0;
    }
    return true;
  }

  #dispatch(messages: readonly BusMessage[], offset: number | undefined): void {
    for (const [at, message] of messages.entries())
      this.#listener.received(message, offset === undefined ? '' : `${offset}-${at}`);
  }

  #decode(bytes: Uint8Array): { header?: BatchHeader; messages: BusMessage[] } {
    try {
      const [header, ...messages] = unpack(bytes) as [BatchHeader, ...BusMessage[]];
      return { header, messages };
    } catch (error) {
      this.#listener.failed(error);
      return { messages: [] };
    }
  }
}

export function handled(reported: Promise<void>): Promise<void> {
  reported.catch(() => {});
  return reported;
}
