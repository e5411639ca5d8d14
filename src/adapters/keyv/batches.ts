/** Runs Keyv's bulk calls in parts, and keeps its writes in the order in which they were called. */
import { partsOf } from '../../store/shared-cache/parts.ts';

/** Of one batch. More would block the event loop, and time out in the store's queue. */
const callsInFlightMax = 1_000;

/** Makes one call for each item. If a call fails, it starts no further part. */
export async function inParts<Item, Result>(
  items: readonly Item[],
  call: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const part of partsOf(items, callsInFlightMax))
    results.push(...(await Promise.all(part.map((item) => call(item)))));
  return results;
}

/** Writes wait for a batch of several parts, because a later part could otherwise undo them. */
export class OrderedWrites {
  /** Settles when the last such batch has ended. Absent if none is running. */
  #batchEnded: Promise<unknown> | undefined;

  run<Result>(write: () => Promise<Result>): Promise<Result> {
    return this.#batchEnded?.then(write) ?? write();
  }

  runBatch<Item, Result>(
    items: readonly Item[],
    write: (item: Item) => Promise<Result>,
  ): Promise<Result[]> {
    const results = this.run(() => inParts(items, write));
    if (items.length <= callsInFlightMax) return results;
    const ended = Promise.allSettled([results]);
    this.#batchEnded = ended;
    void ended.then(() => {
      if (this.#batchEnded === ended) this.#batchEnded = undefined;
    });
    return results;
  }
}
