/**
 * Buffers an incoming request body. Memory use follows the bytes received regardless of chunking,
 * and incomplete bodies share one budget across connections.
 */

import { ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import type { BudgetHolder, MemoryBudget } from '../../base/memory-budget.ts';

export class RequestBody {
  readonly #bytesMax: number;
  readonly #budget: MemoryBudget;
  readonly #holder: BudgetHolder;
  readonly #refuse: (why: string) => void;
  #bytes = new ByteWriter(0);

  constructor(init: {
    readonly bytesMax: number;
    readonly budget: MemoryBudget;
    /** Called if the body is too large or is evicted from the memory budget. */
    readonly refuse: (why: string) => void;
  }) {
    this.#bytesMax = init.bytesMax;
    this.#budget = init.budget;
    this.#refuse = init.refuse;
    this.#holder = {
      onEvicted: () => init.refuse("incomplete requests exceed the server's memory limit"),
    };
  }

  /** Accounts for bytes that the transport buffers before it delivers them. */
  reserve(length: number): void {
    if (length > this.#bytesMax) this.#refuse('the request body is too large');
    else this.#budget.hold(this.#holder, length);
  }

  add(bytes: Uint8Array): void {
    const length = this.#bytes.length + bytes.length;
    if (length > this.#bytesMax) return this.#refuse('the request body is too large');
    this.#bytes.raw(bytes);
    this.#budget.hold(this.#holder, this.#bytes.capacity);
  }

  /**
   * Returns the complete body as text and releases the buffer.
   * @throws QuorateError `malformed-message`
   */
  text(): string {
    const whole = this.#bytes.finish();
    this.drop();
    try {
      return new TextDecoder('utf8', { fatal: true }).decode(whole);
    } catch {
      throw new QuorateError('malformed-message', 'the request body is not valid UTF-8');
    }
  }

  drop(): void {
    this.#bytes = new ByteWriter(0);
    this.#budget.release(this.#holder);
  }
}
