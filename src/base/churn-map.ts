/**
 * A map for short-lived entries, such as requests in flight. It moves them to a new Map now and then.
 *
 * Each rehash of a Map leaves a link from the old table to the new one. So once a table reaches V8's old
 * generation, all its successors and their contents survive until a full collection.
 */

const deletionsMin = 32;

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

  /** Removes and returns the value. */
  take(key: Key): Value | undefined {
    const value = this.#entries.get(key);
    if (this.#entries.delete(key) && ++this.#deletions >= deletionsMin + 8 * this.size) {
      this.#entries = new Map(this.#entries);
      this.#deletions = 0;
    }
    return value;
  }

  /** A copy in insertion order, so the map may change during the iteration. */
  values(): Value[] {
    return [...this.#entries.values()];
  }

  find(holds: (value: Value) => boolean): Value | undefined {
    for (const value of this.#entries.values()) if (holds(value)) return value;
    return undefined;
  }

  clear(): void {
    this.#entries = new Map();
  }
}

/**
 * The same for a plain map that is often drained: replaces it if it is empty. In V8's old generation,
 * it would allocate a new table there for almost every deletion.
 */
export function renewed<Key, Value>(map: Map<Key, Value>): Map<Key, Value> {
  return map.size === 0 ? new Map() : map;
}
