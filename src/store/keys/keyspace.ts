/**
 * A keyspace: the keys under one prefix, with one value format. Reads are linearizable: they see
 * every write that was acknowledged to any client before they started.
 */

import { checkNumber } from '../../base/check-number.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import { type NamesOf, readOptions, readSelection } from '../../base/known-options.ts';
import { latin1 } from '../../base/latin1.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import { type ByteString, toBytes } from '../../primitives/byte-string.ts';
import { deleteRange, getKey, putKey, write } from '../../primitives/keys.ts';
import { withOutcome } from '../backends/calls/failures.ts';
import { type Key, keyText } from '../backends/key-layout.ts';
import { covering } from '../runtime/batch-work.ts';
import type { Core } from '../runtime/core.ts';
import { deliveryUs } from '../runtime/delivery-budget.ts';
import {
  type CallOptions,
  callOptionNames,
  fenceOf,
  type WriteOptions,
  writeOptionNames,
} from '../runtime/options.ts';
import {
  decoded,
  decodeKeyValue,
  encodeForCall,
  type Format,
  type FormatLike,
  formatOf,
  whenEncoded,
} from '../values/formats.ts';
import type { Part } from '../writes/part.ts';
import { type PutOptions, putOf, putOptionNames } from '../writes/put-options.ts';
import { type KeyRange, keyRangeNames, needsRange, type Place, Ranges } from '../writes/ranges.ts';
import { changesOf, checkRevision } from './changes.ts';
import { type CompareAndSet, compareAndSet } from './compare-and-set.ts';
import { Pager } from './pager.ts';
import { warnIfWatchingRecords } from './record-watch.ts';
import { type Transaction, transact } from './transaction.ts';

/** A key with its value and revisions. */
export interface Entry<Value> {
  /** The key, without the keyspace's prefix. */
  readonly key: string;
  readonly value: Value;
  /**
   * The revision of the last write to this key. The store's revision increases with every write.
   */
  readonly revision: number;
  /** The revision at which the key was created. */
  readonly createRevision: number;
}

/** An event from `watch()`. */
export type Change<Value> =
  | ({ readonly type: 'put' } & Entry<Value>)
  | { readonly type: 'delete'; readonly key: string; readonly revision: number };

/** Options of `entries()`. */
export interface EntriesOptions extends CallOptions, KeyRange {
  /** The maximum number of entries. Default: no limit. */
  readonly limit?: number;
  /** Iterates in descending key order. Default false. */
  readonly reverse?: boolean;
  /** Reads at this revision, which must not have been compacted. Default: the latest revision. */
  readonly revision?: number;
}

/** Options of `watch()`. */
export interface WatchOptions extends KeyRange {
  /** Aborts the watch, which then throws with code `aborted`. Default: none. */
  readonly signal?: AbortSignal;
  /** Starts after this revision. Default: the current revision. */
  readonly after?: number;
}

const entriesOptionNames: NamesOf<EntriesOptions> = {
  ...callOptionNames,
  ...keyRangeNames,
  limit: 'number',
  reverse: 'boolean',
  revision: 'number',
};
const watchOptionNames: NamesOf<WatchOptions> = {
  ...keyRangeNames,
  signal: 'signal',
  after: 'number',
};

const listedAtOnce = 500;
/** The most keys deleted in one batch. More would block other requests for too long. */
const deletedAtOnce = 1_000;

/** A set of keys that share a prefix and a value format. */
export class Keyspace<Value, Given = Value> {
  readonly #core: Core;
  readonly #format: Format<Value, Given>;
  readonly #ranges: Ranges;

  /** Use {@link Keyspace.keyspace}. */
  constructor(core: Core, place: Place, format: FormatLike<Value, Given>) {
    this.#core = core;
    this.#format = formatOf(format);
    this.#ranges = new Ranges(place);
  }

  /**
   * Returns a nested keyspace for the keys that start with `prefix`.
   *
   * @param format `text`, `json()`, `bytes`, or a Standard Schema (zod, valibot, arktype and
   *   others; see standardschema.dev)
   */
  keyspace<Inner, InnerGiven = Inner>(
    prefix: Key,
    format: FormatLike<Inner, InnerGiven>,
  ): Keyspace<Inner, InnerGiven> {
    return new Keyspace(this.#core, this.#ranges.inner(prefix), format);
  }

  /** Returns the value, or undefined if the key does not exist. */
  get(key: Key, options: CallOptions = {}): Promise<Value | undefined> {
    return this.#core.startCall('plain', () => {
      options = readOptions(options, callOptionNames);
      const at = this.#ranges.wireKey(key);
      if (needsRange(at)) return this.entry(key, options).then((entry) => entry?.value);
      return readKey(this.#core, at, this.#format, options);
    });
  }

  /** The value with its revisions, or undefined if the key does not exist. */
  async entry(key: Key, options: CallOptions = {}): Promise<Entry<Value> | undefined> {
    options = readOptions(options, callOptionNames);
    const at = this.#ranges.wireKey(key);
    if (needsRange(at)) {
      const [found] = (await this.#core.client.range(rangeRequest(toBytes(at)), options)).kvs;
      return found && this.#entry(found);
    }
    const { value, blobs } = await this.#core.executor.run(getKey, at, options);
    if (value === null) return undefined;
    return this.#entry({
      key: toBytes(at),
      value: blobs[0]!,
      modRevision: value[0],
      createRevision: value[1],
    });
  }

  /** Writes a key. @returns the revision of the write */
  put(key: Key, value: Given, options: PutOptions = {}): Promise<number> {
    return this.#core.startCall('value', () => {
      options = readOptions(options, putOptionNames);
      const at = this.#ranges.written(key);
      const changes = putOf(at, options);
      const holding = fenceOf(options.holding);
      const { executor } = this.#core;
      return whenEncoded(encodeForCall(this.#format, value, executor.cluster), (body) =>
        holding === undefined && changes.keepMs === undefined
          ? executor.runFor('revision', putKey, [at, changes.ttlMs ?? 0], options, [body])
          : executor.runFor('revision', write, { changes, holding }, options, [body]),
      );
    });
  }

  /** Deletes a key. It also works in a full store. @returns whether the key existed */
  delete(key: Key, options: WriteOptions = {}): Promise<boolean> {
    return this.#core.startCall('plain', () => {
      options = readOptions(options, writeOptionNames);
      const at = this.#ranges.written(key);
      const args = { changes: { deletes: [at] }, exists: at, holding: fenceOf(options.holding) };
      return this.#core.executor.runFor('value', write, args, options);
    });
  }

  /**
   * Deletes all keys, or those of a range, in atomic batches of 1,000.
   * @throws QuorateError `invalid-config` for an unknown option, which would widen the range
   */
  async deleteAll(options: KeyRange & WriteOptions = {}): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    options = readSelection(options, keyRangeNames, writeOptionNames);
    const { client, executor } = this.#core;
    const holding = fenceOf(options.holding);
    let deletedSome = false;
    try {
      for (let { key, rangeEnd } of this.#ranges.writtenParts(options)) {
        const pager = new Pager(deletedAtOnce);
        for (let more = true; more;) {
          // Find the end of the batch. Long keys may take several pages, but are deleted in one
          // request.
          let end = key;
          let count = 0;
          while (more && count < deletedAtOnce) {
            const page = await pager.read(deletedAtOnce - count, (limit) =>
              client.page(rangeRequest(end, { end: rangeEnd, limit, keysOnly: true }), options),
            );
            const last = page.kvs.at(-1);
            count += page.kvs.length;
            more = page.more && last !== undefined;
            end = more ? keyAfter(last!.key) : rangeEnd;
          }
          if (count === 0) break;
          const args = covering(count, { key: latin1(key), end: latin1(end), holding });
          await executor.run(deleteRange, args, options);
          deletedSome = true;
          key = end;
        }
      }
    } catch (error) {
      throw deletedSome ? withOutcome(error, true) : error;
    }
  }

  /**
   * Atomically writes or deletes a key if its current state matches the expected one.
   * @returns whether it matched
   *
   * @example
   * ```ts
   * import { memoryStore } from 'quorate/store';
   *
   * const store = memoryStore();
   * await store.compareAndSet('owner', { expected: undefined, value: 'me' }); // true
   * await store.compareAndSet('owner', { expected: undefined, value: 'you' }); // false
   * ```
   */
  compareAndSet(
    key: Key,
    change: CompareAndSet<Value, Given>,
    options: PutOptions = {},
  ): Promise<boolean> {
    return this.#core.startOperation('compareAndSet', () =>
      compareAndSet(this.#core, this, key, change, options),
    );
  }

  /**
   * Runs reads and writes as one atomic transaction, committed at a single revision. If a key that
   * `work` read changes before the commit, `work` runs again, so it should have no side effects.
   * The time spent in `work` counts against an explicit `timeoutMs`, but not against the default one.
   *
   * @returns the result of the last run of `work`
   *
   * @example
   * ```ts
   * import { json, memoryStore } from 'quorate/store';
   *
   * const accounts = memoryStore().keyspace('accounts/', json<number>());
   * await accounts.transaction(async (txn) => {
   *   txn.put('ada', ((await txn.get('ada')) ?? 0) - 30);
   *   txn.put('bob', ((await txn.get('bob')) ?? 0) + 30);
   * });
   * ```
   */
  transaction<Result>(
    work: (txn: Transaction<Value, Given>) => Result | Promise<Result>,
    options: WriteOptions = {},
  ): Promise<Result> {
    return this.#core.startOperation('transaction', () => {
      options = readOptions(options, writeOptionNames);
      return transact(this.#core, this.part(), work, options);
    });
  }

  /**
   * Iterates over the entries in key order. They are fetched lazily, all at the same revision.
   *
   * @example
   * ```ts
   * import { json, memoryStore } from 'quorate/store';
   *
   * const users = memoryStore().keyspace('users/', json<{ name: string }>());
   * for await (const { key, value } of users.entries()) console.log(key, value.name);
   * ```
   */
  async *entries(options: EntriesOptions = {}): AsyncGenerator<Entry<Value>, void> {
    options = readOptions(options, entriesOptionNames);
    const { limit = Number.POSITIVE_INFINITY, reverse = false } = options;
    checkNumber('limit', limit);
    checkRevision(options.revision);
    let { revision = 0 } = options;
    const range = this.#ranges.range(options);
    let { key, rangeEnd } = range;
    const pager = new Pager(listedAtOnce);
    const { keyListings, clock } = this.#core;
    const order = reverse ? ({ sortOrder: 'descend' } as const) : {};
    for (let left = limit; left > 0;) {
      const page = await pager.read(left, (count) =>
        this.#core.client.page(
          rangeRequest(key, { end: rangeEnd, limit: count, revision, ...order }),
          options,
        ),
      );
      if (revision === 0) ({ revision } = page);
      for (const found of page.kvs) {
        if (!this.#ranges.isShown(found.key, range)) continue;
        left--;
        const turn = keyListings.take(deliveryUs(found.key.length + found.value.length));
        if (turn !== undefined) await turn;
        // Only a snapshot is timed, because writers would outrun a watch that is slow to decode.
        const startMs = clock.monotonicMs();
        const entry = await this.#entry(found);
        keyListings.spendSince(startMs);
        yield entry;
      }
      const last = page.kvs.at(-1);
      if (!page.more || last === undefined) return;
      if (reverse) rangeEnd = last.key;
      else key = keyAfter(last.key);
    }
  }

  /**
   * Yields each change once and in order, and resumes after reconnects and leader changes.
   *
   * Throws `compacted` if the history needed to resume is gone, also after a restore: read the entries
   * again and watch from that revision. Throws `invalid-input` if a value does not match the format: pass
   * `details.revision` as `after` to continue.
   *
   * @example
   * ```ts
   * import { memoryStore } from 'quorate/store';
   *
   * for await (const change of memoryStore().watch({ prefix: 'jobs/' })) {
   *   console.log(change.type, change.key, 'at', change.revision);
   * }
   * ```
   */
  watch(options: WatchOptions = {}): AsyncIterableIterator<Change<Value>> {
    options = readOptions(options, watchOptionNames);
    checkRevision(options.after);
    const { signal, after } = options;
    const range = this.#ranges.range(options);
    warnIfWatchingRecords(this.#core, range);
    const changes = changesOf(this.#core.client, range, { signal, after, mayBeAhead: true });
    const close = async (): Promise<IteratorResult<Change<Value>>> => {
      await changes.return();
      return { done: true, value: undefined };
    };
    type Call = { result: Promise<IteratorResult<Change<Value>>> | undefined };
    /** The calls whose change waits for its turn. */
    const held = new Set<Call>();
    const next = async (call: Call): Promise<IteratorResult<Change<Value>>> => {
      for (;;) {
        const result = await changes.next();
        if (result.done === true) return { done: true, value: undefined };
        const { type, kv } = result.value;
        const turn = this.#core.keyDeliveries.take(deliveryUs(kv.key.length + kv.value.length));
        if (turn !== undefined) {
          held.add(call);
          await turn;
          held.delete(call);
        }
        if (!this.#ranges.isShown(kv.key, range)) continue;
        if (type === 'put') {
          try {
            return { done: false, value: { type, ...(await this.#entry(kv)) } };
          } catch (error) {
            // `for await` does not call `return()` when `next()` rejects, so close the watch here.
            await close();
            throw error;
          }
        }
        const value = { type, key: this.#ranges.name(kv.key), revision: kv.modRevision };
        return { done: false, value };
      }
    };
    return {
      next() {
        const call: Call = { result: undefined };
        call.result = next(call);
        return call.result;
      },
      async return() {
        const result = await close();
        // Held changes are delivered first. Their callers get any error.
        if (held.size > 0) await Promise.allSettled([...held].map((call) => call.result));
        return result;
      },
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  }

  /** Returns the keyspace's location and value format. Used by transactions. */
  part(): Part<Value, Given> {
    return { ranges: this.#ranges, format: this.#format };
  }

  async #entry({
    key,
    value,
    modRevision,
    createRevision,
  }: Omit<KeyValue, 'version' | 'lease'>): Promise<Entry<Value>> {
    const name = this.#ranges.name(key);
    const fields = { revision: modRevision };
    const decodedValue = await decoded(this.#format, keyText(key), value, fields);
    return { key: name, value: decodedValue, revision: modRevision, createRevision };
  }
}

function keyAfter(key: Uint8Array): Uint8Array {
  return joinBytes([key, Uint8Array.of(0)]);
}

/** A separate function, so that a pending read retains nothing but its key. */
function readKey<Value>(
  { executor }: Core,
  at: ByteString,
  format: Format<Value, never>,
  options: CallOptions,
): Promise<Value | undefined> {
  return executor
    .run(getKey, at, options)
    .then(({ value, blobs }) =>
      value === null ? undefined : decodeKeyValue(format, at, blobs[0]!, value[0]),
    );
}
