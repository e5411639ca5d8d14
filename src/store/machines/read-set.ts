/** The stored keys that a run has read. A commit is conditional on them, and a live query follows them. */
import type { ByteString } from '../../primitives/byte-string.ts';
import type { Copy } from './copy.ts';
import { headKey } from './layout.ts';

/** With more reads than these, the run depends on the head instead, and so on the whole machine. */
const readsMax = { keys: 2_000, bytes: 64 * 2 ** 10 };

export class ReadSet {
  readonly #revisions = new Map<ByteString, number>();
  readonly #headRevision: number;
  #bytes = 0;

  constructor({ head }: Copy) {
    this.#headRevision = head?.revision ?? 0;
  }

  get size(): number {
    return this.#revisions.size;
  }

  /** The revision of each key; 0 for one that was absent. */
  get revisions(): ReadonlyMap<ByteString, number> {
    return this.#isTooLarge ? new Map([[headKey, this.#headRevision]]) : this.#revisions;
  }

  read(key: ByteString, revision: number): void {
    if (this.#isTooLarge || this.#revisions.has(key)) return;
    this.#revisions.set(key, revision);
    this.#bytes += key.length;
  }

  get #isTooLarge(): boolean {
    return this.#revisions.size > readsMax.keys || this.#bytes > readsMax.bytes;
  }
}
