/**
 * A map for short-lived entries with arbitrary keys. It moves them to a new Map now and then, so
 * that V8 frees its hash tables in minor collections; `recent-table.ts` explains what a long-lived
 * Map would retain.
 */

const deletionsMin = 256;

export class ChurnMap<Key, Value> {
  #entries = new Map<Key, Value>();
  #deletions = 0;

  get size(): number {
    return this.#entries.size;
  }

  get(key: Key): Value | undefined {
    return this.#entries.get(key);
  }

  set(key: Key, value: Value): void {
    this.#entries.set(key, value);
  }

  /** Returns whether the key was present. */
  delete(key: Key): boolean {
    if (!this.#entries.delete(key)) return false;
    if (++this.#deletions >= deletionsMin + 8 * this.#entries.size) {
      this.#entries = new Map(this.#entries);
      this.#deletions = 0;
    }
    return true;
  }

  /** In insertion order. Do not change the map during the iteration. */
  values(): MapIterator<Value> {
    return this.#entries.values();
  }
}

/**
 * The same for a plain map that is often drained: replaces it if it is empty. In V8's old generation,
 * it would allocate a new table there for almost every deletion.
 */
export function renewed<Key, Value>(map: Map<Key, Value>): Map<Key, Value> {
  return map.size === 0 ? new Map() : map;
}
