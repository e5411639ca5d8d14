/** An in-memory table, backed by a copy-on-write page tree. */
import { QuorateError } from '../base/errors.ts';
import { freezeValue, peekValue, thawValue } from './frozen-value.ts';
import { everything, type Journal, type Recorder } from './journal.ts';
import { freezeKey, type Key, thawKey } from './key.ts';
import { type Absent, absent, type KeyTreeView, keyTree, type ScanRange } from './key-tree.ts';
import type { FrozenTable, Picker, Table, TableInit } from './table.ts';
import { addHash, entryHash, subtractHash, textHash } from './value-hash.ts';

interface Emptied {
  readonly view: KeyTreeView<unknown>;
  readonly hash: number;
}

export class MemoryTable implements Table, Recorder {
  readonly name: string;
  readonly #journal: Journal;
  readonly #entriesMax: number;
  readonly #tree = keyTree<unknown>();
  readonly #seed: number;
  #hash = 0;

  constructor({ name, journal, entriesMax }: TableInit) {
    this.name = name;
    this.#journal = journal;
    this.#entriesMax = entriesMax;
    this.#seed = textHash(name) >>> 0;
  }

  get size(): number {
    return this.#tree.size;
  }

  get hash(): number {
    return this.#hash;
  }

  get(key: Key): unknown | Absent {
    return thawValue(this.#tree.get(key));
  }

  has(key: Key): boolean {
    return this.#tree.get(key) !== absent;
  }

  set(key: Key, value: unknown): unknown {
    this.#journal.check();
    const frozenKey = freezeKey(key);
    const frozen = freezeValue(value);
    const before = this.#put(frozenKey, frozen);
    if (before === absent && this.#tree.size > this.#entriesMax) {
      this.#put(frozenKey, absent);
      const message = `${this.name} holds at most ${this.#entriesMax} entries`;
      throw new QuorateError('over-quota', message, { details: { part: this.name } });
    }
    this.#journal.record(this, frozenKey, before, frozen);
    return frozen;
  }

  delete(key: Key): boolean {
    this.#journal.check();
    const frozenKey = freezeKey(key);
    const before = this.#put(frozenKey, absent);
    if (before === absent) return false;
    this.#journal.record(this, frozenKey, before, absent);
    return true;
  }

  clear(): void {
    this.#journal.check();
    if (this.#tree.size === 0) return;
    const before: Emptied = { view: this.#tree.snapshot(), hash: this.#hash };
    this.reset();
    this.#journal.record(this, everything, before, absent);
  }

  scan<Picked>(pick: Picker<Picked>, range?: ScanRange): IterableIterator<Picked> {
    return this.#tree.scan((key, frozen) => pick(thawKey(key), thawValue(frozen)), range);
  }

  end(reverse: boolean): [Key, unknown] | undefined {
    const entry = reverse ? this.#tree.last() : this.#tree.first();
    return entry === undefined ? undefined : [thawKey(entry[0]), thawValue(entry[1])];
  }

  freeze(): FrozenTable {
    const view = this.#tree.snapshot();
    return {
      size: view.size,
      *entries() {
        for (const [key, frozen] of view.entries()) yield [key, peekValue(frozen)];
      },
    };
  }

  load(key: Key, value: unknown): void {
    this.#put(freezeKey(key), freezeValue(value));
  }

  reset(): void {
    this.#tree.clear();
    this.#hash = 0;
  }

  undo(key: Key | typeof everything, before: unknown): void {
    if (key !== everything) {
      this.#put(key, before);
      return;
    }
    const { view, hash } = before as Emptied;
    this.#tree.revert(view);
    this.#hash = hash;
  }

  give(after: unknown): unknown {
    return thawValue(after);
  }

  /** Writes a frozen value or removes the key, and updates the hash. Returns the old value. */
  #put(key: Key, frozen: unknown): unknown {
    const before = frozen === absent ? this.#tree.delete(key) : this.#tree.set(key, frozen);
    if (before !== absent) this.#hash = subtractHash(this.#hash, this.#entryHash(key, before));
    if (frozen !== absent) this.#hash = addHash(this.#hash, this.#entryHash(key, frozen));
    return before;
  }

  #entryHash(key: Key, frozen: unknown): number {
    return entryHash(this.#seed, key, peekValue(frozen));
  }
}
