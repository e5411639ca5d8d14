/** Builds many small byte strings in one scratch buffer and packs them into shared storage. */
import { ByteWriter } from './binary.ts';
import { ByteSlab } from './byte-slab.ts';

export class PackedWriter {
  readonly #scratch = new ByteWriter(4096);
  readonly #slab = new ByteSlab();

  /** Where the next string is written, until {@link finish}. One at a time. */
  begin(): ByteWriter {
    return this.#scratch.clear();
  }

  /** What was written since {@link begin}: it is the caller's. */
  finish(): Uint8Array {
    return this.#slab.copy(this.#scratch.finish());
  }
}
