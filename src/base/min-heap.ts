/** A binary heap that yields the value with the lowest rank, and among equal ranks the oldest. */

interface Entry<Value> {
  readonly rank: number;
  /** How many values were added before this one. */
  readonly number: number;
  readonly value: Value;
}

const isBefore = <Value>(a: Entry<Value>, b: Entry<Value>): boolean =>
  a.rank < b.rank || (a.rank === b.rank && a.number < b.number);

export class MinHeap<Value> {
  #entries: Entry<Value>[] = [];
  #added = 0;

  get size(): number {
    return this.#entries.length;
  }

  /** How many values were ever added. */
  get added(): number {
    return this.#added;
  }

  get first(): Entry<Value> | undefined {
    return this.#entries[0];
  }

  add(rank: number, value: Value): void {
    const entries = this.#entries;
    const entry = { rank, number: this.#added++, value };
    let at = entries.length;
    for (; at > 0 && isBefore(entry, entries[(at - 1) >> 1]!); at = (at - 1) >> 1)
      entries[at] = entries[(at - 1) >> 1]!;
    entries[at] = entry;
  }

  take(): Value | undefined {
    const entries = this.#entries;
    const first = entries[0];
    const last = entries.pop();
    if (last === first) return first?.value;
    let at = 0;
    for (let child = 1; child < entries.length; child = 2 * at + 1) {
      if (child + 1 < entries.length && isBefore(entries[child + 1]!, entries[child]!)) child++;
      if (!isBefore(entries[child]!, last!)) break;
      entries[at] = entries[child]!;
      at = child;
    }
    entries[at] = last!;
    return first!.value;
  }

  retain(isKept: (value: Value) => boolean): void {
    // A sorted array is a valid heap.
    this.#entries = this.#entries
      .filter(({ value }) => isKept(value))
      .sort((a, b) => (isBefore(a, b) ? -1 : 1));
  }
}
