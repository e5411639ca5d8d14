/** An atomic counter shared by all instances. No addition is lost or counted twice. */
import { QuorateError } from '../../base/errors.ts';
import { readOptions } from '../../base/known-options.ts';
import { quotable } from '../../base/quoting.ts';
import { addToCounter, getCounter, setCounter } from '../../primitives/counter.ts';
import { counterPrefix } from '../../primitives/record-keys.ts';
import { wireName } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { type CallOptions, callOptionNames } from '../runtime/options.ts';

/** An atomic counter shared by all instances. */
export class Counter {
  readonly #core: Core;
  readonly #key: string;

  /** Use `Store.counter`. */
  constructor(core: Core, name: string) {
    this.#core = core;
    this.#key = counterPrefix + wireName(name);
  }

  /**
   * Adds an integer, which may be negative.
   * @returns the new value
   * @throws QuorateError `out-of-range` if the sum would exceed ±(2^53 − 1); nothing is added then
   */
  add(by = 1, options: CallOptions = {}): Promise<number> {
    return this.#core.startCall('plain', () => {
      checkInteger(by);
      options = readOptions(options, callOptionNames);
      return this.#core.executor.runFor('value', addToCounter, [this.#key, by], options);
    });
  }

  /** The current value; 0 for a new counter. */
  async get(options: CallOptions = {}): Promise<number> {
    options = readOptions(options, callOptionNames);
    return (await this.#core.executor.run(getCounter, this.#key, options)).value;
  }

  /** Sets the counter to an integer. */
  async set(value: number, options: CallOptions = {}): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    checkInteger(value);
    options = readOptions(options, callOptionNames);
    await this.#core.executor.run(setCounter, [this.#key, value], options);
  }
}

function checkInteger(value: number): void {
  if (Number.isSafeInteger(value)) return;
  const text = `a counter value must be a safe integer, not ${quotable(String(value))}`;
  throw new QuorateError('out-of-range', text);
}
