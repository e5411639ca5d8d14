/**
 * Carries the messages of all namespaces over a channel, for `durable: false`. The messages of one event
 * loop turn form a batch. It is delivered locally without waiting for the store, so only each sender's
 * order holds.
 */

import { randomId } from '../../ports/random.ts';
import { waitAtMost } from '../../ports/sleep.ts';
import { hasCode } from '../../store/backends/calls/failures.ts';
import type { Channel } from '../../store/channels/channel.ts';
import type { Core } from '../../store/runtime/core.ts';
import { type BusOwner, batchBytesMax, handled, housekeeping, type MessageBus } from './bus.ts';
import { type BusMessage, type Encoded, encode, pack, unpack } from './codec.ts';

interface Header {
  readonly sender: string;
  readonly sequence: number;
}

interface Batch {
  readonly parts: Encoded[];
  readonly published: Promise<void>;
  readonly settle: (outcome: Promise<void>) => void;
  size: number;
  holdsClose?: true;
  synced?: Promise<void>;
}

/** Channels have no offsets, and an empty one would mean that publishing failed. */
const noOffset = '0-0';
const echoMsMax = 1_000;

export class ChannelBus implements MessageBus {
  readonly isDurable = false;
  readonly offset = 0;
  readonly deliveredUpTo = 0;
  readonly #core: Core;
  readonly #channel: Channel<Uint8Array>;
  readonly #timeoutMs: number;
  readonly #listener: BusOwner;
  readonly #id: string;
  readonly #echoes = new Map<number, () => void>();
  #batches: Batch[] = [];
  #sequence = 0;
  #subscription: AbortController | undefined;

  constructor(core: Core, channel: Channel<Uint8Array>, timeoutMs: number, listener: BusOwner) {
    this.#core = core;
    this.#channel = channel;
    this.#timeoutMs = timeoutMs;
    this.#listener = listener;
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
  }

  send(message: BusMessage, accepted?: (part: Encoded) => void): Promise<void> {
    let part: Encoded;
    try {
      part = encode(message);
    } catch (error) {
      this.#listener.failed(error);
      return handled(Promise.reject(error));
    }
    const batch = this.#batchFor(part.size);
    batch.parts.push(part);
    batch.size += part.size;
    if (!batch.holdsClose && !housekeeping.has(message.type)) {
      batch.holdsClose = true;
      this.#core.tasks
        .run(() => batch.published, true)
        .catch((error: unknown) => hasCode(error, 'closing') && this.#listener.dropped(error));
    }
    accepted?.(part);
    return batch.published;
  }

  sync(): Promise<void> {
    const batch = this.#batchFor(0);
    batch.synced ??= handled(this.#echoOf(batch, this.#sequence));
    return batch.synced;
  }

  hasReached(): boolean {
    return false;
  }

  async replay(): Promise<boolean> {
    return false;
  }

  /** Earlier messages arrive before the batch comes back. It may be dropped, so the wait is limited. */
  async #echoOf({ published }: Batch, sequence: number): Promise<void> {
    const { clock, phase } = this.#core;
    const echoed = new Promise<void>((resolve) => this.#echoes.set(sequence, resolve));
    try {
      await published;
      if (this.#subscription && !phase.hasReached('ending'))
        await waitAtMost(clock, echoMsMax, echoed);
    } finally {
      this.#echoes.delete(sequence);
    }
  }

  #batchFor(size: number): Batch {
    const last = this.#batches.at(-1);
    if (last !== undefined && last.size + size <= batchBytesMax) return last;
    if (last === undefined) this.#core.clock.endOfTurn(() => this.#flush());
    const { promise: published, resolve: settle } = Promise.withResolvers<void>();
    published.catch((error: unknown) => this.#listener.failed(error));
    const header: Header = { sender: this.#id, sequence: ++this.#sequence };
    const batch = { parts: [encode(header)], size: 0, published, settle };
    this.#batches.push(batch);
    return batch;
  }

  #flush(): void {
    for (const { parts, settle } of this.#batches.splice(0)) {
      const bytes = pack(parts);
      settle(this.#channel.publish(bytes, { timeoutMs: this.#timeoutMs }));
      if (this.#subscription !== undefined) this.#deliver(bytes, 'local');
    }
  }

  async #read(signal: AbortSignal): Promise<void> {
    const { client, phase } = this.#core;
    const onGap = (): void => this.#listener.resumed();
    for (let failures = 0; !signal.aborted && !phase.hasReached('ending');) {
      try {
        const batches = this.#channel.subscribe({ signal, onGap });
        // The iterator reports the same error.
        if (failures > 0) batches.ready.then(onGap, () => {});
        for await (const { value } of batches) this.#deliver(value, 'channel');
      } catch (error) {
        this.#listener.failed(error);
        await client.rest(client.backoffMs(++failures), signal);
      }
    }
    for (const release of this.#echoes.values()) release();
  }

  #deliver(bytes: Uint8Array, from: 'local' | 'channel'): void {
    try {
      const [{ sender, sequence }, ...messages] = unpack(bytes) as [Header, ...BusMessage[]];
      if (from === 'channel' && sender === this.#id) this.#echoes.get(sequence)?.();
      else for (const message of messages) this.#listener.received(message, noOffset);
    } catch (error) {
      this.#listener.failed(error);
    }
  }
}
