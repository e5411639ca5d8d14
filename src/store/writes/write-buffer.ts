/** Collects the writes of a handler or transaction, and enforces the size limits call by call. */

import { wholeSeconds } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { stringifyJson } from '../../base/json.ts';
import { readOptions } from '../../base/known-options.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import type { Changes } from '../../primitives/changes.ts';
import { tooLarge } from '../../primitives/native/protocol.ts';
import type { Push } from '../../primitives/queue/push.ts';
import type { TopicMessage } from '../../primitives/topic.ts';
import type { ItemEvent } from '../../primitives/workflow/events.ts';
import type { Key } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import type { Hold } from '../runtime/held-bytes.ts';
import { writeBytes } from '../runtime/pending-bytes.ts';
import { encodeValue, text } from '../values/formats.ts';
import { DerivedIds, type Origin } from './derived-ids.ts';
import type { ItemOptions } from './item-options.ts';
import type { Part, Parted } from './part.ts';
import { lifetimeNames } from './put-options.ts';
import { Ranges } from './ranges.ts';

type Encoding = Uint8Array | Promise<Uint8Array>;

/** An item that is ready to be pushed. */
export interface PreparedPush {
  readonly id: string;
  readonly push: Push;
  readonly body: Encoding;
}

/** A queue, as `writes.push` needs it. */
export interface PushTarget<Given> {
  /** Validates and encodes an item. */
  prepare(value: Given, options: ItemOptions): PreparedPush;
}

/** A message that is ready to be published. */
export interface PreparedMessage {
  readonly message: TopicMessage;
  readonly body: Encoding;
}

/** A topic, as `writes.publish` needs it. */
export interface PublishTarget<Given> {
  /** Encodes a message. */
  prepareMessage(value: Given): PreparedMessage;
}

/** Options of `writes.send`. */
export interface EventOptions {
  /** Drops the event if the item has already received one with this name and key. Default: none. */
  readonly idempotencyKey?: string | undefined;
}

/** A queue or workflow, as `writes.send` needs it. */
export interface SendTarget {
  /** Validates and encodes an event. */
  prepareEvent(id: string, name: string, event: unknown, options: EventOptions): ItemEvent;
}

/** Options of `writes.put`. */
export interface LifetimeOptions {
  /** Deletes the key after this time, rounded up to whole seconds. Default: no expiry. */
  readonly ttlMs?: number | undefined;
}

/** Writes that commit together. A call that exceeds the size limits throws. */
export interface Writes<Given> {
  /** Writes a key. The last write to a key wins. */
  put(key: Key, value: Given, options?: LifetimeOptions): void;
  /** Deletes a key. */
  delete(key: Key): void;
  /** Pushes an item to a queue, and returns its id. */
  push<Item>(queue: PushTarget<Item>, value: NoInfer<Item>, options?: ItemOptions): string;
  /** Publishes a message to a topic. */
  publish<Message>(topic: PublishTarget<Message>, value: NoInfer<Message>): void;
  /** Sends an event to an item, which may be one that is pushed here. It is dropped if there is none. */
  send(
    queue: SendTarget,
    id: string,
    name: string,
    ...rest: [event?: unknown, options?: EventOptions]
  ): void;
  /** The same writes, for the keys of another keyspace. */
  in<Other, OtherGiven>(keyspace: Parted<Other, OtherGiven>): Writes<OtherGiven>;
}

export interface EncodedWrites {
  readonly changes: Changes;
  readonly blobs: readonly Uint8Array[];
}

const rootPart = { ranges: new Ranges({ prefix: new Uint8Array(0), own: false }), format: text };
/** Space for the command that wraps the writes. */
const envelopeBytes = 2_048;

class Content {
  /** The buffered value of each key; undefined for a deletion. */
  readonly keys = new Map<ByteString, Encoding | undefined>();
  readonly pushes: PreparedPush[] = [];
  readonly ttls = new Map<ByteString, number>();
  readonly messages: PreparedMessage[] = [];
  readonly events: ItemEvent[] = [];
}

export class WriteBuffer {
  /** Called for each write, to detect those that will be lost. */
  onWrite: (() => void) | undefined;
  /** The work that is pushing, if it can run again after a recovery. */
  origin: (() => Origin | undefined) | undefined;
  #ids: DerivedIds | undefined;
  readonly #core: Core;
  readonly #spareOperations: number;
  readonly #hold: Hold | undefined;
  /** Created on first use, because most handlers write nothing. */
  #content: Content | undefined;
  #bytes = envelopeBytes;
  #closedOwner: string | undefined;

  /**
   * @param ownOperations how many operations the store itself adds to the same etcd transaction
   * @param hold counts the writes, which are ignored once it is rejected
   */
  constructor(core: Core, ownOperations = 1, hold?: Hold) {
    this.#hold = hold;
    this.#core = core;
    this.#spareOperations = 1 - ownOperations;
  }

  get size(): number {
    if (this.#content === undefined) return 0;
    const { keys, pushes, messages, events } = this.#content;
    return keys.size + pushes.length + messages.length + events.length;
  }

  get #all(): Content {
    this.#content ??= new Content();
    return this.#content;
  }

  /** The size of the writes, without values that are still being encoded. */
  get addedBytes(): number {
    return this.#bytes - envelopeBytes;
  }

  /** What the buffer holds for a key, if anything. */
  pending(key: ByteString): { readonly value: Encoding | undefined } | undefined {
    return this.#all.keys.has(key) ? { value: this.#all.keys.get(key) } : undefined;
  }

  /** A `Writes` object for text values, whose keys have no keyspace prefix. */
  root(): Writes<string> {
    return this.view(rootPart);
  }

  view<Given>({ ranges, format }: Part<unknown, Given>): Writes<Given> {
    return {
      put: (key, value, options = {}) => {
        // Check these first: nothing would handle the rejection of an asynchronous format.
        const at = ranges.written(key);
        const ttlMs = wholeSeconds(readOptions(options, lifetimeNames).ttlMs);
        if (this.#hold?.error === undefined) this.#set(at, encodeValue(format, value), ttlMs);
      },
      delete: (key) => this.#set(ranges.written(key), undefined),
      push: (queue, value, options = {}) => {
        const prepared = this.#derive(queue.prepare(value, options), value);
        this.#append(this.#all.pushes, prepared, stringifyJson(prepared.push).length);
        // An item has an id and options besides its value, so it counts twice.
        this.#hold?.add(writeBytes);
        return prepared.id;
      },
      publish: (topic, value) => {
        const prepared = topic.prepareMessage(value);
        this.#append(this.#all.messages, prepared, stringifyJson(prepared.message).length);
      },
      send: (queue, id, name, ...[event = null, options = {}]) => {
        const prepared = queue.prepareEvent(id, name, event, options);
        if (this.#grow({ operations: 1, bytes: stringifyJson(prepared).length }))
          this.#all.events.push(prepared);
      },
      in: (keyspace) => this.view(keyspace.part()),
    };
  }

  /** Writes an encoded value, also under the reserved prefix. Undefined deletes the key. */
  setEncoded(key: ByteString, value: Uint8Array | undefined, ttlMs?: number): void {
    this.#set(key, value, ttlMs);
  }

  /** Whether it has events. They are delivered after all pushes, including later ones. */
  get hasEvents(): boolean {
    return this.#all.events.length > 0;
  }

  /** Appends the writes of another buffer. */
  absorb(other: WriteBuffer): void {
    for (const [key, value] of other.#all.keys) this.#set(key, value, other.#all.ttls.get(key));
    for (const each of other.#all.pushes)
      this.#append(this.#all.pushes, each, stringifyJson(each.push).length);
    for (const each of other.#all.messages)
      this.#append(this.#all.messages, each, stringifyJson(each.message).length);
    for (const event of other.#all.events)
      if (this.#grow({ operations: 1, bytes: stringifyJson(event).length }))
        this.#all.events.push(event);
  }

  /** Returns a promise only for asynchronous formats. It rejects if they rejected a value. */
  encode(): EncodedWrites | Promise<EncodedWrites> {
    const puts: ByteString[] = [];
    const deletes: ByteString[] = [];
    const values: Encoding[] = [];
    for (const [key, value] of this.#all.keys) {
      (value === undefined ? deletes : puts).push(key);
      if (value !== undefined) values.push(value);
    }
    for (const { body } of this.#all.pushes) values.push(body);
    for (const { body } of this.#all.messages) values.push(body);
    const pushes = this.#all.pushes.map(({ push }) => push);
    const changes: { -readonly [Name in keyof Changes]: Changes[Name] } = { puts, deletes, pushes };
    if (this.#all.messages.length > 0)
      changes.messages = this.#all.messages.map(({ message }) => message);
    if (this.#all.events.length > 0) changes.events = [...this.#all.events];
    if (this.#all.ttls.size > 0) changes.ttls = [...this.#all.ttls];
    if (values.every((value) => ArrayBuffer.isView(value))) return { changes, blobs: values };
    return Promise.all(values).then((blobs) => ({ changes, blobs }));
  }

  /** Makes every later write throw, because nothing would commit it. */
  close(owner: string): void {
    this.#closedOwner = owner;
  }

  clear(): void {
    this.#content = undefined;
    this.#bytes = envelopeBytes;
  }

  #derive(prepared: PreparedPush, value: unknown): PreparedPush {
    if (this.origin === undefined) return prepared;
    this.#ids ??= new DerivedIds();
    return this.#ids.apply(this.origin(), prepared, value);
  }

  #set(key: ByteString, value: Encoding | undefined, ttlMs?: number): void {
    const ttlBytes =
      (Number(ttlMs !== undefined) - Number(this.#all.ttls.has(key))) * (key.length + 20);
    const previous = this.#all.keys.get(key);
    const operations = this.#all.keys.has(key) ? 0 : 1;
    const bytes = ttlBytes + operations * (key.length + 6) + sizeOf(value) - sizeOf(previous);
    if (!this.#grow({ operations, bytes })) return;
    this.#all.keys.set(key, value && this.#countLater(value, key));
    if (ttlMs === undefined) this.#all.ttls.delete(key);
    else this.#all.ttls.set(key, ttlMs);
  }

  #append<Item extends { readonly body: Encoding }>(
    list: Item[],
    item: Item,
    headerBytes: number,
  ): void {
    if (!this.#grow({ operations: 1, bytes: headerBytes + 4 + sizeOf(item.body) })) return;
    const body = this.#countLater(item.body);
    list.push(body === item.body ? item : { ...item, body });
  }

  /** Counts an asynchronous value when it arrives, unless its key has been written again. */
  #countLater(value: Encoding, key?: ByteString): Encoding {
    const hold = this.#hold;
    if (hold === undefined || ArrayBuffer.isView(value)) return value;
    const counted: Promise<Uint8Array> = value.then((encoded) => {
      if (key !== undefined && this.#all.keys.get(key) !== counted) return encoded;
      if (!hold.add(encoded.length)) return encoded;
      this.#bytes += encoded.length;
      if (key !== undefined) this.#all.keys.set(key, encoded);
      return encoded;
    });
    // `encode()` reports the error.
    counted.catch(() => {});
    return counted;
  }

  /** Returns false if the write must be ignored, because its transaction was rejected. */
  #grow({ operations, bytes }: Record<'operations' | 'bytes', number>): boolean {
    if (this.#closedOwner !== undefined) {
      const text = `a write came after its ${this.#closedOwner} had returned, and would be lost: await everything that writes`;
      throw new QuorateError('read-only', text);
    }
    this.onWrite?.();
    const { cluster } = this.#core.executor;
    const operationsMax = cluster.operationsMax + (cluster.isNative ? 0 : this.#spareOperations);
    if (this.size + operations > operationsMax) {
      const message = `at most ${operationsMax} writes can commit together on this backend: split the work`;
      throw new QuorateError('too-many-operations', message, { details: { operationsMax } });
    }
    if (cluster.isNative && bytes > 0 && this.#bytes + bytes > cluster.requestBytesMax)
      throw tooLarge(this.#bytes + bytes, cluster.requestBytesMax);
    if (this.#hold?.add(bytes + operations * writeBytes) === false) return false;
    this.#bytes += bytes;
    return true;
  }
}

function sizeOf(value: Encoding | undefined): number {
  if (value === undefined || ArrayBuffer.isView(value)) return value?.length ?? 0;
  // The value is still being encoded, so its size is unknown. Suppress an unhandled rejection:
  // `encode()` awaits the value later, and reports its error.
  value.catch(() => {});
  return 0;
}
