/** Generates item ids. They sort by due time and then by push order, which is the start order on etcd. */

import { packItems } from '../../primitives/queue/item-pack.ts';
import { placeAt } from '../../primitives/queue/key-layout.ts';
import type { Backend } from '../backends/backend.ts';
import { perStore } from '../runtime/per-store.ts';

export class ItemIds {
  readonly #backend: Backend;
  readonly #suffix: string;
  #count = 0;
  #lastMs = 0;
  /**
   * Up to 16 consecutive ids share a prefix, so that their items share a record. These fields are
   * the current prefix and how many of its ids are used.
   */
  #stem = '';
  #packed = packItems;

  constructor(backend: Backend) {
    this.#backend = backend;
    this.#suffix = backend.random.uint32().toString(36) + backend.random.uint32().toString(36);
  }

  /** @param inOrder the item will start right after the previous one, so they may share a record */
  next(delayMs: number, inOrder: boolean): string {
    const wallMs = Math.floor(this.#backend.clock.wallMs());
    // Ignore a small step back of the clock, which would reorder items. Follow a large one, or new
    // items would be due in the future.
    if (wallMs > this.#lastMs || wallMs < this.#lastMs - 1_000) {
      this.#lastMs = wallMs;
      this.#packed = packItems;
    }
    if (!inOrder) {
      this.#packed = packItems;
      return this.#unique(delayMs);
    }
    if (this.#packed === packItems) {
      this.#stem = `${this.#unique(0)}.`;
      this.#packed = 0;
    }
    return this.#stem + (this.#packed++).toString(16);
  }

  #unique(delayMs: number): string {
    const count = (this.#count++).toString(36);
    return placeAt(this.#lastMs + delayMs, count.length.toString(36) + count + this.#suffix);
  }
}

export const itemIdsOf = perStore(({ client }) => new ItemIds(client.backend));
