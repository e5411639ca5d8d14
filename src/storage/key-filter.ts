/**
 * A Bloom filter with one hash. Most reads are for keys that a store's memory layer does not have,
 * and searching the layer costs ten times as much as checking this filter.
 */

/**
 * The filter has 2^18 bits. A full layer has about 30,000 keys, which gives 11% false positives.
 */
const bitsLog2 = 18;

export class KeyFilter {
  readonly #words = new Int32Array(2 ** (bitsLog2 - 5));

  /** FNV-1a, with a final multiplication that spreads the last bytes to the high bits. */
  static bitOf(key: Uint8Array): number {
    let hash = 0x811c9dc5 | 0;
    for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key[at]!, 0x01000193);
    return Math.imul(hash ^ (hash >>> 15), 0x9e3779b1) >>> (32 - bitsLog2);
  }

  add(bit: number): void {
    this.#words[bit >>> 5]! |= 1 << bit;
  }

  mayHave(bit: number): boolean {
    return (this.#words[bit >>> 5]! & (1 << bit)) !== 0;
  }

  /** Makes the filter match every key. Call it after keys were stored without being hashed. */
  addAll(): void {
    this.#words.fill(-1);
  }

  clear(): void {
    this.#words.fill(0);
  }
}
