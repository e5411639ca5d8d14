/** Generates item ids. They sort by due time and then by push order, which is the start order on etcd. */
import { placeAt } from '../../primitives/queue/key-layout.ts';
import type { Backend } from '../backends/backend.ts';

export class ItemIds {
  readonly #backend: Backend;
  readonly #suffix: string;
  #count = 0;
  #lastMs = 0;

  constructor(backend: Backend) {
    this.#backend = backend;
    this.#suffix = backend.random.uint32().toString(36) + backend.random.uint32().toString(36);
  }

  next(delayMs: number): string {
    const wallMs = Math.floor(this.#backend.clock.wallMs());
    // A small correction of the clock must not reorder items, and a large one must not delay them.
    if (wallMs > this.#lastMs || wallMs < this.#lastMs - 1_000) this.#lastMs = wallMs;
    const count = (this.#count++).toString(36);
    return placeAt(this.#lastMs + delayMs, count.length.toString(36) + count + this.#suffix);
  }
}
