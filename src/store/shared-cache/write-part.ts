/**
 * Up to `partSize` changes that have one outcome. Their values are kept without waiting for the store, so that a
 * pending write holds no memory beyond `bytesMax`. Nobody gets such a value until the part has ended.
 */
import type { Clock } from '../../ports/clock.ts';
import { nextSlice } from '../../ports/sleep.ts';
import type { Entries, Entry } from './entries.ts';

export type Described = Pick<Entry, 'key' | 'tags' | 'expiresAtMs'>;

export interface Values {
  readonly entries: Entries;
  /** @returns the value's write id, or 0 if it cannot be cached */
  keep(about: Described, value: Uint8Array, proof: Entry['proof']): number;
}

interface Target extends Described {
  /** Keys to delete with it. */
  readonly aliases?: readonly string[] | undefined;
  /** A read that must end first. It neither rejects nor takes long, so the change can join a group. */
  readonly earlier?: Promise<unknown> | undefined;
}

/** A value to set. One that has expired deletes its key. */
export interface Item extends Target {
  readonly value: Uint8Array | Promise<Uint8Array>;
}

export interface Change extends Target {
  /** 0 deletes the key, and undefined writes nothing. */
  writeId: number | undefined;
  /** The write id of this process's previous value. */
  readonly replaced: number | undefined;
}

export const isEncoded = ({ value }: Item): boolean => ArrayBuffer.isView(value);

export class WritePart {
  readonly changes: Change[] = [];
  /** Those of the values that have an asynchronous format. */
  readonly encodings: Promise<unknown>[] = [];
  /** How many pending writes it counts as. */
  weight = 0;
  readonly #values: Values;
  readonly #ended = Promise.withResolvers<void>();
  #hasEnded = false;
  /** For a call's further part: resolves once it has its changes. */
  #added: Promise<void> | undefined;

  constructor(values: Values) {
    this.#values = values;
  }

  get isLate(): boolean {
    return this.#added !== undefined;
  }

  add(items: readonly Item[]): void {
    const { entries } = this.#values;
    for (const { key, aliases, tags, expiresAtMs, earlier, value } of items) {
      const latest = entries.latest(key);
      // In a late part, a pending entry may be that of a later call.
      const isOlder = !this.isLate || typeof latest?.proof === 'string';
      const replaced = isOlder ? latest?.writeId : undefined;
      if (replaced !== undefined) entries.retire(replaced);
      const change: Change = {
        key,
        aliases,
        tags,
        expiresAtMs,
        earlier,
        replaced,
        writeId: undefined,
      };
      this.changes.push(change);
      if (ArrayBuffer.isView(value)) this.#keep(change, value);
      else this.#keepLater(change, value);
    }
  }

  /** Adds them a slice after the previous part's, so that a large call does not block the event loop. */
  addAfter(previous: WritePart, clock: Clock, items: readonly Item[]): void {
    this.#added = Promise.resolve(previous.#added)
      .then(() => nextSlice(clock))
      .then(() => this.add(items));
  }

  /** Resolves when each change has its write id, or its value could not be encoded. */
  async ready(): Promise<void> {
    await this.#added;
    await Promise.allSettled(this.encodings);
  }

  /** Only the first call counts. @param proofs undefined for a change that was not stored */
  end(proofs: readonly (string | undefined)[]): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    const { entries } = this.#values;
    for (const [at, { writeId, replaced }] of this.changes.entries()) {
      const proof = proofs[at];
      const entry = entries.peek(writeId ?? 0);
      if (entry !== undefined && proof !== undefined) entry.proof = proof;
      entries.drop(proof === undefined ? writeId : replaced);
    }
    this.#ended.resolve();
  }

  #keep(change: Change, value: Uint8Array): void {
    change.writeId = this.#hasEnded ? 0 : this.#values.keep(change, value, this.#ended.promise);
  }

  #keepLater(change: Change, value: Promise<Uint8Array>): void {
    const encoding = value.then((bytes) => this.#keep(change, bytes));
    // The call reports it after the write, unless that fails too.
    encoding.catch(() => {});
    this.encodings.push(encoding);
  }
}
