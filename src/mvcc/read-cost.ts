/**
 * Incremental jobs limit a step to a number of records. Reading a record copies it and verifies its
 * checksum, so a large one must count as several.
 */
import type { StoreView } from '../ports/store.ts';

/** Reading this much takes about as long as processing one small record. */
const bytesPerRecord = 4_096;

/** The number of additional records that these bytes count as. */
export function sizeCost(bytes: Uint8Array): number {
  return Math.floor(bytes.length / bytesPerRecord);
}

/** A view that reports the {@link sizeCost} of each value that `get` finds. */
export function metered(view: StoreView, charge: (records: number) => void): StoreView {
  return {
    range: (range) => view.range(range),
    get(key) {
      const value = view.get(key);
      if (value !== undefined) charge(sizeCost(value));
      return value;
    },
  };
}
