/** A number that all processes count on: no addition is lost, and none counts twice. */
import { QuorateError } from '../../base/errors.ts';
import { keyBytes, strictText } from '../key-layout.ts';
import type { CallOptions } from '../runtime/asking.ts';
import type { Cell, CellKind } from './cell.ts';

export const digits: CellKind<number> = {
  encode: (value) => keyBytes(String(value)),
  decode(bytes) {
    const value = Number(strictText(bytes));
    if (!Number.isSafeInteger(value)) throw new Error('it is no whole number');
    return value;
  },
};

/** A number that all processes count on. */
export class Counter {
  readonly #cell: Cell<number>;

  /** Use `Store.counter`. */
  constructor(cell: Cell<number>) {
    this.#cell = cell;
  }

  /**
   * Adds a whole number, which may be negative.
   * @returns the sum, which no other addition of 1 was answered with
   * @throws QuorateError `out-of-range` beyond ±(2^53 − 1): nothing was added then
   */
  async add(by = 1, options: CallOptions = {}): Promise<number> {
    if (!Number.isSafeInteger(by)) throw new QuorateError('out-of-range', `${by} cannot be added`);
    const sum = await this.#cell.change((before = 0) => {
      const after = before + by;
      return Number.isSafeInteger(after)
        ? { state: after, result: after }
        : { state: before, result: undefined };
    }, options);
    if (sum !== undefined) return sum;
    throw new QuorateError('out-of-range', 'the sum would lie beyond 2^53');
  }

  /** What it is; 0 at first. */
  get(options: CallOptions = {}): Promise<number> {
    return this.#cell.change((state) => ({ state, result: state ?? 0 }), options);
  }

  /** Begins anew at a whole number. */
  async set(value: number, options: CallOptions = {}): Promise<void> {
    if (!Number.isSafeInteger(value))
      throw new QuorateError('out-of-range', `${value} is no count`);
    await this.#cell.change(() => ({ state: value, result: undefined }), options);
  }
}
