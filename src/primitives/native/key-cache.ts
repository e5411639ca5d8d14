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

/** Shares the cache's string for its key: bytes would add three objects, and few readers need them. */
class CachedKey implements KeyValue {
  readonly #key: ByteString;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;

  constructor(key: ByteString, value: Uint8Array, found: KeyValue) {
    this.#key = key;
    this.value = value;
    this.createRevision = found.createRevision;
    this.modRevision = found.modRevision;
    this.version = found.version;
    this.lease = found.lease;
  }

  get key(): Uint8Array {
    return toBytes(this.#key);
  }
}

export class KeyCache {
  /**
   * Null stands for a key that does not exist, and undefined for one that has changed. Deleting and
   * adding it again would make the map reallocate its table.
   */
  readonly #entries = new Map<ByteString, KeyValue | null | undefined>();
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
    const found = source.get(toBytes(key));
    const size = found?.value.length ?? 0;
    if (size > valueBytesMax) return found;
    this.#bytes += overheadBytes + 2 * key.length + size;
    // Copy the value, so that the larger buffer it was read into can be freed.
    this.#entries.set(key, found ? new CachedKey(key, this.#slab.copy(found.value), found) : null);
    return found;
  }

  /**
   * Moves the cache to `revision`. `keys` must be all keys that changed since the previous
   * revision.
   */
  advance(revision: number, keys: readonly ByteString[]): void {
    if (this.#entries.size === 0 || revision !== this.#revision + 1) return;
    for (const key of keys) if (this.#entries.has(key)) this.#entries.set(key, undefined);
    this.#revision = revision;
  }

  clear(): void {
    this.#entries.clear();
    this.#bytes = 0;
  }
}
