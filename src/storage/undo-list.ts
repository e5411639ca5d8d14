/**
 * How to undo the changes of a command: each a key, and what it had before. A large deletion has so
 * many that an object for each would cost more than the change, and most commands so few that a new
 * array for each command would. So one array is used again, unless it has become long.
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
