/**
 * Merges stacked sorted sources. For equal keys the upper source wins, and a tombstone (`null`)
 * hides the entry.
 */
import { compareBytes } from '../base/compare-bytes.ts';
import type { StorePair, StoreRange } from '../ports/store.ts';
import type { TableCursor, TableRange } from './sorted-table.ts';

/** A layer's value for a key. `null` is a tombstone. */
export type Layered = Uint8Array | null;

/** A read-only layer of values and tombstones. */
export interface LayerView {
  /** An upper bound on the number of entries. */
  readonly size: number;
  /** Returns undefined if this layer has neither a value nor a tombstone for the key. */
  get(key: Uint8Array): Layered | undefined;
  cursor(range?: TableRange): TableCursor<Layered>;
}

/** A cursor over merged layers, ordered from top to bottom. It also yields tombstones. */
export class MergedCursor implements TableCursor<Layered> {
  readonly #sources: readonly TableCursor<Layered>[];
  #first: TableCursor<Layered> | undefined;

  constructor(sources: readonly TableCursor<Layered>[]) {
    this.#sources = sources;
    this.#first = firstOf(this.#sources, 1);
  }

  get valid(): boolean {
    return this.#first !== undefined;
  }

  get key(): Uint8Array {
    return this.#first!.key;
  }

  get value(): Layered {
    return this.#first!.value;
  }

  advance(): void {
    skip(this.#sources, this.#first!);
    this.#first = firstOf(this.#sources, 1);
  }
}

/** The source with the next key. On a tie, the topmost source wins. */
function firstOf(
  sources: readonly TableCursor<Layered>[],
  sign: number,
): TableCursor<Layered> | undefined {
  let first: TableCursor<Layered> | undefined;
  for (const source of sources) {
    if (!source.valid) continue;
    if (first === undefined || compareBytes(source.key, first.key) * sign < 0) first = source;
  }
  return first;
}

/** Advances a source, and those below that have the same key. */
function skip(sources: readonly TableCursor<Layered>[], first: TableCursor<Layered>): void {
  const { key } = first;
  for (const source of sources) {
    if (source !== first && source.valid && compareBytes(source.key, key) === 0) source.advance();
  }
  first.advance();
}

/** Iterates over layers, ordered from top to bottom, merged with the store below them. */
export class MergedIterator implements IterableIterator<StorePair> {
  readonly #sources: readonly TableCursor<Layered>[];
  readonly #store: StoreCursor;
  readonly #sign: number;
  readonly #check: () => void;

  /** @param check called before each step; it should throw if the state has changed */
  constructor(
    layers: readonly TableCursor<Layered>[],
    stored: IterableIterator<StorePair> | undefined,
    range: StoreRange,
    check: () => void,
  ) {
    this.#store = new StoreCursor(stored);
    this.#sources = [...layers, this.#store];
    this.#sign = range.reverse === true ? -1 : 1;
    this.#check = check;
  }

  [Symbol.iterator](): this {
    return this;
  }

  next(): IteratorResult<StorePair> {
    this.#check();
    for (;;) {
      const first = firstOf(this.#sources, this.#sign);
      if (first === undefined) return { done: true, value: undefined };
      const { key, value } = first;
      skip(this.#sources, first);
      if (value !== null) return { done: false, value: { key, value } };
    }
  }

  return(): IteratorResult<StorePair> {
    this.#store.close();
    return { done: true, value: undefined };
  }
}

/** Adapts a store's iterator to a cursor. */
class StoreCursor implements TableCursor<Layered> {
  readonly #walk: IterableIterator<StorePair> | undefined;
  #pair: StorePair | undefined;

  constructor(iterator: IterableIterator<StorePair> | undefined) {
    this.#walk = iterator;
    this.advance();
  }

  get valid(): boolean {
    return this.#pair !== undefined;
  }

  get key(): Uint8Array {
    return this.#pair!.key;
  }

  get value(): Layered {
    return this.#pair!.value;
  }

  advance(): void {
    const step = this.#walk?.next();
    this.#pair = step === undefined || step.done === true ? undefined : step.value;
  }

  close(): void {
    if (this.#pair === undefined) return;
    this.#pair = undefined;
    this.#walk?.return?.();
  }
}
