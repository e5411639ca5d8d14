/**
 * The items that have work in the next turn, each at most once and in order of arrival. A `Set`
 * would do, but clearing a long-lived one allocates in V8's old generation, thousands of times a second.
 */
export class TurnQueue<Item extends { awaitsTurn: boolean }> {
  #items: Item[] = [];

  get size(): number {
    return this.#items.length;
  }

  add(item: Item): void {
    if (item.awaitsTurn) return;
    item.awaitsTurn = true;
    // Pushing to an empty array over-allocates, and most turns have one item.
    if (this.#items.length === 0) this.#items = [item];
    else this.#items.push(item);
  }

  delete(item: Item): void {
    if (item.awaitsTurn) this.#items.splice(this.#items.indexOf(item), 1);
    item.awaitsTurn = false;
  }

  /** Empties the queue, and returns what it held. */
  take(): readonly Item[] {
    const items = this.#items;
    this.#items = [];
    for (const item of items) item.awaitsTurn = false;
    return items;
  }
}
