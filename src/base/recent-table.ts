/**
 * A table of short-lived values with ascending numeric keys, such as in-flight requests. Values are
 * stored in a ring at key modulo length, so inserts and deletes do not allocate, hash or move
 * anything. A value that outlives one lap of the ring moves to an overflow map.
 *
 * A high-churn Map is expensive in V8. Each rehash leaves a link from the old table to the new one,
 * so once a table reaches the old generation, all its successors and their contents survive until a
 * full collection.
 */
import { assert } from './assert.ts';

const slotsMin = 16;

export class RecentTable<Value extends object> {
  readonly #slotsMax: number;
  /** Invariant: a value's index is its key modulo the length, which is a power of two. */
  #values: (Value | undefined)[] = new Array<Value | undefined>(slotsMin).fill(undefined);
  #numbers = new Float64Array(slotsMin);
  #inSlots = 0;
  /** Overflow: values displaced from their slot by a higher key. */
  readonly #stayed = new Map<number, Value>();
  #last = -1;

  /** @param slotsMax a power of two: the ring never grows beyond it, whatever the table holds. */
  constructor(slotsMax = 2 ** 17) {
    assert(
      slotsMax >= slotsMin && Number.isInteger(Math.log2(slotsMax)),
      'invalid ring buffer size',
    );
    this.#slotsMax = slotsMax;
  }

  get size(): number {
    return this.#inSlots + this.#stayed.size;
  }

  /** @param number greater than all previous keys, and at most 2^53 − 1 */
  add(number: number, value: Value): void {
    assert(number > this.#last, () => `${number} does not follow ${this.#last}`);
    this.#last = number;
    if (this.#inSlots * 2 > this.#values.length) this.#grow();
    this.#put(number, value);
  }

  get(number: number): Value | undefined {
    const slot = this.#slot(number);
    if (this.#numbers[slot] === number) return this.#values[slot];
    return this.#stayed.size === 0 ? undefined : this.#stayed.get(number);
  }

  /** Removes and returns the value. */
  take(number: number): Value | undefined {
    const slot = this.#slot(number);
    if (this.#numbers[slot] !== number) {
      if (this.#stayed.size === 0) return undefined;
      const stayed = this.#stayed.get(number);
      this.#stayed.delete(number);
      return stayed;
    }
    const value = this.#values[slot];
    if (value === undefined) return undefined;
    this.#values[slot] = undefined;
    this.#inSlots--;
    return value;
  }

  /** A snapshot of all values by ascending key, so they may be removed during iteration. */
  values(): readonly Value[] {
    const found: { readonly number: number; readonly value: Value }[] = [];
    for (const [number, value] of this.#stayed) found.push({ number, value });
    for (const [slot, value] of this.#values.entries()) {
      if (value !== undefined) found.push({ number: this.#numbers[slot]!, value });
    }
    return found.sort((a, b) => a.number - b.number).map(({ value }) => value);
  }

  /** Returns any value that satisfies the predicate. */
  find(holds: (value: Value) => boolean): Value | undefined {
    for (const value of this.#values) if (value !== undefined && holds(value)) return value;
    for (const value of this.#stayed.values()) if (holds(value)) return value;
    return undefined;
  }

  clear(): void {
    this.#values.fill(undefined);
    this.#inSlots = 0;
    this.#stayed.clear();
  }

  /** Bitwise operators use only the low 32 bits, which is enough to select a slot. */
  #slot(number: number): number {
    return number & (this.#values.length - 1);
  }

  #put(number: number, value: Value): void {
    const slot = this.#slot(number);
    const before = this.#values[slot];
    if (before === undefined) this.#inSlots++;
    else this.#stayed.set(this.#numbers[slot]!, before);
    this.#values[slot] = value;
    this.#numbers[slot] = number;
  }

  #grow(): void {
    const values = this.#values;
    const numbers = this.#numbers;
    if (values.length === this.#slotsMax) return;
    this.#values = new Array<Value | undefined>(values.length * 2).fill(undefined);
    this.#numbers = new Float64Array(values.length * 2);
    this.#inSlots = 0;
    for (const [slot, value] of values.entries()) {
      if (value !== undefined) this.#put(numbers[slot]!, value);
    }
  }
}
