/**
 * Transactions: reads of one moment, and writes that take effect together if nothing that was read
 * has changed since. Otherwise the work is done again on what there is now.
 */
import { latin1 } from '../../base/latin1.ts';
import { deleteRequest, putRequest, rangeRequest } from '../../mvcc/make-request.ts';
import type { Compare, KeyValue, TxnOperation } from '../../mvcc/request.ts';
import { type Key, keyText } from '../key-layout.ts';
import type { Asking, CallOptions } from '../runtime/asking.ts';
import { unchanged, type WriteOptions, type Writer } from '../runtime/writer.ts';
import { decoded, text } from './formats.ts';
import type { Part, Parted } from './part.ts';
import { Ranges } from './ranges.ts';

/** Writes that are gathered, to take effect together. */
export interface Writes<Given> {
  put(key: Key, value: Given): void;
  delete(key: Key): void;
  /** The same for keys of another keyspace. */
  in<Other, OtherGiven>(keyspace: Parted<Other, OtherGiven>): Writes<OtherGiven>;
}

/** What the work of a transaction reads and writes with. */
export interface Transaction<Value, Given = Value> extends Writes<Given> {
  /** The value, as the transaction itself has left it. */
  get(key: Key): Promise<Value | undefined>;
  in<Other, OtherGiven>(keyspace: Parted<Other, OtherGiven>): Transaction<Other, OtherGiven>;
}

/** A write that is waiting, with its value still to be encoded or checked. */
interface Pending {
  readonly key: Uint8Array;
  readonly value: Uint8Array | Promise<Uint8Array> | undefined;
}

/** Writes by their keys: the last one to a key counts. */
export class GatheredWrites {
  readonly #pending = new Map<string, Pending>();

  put(key: Uint8Array, value: Uint8Array | Promise<Uint8Array>): void {
    // Refused with the rest, when the writes are wanted: nobody waits for it now.
    if (value instanceof Promise) value.catch(() => {});
    this.#pending.set(latin1(key), { key, value });
  }

  delete(key: Uint8Array): void {
    this.#pending.set(latin1(key), { key, value: undefined });
  }

  get(key: Uint8Array): Pending | undefined {
    return this.#pending.get(latin1(key));
  }

  get size(): number {
    return this.#pending.size;
  }

  async operations(): Promise<readonly TxnOperation[]> {
    const pending = [...this.#pending.values()];
    const values = await Promise.all(pending.map(({ value }) => value));
    return pending.map(({ key }, at) => {
      const value = values[at];
      return value === undefined ? deleteRequest(key) : putRequest(key, value);
    });
  }

  /** These writes, for the keys of one keyspace. */
  view<Given>({ ranges, format }: Part<unknown, Given>): Writes<Given> {
    return {
      put: (key, value) => this.put(ranges.written(key), format.encode(value)),
      delete: (key) => this.delete(ranges.written(key)),
      in: (keyspace) => this.view(keyspace.part()),
    };
  }
}

/** One run of a transaction's work. */
class Run {
  readonly writes = new GatheredWrites();
  readonly #asking: Asking;
  readonly #options: CallOptions;
  readonly #read = new Map<
    string,
    { readonly key: Uint8Array; readonly found: KeyValue | undefined }
  >();
  /** All reads are of this moment. */
  #revision: Promise<number> | undefined;

  constructor(asking: Asking, options: CallOptions) {
    this.#asking = asking;
    this.#options = options;
  }

  /** What must hold for the writes to take effect. */
  get compare(): readonly Compare[] {
    return [...this.#read.values()].map(({ key, found }) =>
      unchanged(key, found?.modRevision ?? 0),
    );
  }

  view<Value, Given>(part: Part<Value, Given>): Transaction<Value, Given> {
    const { ranges, format } = part;
    return {
      ...this.writes.view(part),
      get: async (name) => {
        const key = ranges.key(name);
        const written = this.writes.get(key);
        const value = written === undefined ? (await this.#find(key))?.value : await written.value;
        return value === undefined ? undefined : decoded(format, keyText(key), value);
      },
      in: (keyspace) => this.view(keyspace.part()),
    };
  }

  async #find(key: Uint8Array): Promise<KeyValue | undefined> {
    const known = this.#read.get(latin1(key));
    if (known !== undefined) return known.found;
    const first = this.#revision === undefined;
    const answered = this.#range(key, first ? 0 : await this.#revision!);
    if (first) {
      this.#revision = answered.then(({ revision }) => revision);
      this.#revision.catch(() => {});
    }
    const [found] = (await answered).kvs;
    this.#read.set(latin1(key), { key, found });
    return found;
  }

  #range(key: Uint8Array, revision: number) {
    const request = rangeRequest(key, { revision });
    return this.#asking.ask(this.#options, (limits) => this.#asking.home.range(request, limits));
  }
}

/** Runs `work` until what it has read still holds when it writes. */
export async function transact<Value, Given, Result>(
  { asking, writer }: { readonly asking: Asking; readonly writer: Writer },
  part: Part<Value, Given>,
  work: (txn: Transaction<Value, Given>) => Result | Promise<Result>,
  options: WriteOptions,
): Promise<Result> {
  const endsMs = asking.clock.monotonicMs() + (options.timeoutMs ?? asking.timeoutMs);
  for (;;) {
    const left = { ...options, timeoutMs: endsMs - asking.clock.monotonicMs() };
    const run = new Run(asking, left);
    const result = await work(run.view(part));
    // What was only read is of one moment as it is.
    if (run.writes.size === 0 && options.holding === undefined) return result;
    const draft = { compare: run.compare, operations: await run.writes.operations() };
    const { succeeded } = await writer.write(left, () => draft);
    if (succeeded) return result;
  }
}

/** The writes, for keys of the whole store and values of text. */
export function storeWrites(writes: GatheredWrites): Writes<string> {
  return writes.view({
    ranges: new Ranges({ prefix: new Uint8Array(0), own: false }),
    format: text,
  });
}
