/**
 * Caches the keys that are read repeatedly between two writes, such as one that many clients poll.
 * A read from a `WriteTable` otherwise searches a tree and copies the value each time.
 */
import { equalBytes } from '../base/compare-bytes.ts';

/** With the slots, the size of a key and its value bounds the cache at 128 KiB. */
export const hotLimits = { slots: 64, entryBytes: 2_048 };

class Slot {
  hash = -1;
  version = -1;
  /** Set on the second read, so that a key that is read once costs no copy. */
  entry: { readonly key: Uint8Array; readonly value: Uint8Array } | undefined;
}

/** In both methods, `version` is a number that changes whenever any value may have changed. */
export class HotReads {
  readonly #slots = new Array<Slot | undefined>(hotLimits.slots).fill(undefined);

  get(key: Uint8Array, hash: number, version: number): Uint8Array | undefined {
    const slot = this.#slots[hash % hotLimits.slots];
    if (slot?.entry === undefined || slot.version !== version) return undefined;
    return equalBytes(slot.entry.key, key) ? slot.entry.value : undefined;
  }

  /** Records a read that `get` missed. It keeps no reference to the arrays, which may pin a slab. */
  note(key: Uint8Array, hash: number, version: number, value: Uint8Array): void {
    const at = hash % hotLimits.slots;
    this.#slots[at] ??= new Slot();
    const slot = this.#slots[at];
    const isRepeated = slot.hash === hash && slot.version === version;
    slot.hash = hash;
    slot.version = version;
    slot.entry =
      isRepeated && key.length + value.length <= hotLimits.entryBytes
        ? { key: new Uint8Array(key), value: new Uint8Array(value) }
        : undefined;
  }
}
