/**
 * A command's undo log of keys and previous values. It is one flat, reused array, which avoids an
 * object per change in large deletes and an array per small command. The array is replaced if it
 * has grown large.
 */
import type { Layered } from './merged-iterator.ts';

/** What is kept for the next command holds on to as many byte strings. */
const keptMax = 8;

export class UndoList {
  /** A key, then what it had; only the first `#length` count. */
  #items: (Layered | undefined)[] = [];
  #length = 0;

  get isEmpty(): boolean {
    return this.#length === 0;
  }

  /** @param before undefined: there was no such key */
  add(key: Uint8Array, before: Layered | undefined): void {
    this.#items[this.#length++] = key;
    this.#items[this.#length++] = before;
  }

  /** Hands out every change, the latest first, and forgets them. */
  takeBack(undo: (key: Uint8Array, before: Layered | undefined) => void): void {
    for (let at = this.#length - 2; at >= 0; at -= 2) undo(this.#items[at]!, this.#items[at + 1]);
    this.clear();
  }

  clear(): void {
    if (this.#length > keptMax) this.#items = [];
    this.#length = 0;
  }
}
