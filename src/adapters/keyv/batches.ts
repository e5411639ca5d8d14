/** Runs Keyv's bulk calls in parts, and keeps the writes of each key in the order in which they were called. */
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

/** A write waits for a batch of several parts that has its key, because a later part could undo it. */
export class OrderedWrites {
  /** The unfinished batches of several parts. They run one after another. */
  readonly #batches: { readonly keys: ReadonlySet<string>; readonly ended: Promise<unknown> }[] =
    [];

  run<Result>(key: string, write: () => Promise<Result>): Promise<Result> {
    const batch = this.#batches.findLast(({ keys }) => keys.has(String(key)));
    return batch?.ended.then(write) ?? write();
  }

  /** For a write that may change any key. */
  runLast<Result>(write: () => Promise<Result>): Promise<Result> {
    return this.#batches.at(-1)?.ended.then(write) ?? write();
  }

  runBatch<Item, Result>(
    items: readonly Item[],
    keyOf: (item: Item) => string,
    write: (item: Item) => Promise<Result>,
  ): Promise<Result[]> {
    if (items.length <= callsInFlightMax)
      return Promise.all(items.map((item) => this.run(keyOf(item), () => write(item))));
    const results = this.runLast(() => inParts(items, write));
    const ended = Promise.allSettled([results]);
    this.#batches.push({ keys: new Set(items.map((item) => String(keyOf(item)))), ended });
    void ended.then(() => this.#batches.shift());
    return results;
  }
}
