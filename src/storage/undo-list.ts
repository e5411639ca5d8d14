/**
 * A command's undo log of keys and previous values. It is one flat, reused array, which avoids an
 * object per change in large deletes and an array per small command. The array is replaced if it
 * has grown large.
 */

/** The maximum length of a reused array, which bounds the stale buffers that it retains. */
const keptMax = 8;

export class UndoList<Key, Value> {
  /** Alternating keys and previous values. Only the first `#length` items are valid. */
  #items: (Key | Value | undefined)[] = [];
  #length = 0;

  get isEmpty(): boolean {
    return this.#length === 0;
  }

  /** @param before undefined if the key did not exist */
  add(key: Key, before: Value | undefined): void {
    this.#items[this.#length++] = key;
    this.#items[this.#length++] = before;
  }

  /** Calls `undo` for every change, newest first, then clears the list. */
  takeBack(undo: (key: Key, before: Value | undefined) => void): void {
    for (let at = this.#length - 2; at >= 0; at -= 2)
      undo(this.#items[at] as Key, this.#items[at + 1] as Value | undefined);
    this.clear();
  }

  clear(): void {
    if (this.#length > keptMax) this.#items = [];
    this.#length = 0;
  }
}
