/** Collects the writes of a handler or transaction, and enforces the size limits call by call. */
import { QuorateError } from '../../base/errors.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import type { Changes } from '../../primitives/changes.ts';
import { tooLarge } from '../../primitives/native/protocol.ts';
import type { Push } from '../../primitives/queue/push.ts';
import type { Key } from '../key-layout.ts';
import type { ItemOptions } from '../queues/options.ts';
import type { Core } from '../runtime/core.ts';
import { text } from './formats.ts';
import type { Part, Parted } from './part.ts';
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

/** Writes that commit together. A call that exceeds the size limits throws. */
export interface Writes<Given> {
  /** Writes a key. The last write to a key wins. */
  put(key: Key, value: Given): void;
  /** Deletes a key. */
  delete(key: Key): void;
  /** Pushes an item to a queue, and returns its id. */
  push<Item>(queue: PushTarget<Item>, value: NoInfer<Item>, options?: ItemOptions): string;
  /** The same writes, for the keys of another keyspace. */
  in<Other, OtherGiven>(keyspace: Parted<Other, OtherGiven>): Writes<OtherGiven>;
}

export interface EncodedWrites {
  readonly changes: Changes;
  readonly blobs: readonly Uint8Array[];
}

const rootPart = { ranges: new Ranges({ prefix: new Uint8Array(0), own: false }), format: text };
/** Room for the command around the writes. */
const envelopeBytes = 2_048;

export class WriteBuffer {
  readonly #core: Core;
  readonly #spareOperations: number;
  /** Undefined stands for a deletion. */
  readonly #keys = new Map<ByteString, Encoding | undefined>();
  readonly #pushes: PreparedPush[] = [];
  #bytes = envelopeBytes;

  /** @param ownOperations what the store itself writes in the same etcd transaction */
  constructor(core: Core, ownOperations = 1) {
    this.#core = core;
    this.#spareOperations = 1 - ownOperations;
  }

  get size(): number {
    return this.#keys.size + this.#pushes.length;
  }

  /** What the buffer holds for a key, if anything. */
  pending(key: ByteString): { readonly value: Encoding | undefined } | undefined {
    return this.#keys.has(key) ? { value: this.#keys.get(key) } : undefined;
  }

  /** Writes of text to any key of the store. */
  root(): Writes<string> {
    return this.view(rootPart);
  }

  view<Given>({ ranges, format }: Part<unknown, Given>): Writes<Given> {
    return {
      put: (key, value) => this.#set(ranges.written(key), format.encode(value)),
      delete: (key) => this.#set(ranges.written(key), undefined),
      push: (queue, value, options = {}) => {
        const prepared = queue.prepare(value, options);
        this.#grow(1, JSON.stringify(prepared.push).length + 4 + sizeOf(prepared.body));
        this.#pushes.push(prepared);
        return prepared.id;
      },
      in: (keyspace) => this.view(keyspace.part()),
    };
  }

  /** Rejects if an asynchronous format rejected a value. */
  async encode(): Promise<EncodedWrites> {
    const puts: ByteString[] = [];
    const deletes: ByteString[] = [];
    const values: Encoding[] = [];
    for (const [key, value] of this.#keys) {
      (value === undefined ? deletes : puts).push(key);
      if (value !== undefined) values.push(value);
    }
    for (const { body } of this.#pushes) values.push(body);
    const pushes = this.#pushes.map(({ push }) => push);
    return { changes: { puts, deletes, pushes }, blobs: await Promise.all(values) };
  }

  #set(key: ByteString, value: Encoding | undefined): void {
    if (this.#keys.has(key)) this.#grow(0, sizeOf(value) - sizeOf(this.#keys.get(key)));
    else this.#grow(1, key.length + 6 + sizeOf(value));
    this.#keys.set(key, value);
  }

  #grow(operations: number, bytes: number): void {
    const { cluster } = this.#core.executor;
    const operationsMax = cluster.operationsMax + (cluster.isNative ? 0 : this.#spareOperations);
    if (this.size + operations > operationsMax) {
      const message = `at most ${operationsMax} writes can commit together on this backend: split the work`;
      throw new QuorateError('too-many-operations', message, { details: { operationsMax } });
    }
    if (cluster.isNative && this.#bytes + bytes > cluster.requestBytesMax)
      throw tooLarge(this.#bytes + bytes, cluster.requestBytesMax);
    this.#bytes += bytes;
  }
}

function sizeOf(value: Encoding | undefined): number {
  if (value === undefined || ArrayBuffer.isView(value)) return value?.length ?? 0;
  // `encode` reports its rejection and its size; until then nothing awaits it.
  value.catch(() => {});
  return 0;
}
