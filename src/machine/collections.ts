/**
 * The collections of a machine's state. They differ from JavaScript's in three ways that
 * replication requires. Keys are compared by value and iterated in sorted order. Values are copied
 * on write and copied on read, so only methods such as `set` change the state. Only
 * commands may write.
 */
import { pair } from '../base/page-tree.ts';
import type { Key } from './key.ts';
import { absent } from './key-tree.ts';
import { scanRangeOf } from './range-options.ts';
import type { CollectionTable } from './table.ts';

/** A range bound. For array keys it may be a prefix, which sorts before all keys that extend it. */
export type BoundOf<K> = K extends readonly Key[] ? readonly Key[] : K;

/** A key range of an ordered map. */
export interface RangeOf<K> {
  /** The inclusive start. Default: the first key. */
  readonly from?: BoundOf<K>;
  /** The exclusive end. Default: no upper bound. */
  readonly to?: BoundOf<K>;
  /** Only the keys that start with this text, or with these elements. Default: all keys. */
  readonly prefix?: K extends string ? string : K extends readonly Key[] ? readonly Key[] : never;
  /** Iterates in descending key order. Default false. */
  readonly reverse?: boolean;
  /** The maximum number of entries. Default: no limit. */
  readonly limit?: number;
}

const keysOf = (table: CollectionTable): CollectionTable => table.unchecked ?? table;

/** A map in a machine's state. Declare it with `map()`. */
export class StateMap<K extends Key, V> {
  /** Used internally. The table that stores the entries. */
  protected readonly table: CollectionTable;

  /** Use `map()`. */
  constructor(table: CollectionTable) {
    this.table = table;
  }

  get size(): number {
    return this.table.size;
  }

  get(key: K): V | undefined {
    const value = this.table.get(key);
    return value === absent ? undefined : (value as V);
  }

  has(key: K): boolean {
    return this.table.has(key);
  }

  /** @throws QuorateError `read-only`, `over-quota`, `unsupported-value`, `value-too-large` */
  set(key: K, value: V): this {
    this.table.set(key, value);
    return this;
  }

  /** Deletes a key. Returns whether it existed. */
  delete(key: K): boolean {
    return this.table.delete(key);
  }

  clear(): void {
    this.table.clear();
  }

  entries(): IterableIterator<[K, V]> {
    return this.table.scan(pair) as IterableIterator<[K, V]>;
  }

  keys(): IterableIterator<K> {
    return keysOf(this.table).scan((key) => key as K);
  }

  values(): IterableIterator<V> {
    return this.table.scan((_, value) => value as V);
  }

  [Symbol.iterator](): IterableIterator<[K, V]> {
    return this.entries();
  }
}

/** A sorted map with range queries. Declare it with `orderedMap()`. */
export class StateOrderedMap<K extends Key, V> extends StateMap<K, V> {
  /** Entries of a range, in order. */
  *range(options: RangeOf<K> = {}): IterableIterator<[K, V]> {
    const range = scanRangeOf(options, this.table);
    let { limit: left = Number.POSITIVE_INFINITY } = options;
    if (left <= 0) return;
    for (const entry of this.table.scan(pair, range)) {
      yield entry as [K, V];
      if (--left <= 0) return;
    }
  }

  first(): [K, V] | undefined {
    return this.table.end(false) as [K, V] | undefined;
  }

  last(): [K, V] | undefined {
    return this.table.end(true) as [K, V] | undefined;
  }
}

/** A set in a machine's state. Declare it with `set()`. */
export class StateSet<E extends Key> {
  readonly #table: CollectionTable;

  /** Use `set()`. */
  constructor(table: CollectionTable) {
    this.#table = table;
  }

  get size(): number {
    return this.#table.size;
  }

  has(element: E): boolean {
    return this.#table.has(element);
  }

  /** @throws QuorateError `read-only`, `over-quota`, `unsupported-value` */
  add(element: E): this {
    if (!this.#table.has(element)) this.#table.set(element, undefined);
    return this;
  }

  /** Deletes an element. Returns whether it existed. */
  delete(element: E): boolean {
    return this.#table.delete(element);
  }

  clear(): void {
    this.#table.clear();
  }

  values(): IterableIterator<E> {
    return this.#table.scan((element) => element as E);
  }

  [Symbol.iterator](): IterableIterator<E> {
    return this.values();
  }
}

/**
 * A double-ended list in a machine's state. Declare it with `list()`. Elements keep their internal
 * positions, so removing the first one does not move the others.
 */
export class StateList<V> {
  readonly #table: CollectionTable;

  /** Use `list()`. */
  constructor(table: CollectionTable) {
    this.#table = table;
  }

  get length(): number {
    return this.#table.size;
  }

  /** Returns the element at an index. A negative index counts from the end. */
  at(index: number): V | undefined {
    const place = this.#place(index);
    return place === undefined ? undefined : (this.#table.get(place) as V);
  }

  /** Replaces the element at an index. Returns whether it existed. */
  set(index: number, value: V): boolean {
    const place = this.#place(index);
    if (place === undefined) return false;
    this.#table.set(place, value);
    return true;
  }

  /** Adds at the end; returns the new length. */
  push(...values: readonly V[]): number {
    for (const value of values) {
      const last = keysOf(this.#table).end(true);
      this.#table.set(last === undefined ? 0 : (last[0] as number) + 1, value);
    }
    return this.length;
  }

  /** Removes and returns the last element. */
  pop(): V | undefined {
    return this.#take(true);
  }

  /** Removes and returns the first element. */
  shift(): V | undefined {
    return this.#take(false);
  }

  /** Prepends the values, starting with the last argument. Returns the new length. */
  unshift(...values: readonly V[]): number {
    for (const value of values.toReversed()) {
      const first = keysOf(this.#table).end(false);
      this.#table.set(first === undefined ? 0 : (first[0] as number) - 1, value);
    }
    return this.length;
  }

  clear(): void {
    this.#table.clear();
  }

  values(): IterableIterator<V> {
    return this.#table.scan((_, value) => value as V);
  }

  [Symbol.iterator](): IterableIterator<V> {
    return this.values();
  }

  #take(last: boolean): V | undefined {
    const entry = this.#table.end(last);
    if (entry === undefined) return undefined;
    this.#table.delete(entry[0]);
    return entry[1] as V;
  }

  #place(index: number): number | undefined {
    const { size } = this.#table;
    const at = index < 0 ? size + index : index;
    if (!Number.isInteger(at) || at < 0 || at >= size) return undefined;
    return (keysOf(this.#table).end(false)![0] as number) + at;
  }
}

/** A single value in a machine's state. Declare it with `cell()`. */
export class StateCell<V> {
  readonly #table: CollectionTable;
  readonly #initial: V;

  /** Use `cell()`. */
  constructor(table: CollectionTable, initial: V) {
    this.#table = table;
    this.#initial = initial;
  }

  get value(): V {
    const value = this.#table.get(0);
    return value === absent ? this.#initial : (value as V);
  }

  /** @throws QuorateError `read-only`, `unsupported-value`, `value-too-large` */
  set value(value: V) {
    this.#table.set(0, value);
  }
}
