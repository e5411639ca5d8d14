/**
 * Caches recently read keys, which saves two disk lookups per read. The cache is valid for one
 * revision. A store command keeps it valid by reporting the keys that it wrote; any other write
 * empties it.
 */
import { ByteSlab } from '../../base/byte-slab.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import { type ByteString, toBytes } from '../byte-string.ts';

interface Source {
  readonly revision: number;
  get(key: Uint8Array): KeyValue | undefined;
}

const bytesMax = 16 * 2 ** 20;
const valueBytesMax = 4 * 1024;
const overheadBytes = 400;

export class KeyCache {
  /** Null stands for a key that does not exist. */
  readonly #entries = new Map<ByteString, KeyValue | null>();
  readonly #slab = new ByteSlab();
  /**
   * Includes deleted entries, because the shared buffer (slab) that held them may still be in use.
   */
  #bytes = 0;
  #revision = 0;

  get(source: Source, key: ByteString): KeyValue | undefined {
    if (source.revision !== this.#revision || this.#bytes > bytesMax) this.clear();
    this.#revision = source.revision;
    const cached = this.#entries.get(key);
    if (cached !== undefined) return cached ?? undefined;
    const bytes = toBytes(key);
    const found = source.get(bytes);
    const size = found?.value.length ?? 0;
    if (size > valueBytesMax) return found;
    this.#bytes += overheadBytes + 2 * key.length + size;
    // Copy the value, so that the larger buffer it was read into can be freed.
    this.#entries.set(
      key,
      found ? { ...found, key: bytes, value: this.#slab.copy(found.value) } : null,
    );
    return found;
  }

  /**
   * Moves the cache to `revision`. `keys` must be all keys that changed since the previous
   * revision.
   */
  advance(revision: number, keys: readonly ByteString[]): void {
    if (this.#entries.size === 0 || revision !== this.#revision + 1) return;
    for (const key of keys) this.#entries.delete(key);
    this.#revision = revision;
  }

  clear(): void {
    this.#entries.clear();
    this.#bytes = 0;
  }
}
