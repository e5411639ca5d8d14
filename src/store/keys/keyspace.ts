/**
 * Keys and values: the part of a store whose keys begin alike, with values of one kind. Reads are
 * linearizable: they see every write that was answered before they began, by whomever.
 */
import { checkOptions, type NamesOf } from '../../base/known-options.ts';
import { compareOf, deleteRequest, putRequest, rangeRequest } from '../../mvcc/make-request.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import { checkNumber, durationMsMax } from '../check-number.ts';
import { type Key, keyText } from '../key-layout.ts';
import { type CallOptions, callOptionNames } from '../runtime/asking.ts';
import type { Core } from '../runtime/core.ts';
import { unchanged, type WriteOptions, writeOptionNames } from '../runtime/writer.ts';
import { changesOf, checkRevision } from './changes.ts';
import { decoded, type Format, type FormatLike, formatOf } from './formats.ts';
import type { Part } from './part.ts';
import { type KeyRange, keyRangeNames, type Place, Ranges } from './ranges.ts';
import { type Transaction, transact } from './transaction.ts';

/** A key with its value, as it was at some revision. */
export interface Entry<Value> {
  /** Without what all keys of the keyspace begin with. */
  readonly key: string;
  readonly value: Value;
  /** When it was last written: revisions grow with every write to the store. */
  readonly revision: number;
  /** When it was created. */
  readonly createRevision: number;
}

/** A change of a key. */
export type Change<Value> =
  | ({ readonly type: 'put' } & Entry<Value>)
  | { readonly type: 'delete'; readonly key: string; readonly revision: number };

/** What may be said of a put. */
export interface PutOptions extends WriteOptions {
  /** After so long the key is deleted: a second and more, in whole seconds, rounded up. */
  readonly ttlMs?: number;
  /**
   * Keep the key for so long at least, and four times as long at most: many keys go together then, which
   * costs the cluster far less than a time for each.
   */
  readonly keepMs?: number | undefined;
}

/** What a key shall become, and what it must be before. `undefined` stands for no key. */
export type CompareAndSet<Value, Given> = { readonly value: Given | undefined } & (
  | { readonly expected: Value | undefined }
  /** The `revision` of an {@link Entry}; 0: there must be no such key. */
  | { readonly revision: number }
);

/** What may be said of a walk through entries. */
export interface EntriesOptions extends CallOptions, KeyRange {
  /** At most so many. */
  readonly limit?: number;
  /** From the last key to the first. */
  readonly reverse?: boolean;
  /** As it was at that revision, as long as the cluster remembers it. */
  readonly revision?: number;
}

/** What may be said of a watch. */
export interface WatchOptions extends KeyRange {
  /** Ends the watch: it fails as `aborted`. */
  readonly signal?: AbortSignal;
  /** Go on behind this revision. By default everything is told that happens from now on. */
  readonly after?: number;
}

const putOptionNames: NamesOf<PutOptions> = { ...writeOptionNames, ttlMs: true, keepMs: true };
const entriesOptionNames: NamesOf<EntriesOptions> = {
  ...{ ...callOptionNames, ...keyRangeNames },
  ...{ limit: true, reverse: true, revision: true },
};
const watchOptionNames: NamesOf<WatchOptions> = {
  ...keyRangeNames,
  signal: 'signal',
  after: 'number',
};

const pageKeys = 500;
/** A larger deletion would hold everybody else up. */
const deletedAtOnce = 1_000;

/** Keys with a common prefix, and values of one kind. */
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
   * The part of this one whose keys begin with `prefix`.
   *
   * @param format `text`, `json()`, `bytes`, or a schema: of zod, valibot, arktype or any other that
   *   follows standardschema.dev
   */
  keyspace<Inner, InnerGiven = Inner>(
    prefix: Key,
    format: FormatLike<Inner, InnerGiven>,
  ): Keyspace<Inner, InnerGiven> {
    return new Keyspace(this.#core, this.#ranges.inner(prefix), format);
  }

  /** The value, or undefined where there is no such key. */
  async get(key: Key, options: CallOptions = {}): Promise<Value | undefined> {
    return (await this.entry(key, options))?.value;
  }

  /** The value with its revisions, or undefined where there is no such key. */
  async entry(key: Key, options: CallOptions = {}): Promise<Entry<Value> | undefined> {
    const [found] = await this.#read(this.#ranges.key(key), options);
    return found === undefined ? undefined : this.#entry(found);
  }

  /** Writes a key. @returns the revision that this made */
  async put(key: Key, value: Given, options: PutOptions = {}): Promise<number> {
    checkOptions(options, putOptionNames);
    const at = this.#ranges.written(key);
    const bytes = await this.#format.encode(value);
    const lease = await this.#lease(options);
    const { revision } = await this.#core.writer.write(options, () => ({
      operations: [putRequest(at, bytes, { lease })],
    }));
    return revision;
  }

  /** Deletes a key. @returns whether there was one */
  async delete(key: Key, options: WriteOptions = {}): Promise<boolean> {
    checkOptions(options, writeOptionNames);
    const at = this.#ranges.written(key);
    const { succeeded } = await this.#core.writer.write(options, () => ({
      compare: [compareOf(at, 'greater', { target: 'create', createRevision: 0 })],
      operations: [deleteRequest(at)],
    }));
    return succeeded;
  }

  /** Deletes all keys, or those of a range: a thousand at a time, each thousand at one moment. */
  async deleteAll(options: KeyRange & WriteOptions = {}): Promise<void> {
    checkOptions(options, { ...keyRangeNames, ...writeOptionNames });
    const { asking, writer } = this.#core;
    for (const { key, rangeEnd } of this.#ranges.writtenParts(options)) {
      const request = rangeRequest(key, { end: rangeEnd, limit: deletedAtOnce, keysOnly: true });
      for (let more = true; more; ) {
        const page = await asking.ask(options, (limits) => asking.home.range(request, limits));
        const last = page.kvs.at(-1);
        if (last === undefined) break;
        more = page.more;
        const end = more ? Uint8Array.of(...last.key, 0) : rangeEnd;
        await writer.write(options, () => ({ operations: [deleteRequest(key, { end })] }));
      }
    }
  }

  /**
   * Writes or deletes a key if it is what it is expected to be.
   * @returns whether it was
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
  async compareAndSet(
    key: Key,
    change: CompareAndSet<Value, Given>,
    options: PutOptions = {},
  ): Promise<boolean> {
    checkOptions(options, putOptionNames);
    const at = this.#ranges.written(key);
    const { value } = change;
    const bytes = value === undefined ? undefined : await this.#format.encode(value);
    let revision = 'revision' in change ? change.revision : 0;
    if ('expected' in change && change.expected !== undefined) {
      const present = await this.entry(key, options);
      if (present === undefined || !sameValue(present.value, change.expected)) return false;
      revision = present.revision;
    }
    const lease = bytes === undefined ? 0n : await this.#lease(options);
    const { succeeded } = await this.#core.writer.write(options, () => ({
      compare: [unchanged(at, revision)],
      operations: [bytes === undefined ? deleteRequest(at) : putRequest(at, bytes, { lease })],
    }));
    // Another may have written the same value anew meanwhile, which is expected too.
    if (succeeded || 'revision' in change || change.expected === undefined) return succeeded;
    return this.compareAndSet(key, change, options);
  }

  /**
   * Several reads and writes as one: either all of it happens, at one revision, or nothing. `work` is
   * run again if something that it has read was changed meanwhile, so it should do nothing else.
   *
   * @returns what `work` returned the last time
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
  async transaction<Result>(
    work: (txn: Transaction<Value, Given>) => Result | Promise<Result>,
    options: WriteOptions = {},
  ): Promise<Result> {
    checkOptions(options, writeOptionNames);
    const { asking, writer } = this.#core;
    return transact({ asking, writer }, this.part(), work, options);
  }

  /**
   * The entries in the order of their keys, all as they were at one moment, read as they are needed.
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
    checkOptions(options, entriesOptionNames);
    const { limit = Number.POSITIVE_INFINITY, reverse = false } = options;
    checkNumber('limit', limit);
    checkRevision(options.revision);
    let { revision = 0 } = options;
    const range = this.#ranges.range(options);
    let { key, rangeEnd } = range;
    for (let left = limit; left > 0; ) {
      const request = rangeRequest(key, {
        end: rangeEnd,
        limit: Math.min(left, pageKeys),
        revision,
        ...(reverse ? { sortOrder: 'descend' } : {}),
      });
      const page = await this.#core.asking.ask(options, (limits) =>
        this.#core.asking.home.range(request, limits),
      );
      if (revision === 0) ({ revision } = page);
      for (const found of page.kvs) {
        if (!this.#ranges.isShown(found.key, range)) continue;
        left--;
        yield await this.#entry(found);
      }
      const last = page.kvs.at(-1);
      if (!page.more || last === undefined) return;
      if (reverse) rangeEnd = last.key;
      else key = Uint8Array.of(...last.key, 0);
    }
  }

  /**
   * What happens to the keys, each change once, in order. It goes on through lost connections and
   * changes of leader; where the cluster remembers too little to do so it fails as `compacted`: read
   * the entries again, and watch from then on. A value that is not of the format ends it too, as
   * `invalid-input`: `details.revision` says where to go on after.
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
    checkOptions(options, watchOptionNames);
    checkRevision(options.after);
    const { signal, after } = options;
    const range = this.#ranges.range(options);
    const changes = changesOf(this.#core.asking, range, { signal, after });
    const next = async (): Promise<IteratorResult<Change<Value>>> => {
      for (;;) {
        const result = await changes.next();
        if (result.done === true) return { done: true, value: undefined };
        const { type, kv } = result.value;
        if (!this.#ranges.isShown(kv.key, range)) continue;
        if (type === 'put') {
          try {
            return { done: false, value: { type, ...(await this.#entry(kv)) } };
          } catch (error) {
            // Whoever walks through it leaves without a word.
            await changes.return();
            throw error;
          }
        }
        const value = { type, key: this.#ranges.name(kv.key), revision: kv.modRevision };
        return { done: false, value };
      }
    };
    return {
      next,
      return: async () => {
        await changes.return();
        return { done: true, value: undefined };
      },
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  }

  /** For transactions: where the keys are, and what their values are made of. */
  part(): Part<Value, Given> {
    return { ranges: this.#ranges, format: this.#format };
  }

  async #read(key: Uint8Array, options: CallOptions): Promise<readonly KeyValue[]> {
    const { asking } = this.#core;
    const request = rangeRequest(key);
    return (await asking.ask(options, (limits) => asking.home.range(request, limits))).kvs;
  }

  async #entry({ key, value, modRevision, createRevision }: KeyValue): Promise<Entry<Value>> {
    const name = this.#ranges.name(key);
    const facts = { revision: modRevision };
    const decodedValue = await decoded(this.#format, keyText(key), value, facts);
    return { key: name, value: decodedValue, revision: modRevision, createRevision };
  }

  async #lease({ ttlMs, keepMs, ...options }: PutOptions): Promise<bigint> {
    checkNumber('ttlMs', ttlMs, { min: 1, max: durationMsMax });
    checkNumber('keepMs', keepMs, { min: 1, max: durationMsMax });
    if (ttlMs === undefined) return keepMs === undefined ? 0n : this.#core.expiry.atLeast(keepMs);
    const { asking } = this.#core;
    const seconds = Math.ceil(ttlMs / 1000);
    return (await asking.ask(options, (limits) => asking.home.grantLease(seconds, limits))).id;
  }
}

/** Whether two values say the same; the order of an object's fields does not count. */
function sameValue(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (Object.getPrototypeOf(a) !== Object.getPrototypeOf(b)) return false;
  if (a instanceof Date) return a.getTime() === (b as Date).getTime();
  const fieldsOf = (of: object): string[] =>
    Object.keys(of).filter((name) => (of as Record<string, unknown>)[name] !== undefined);
  const names = fieldsOf(a);
  return (
    names.length === fieldsOf(b).length &&
    names.every((name) =>
      sameValue((a as Record<string, unknown>)[name], (b as Record<string, unknown>)[name]),
    )
  );
}
