/** Builds many small byte strings in one scratch buffer and packs them into shared storage. */
import { ByteWriter } from './binary.ts';
import { ByteSlab } from './byte-slab.ts';

export class PackedWriter {
  readonly #scratch = new ByteWriter(4096);
  readonly #slab = new ByteSlab();

  /** Returns the writer for the next string, valid until {@link finish}. Not reentrant. */
  begin(): ByteWriter {
    return this.#scratch.clear();
  }

  /** Returns the bytes written since {@link begin}, which the caller now owns. */
  finish(): Uint8Array {
    return this.#slab.copy(this.#scratch.finish());
  }
}
