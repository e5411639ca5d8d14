/** A binary heap by expiry time. Each item knows its position, so that it can leave at any time. */

export interface Expiring {
  readonly expiresAtMs: number;
  position: number;
}

export class ExpiryHeap<Item extends Expiring> {
  readonly #items: Item[] = [];

  get first(): Item | undefined {
    return this.#items[0];
  }

  add(item: Item): void {
    this.#settle(item, this.#items.push(item) - 1);
  }

  delete(item: Item): void {
    const last = this.#items.pop()!;
    if (last !== item) this.#settle(last, item.position);
  }

  /** Moves an item up or down from a free position. */
  #settle(item: Item, from: number): void {
    const items = this.#items;
    const timeAt = (at: number): number => items[at]?.expiresAtMs ?? Number.POSITIVE_INFINITY;
    let at = from;
    const swapWith = (other: number): void => {
      items[at] = items[other]!;
      items[at]!.position = at;
      at = other;
    };
    while (at > 0 && item.expiresAtMs < timeAt((at - 1) >> 1)) swapWith((at - 1) >> 1);
    while (Math.min(timeAt(2 * at + 1), timeAt(2 * at + 2)) < item.expiresAtMs)
      swapWith(2 * at + (timeAt(2 * at + 1) <= timeAt(2 * at + 2) ? 1 : 2));
    items[at] = item;
    item.position = at;
  }
}
