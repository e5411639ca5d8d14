/**
 * A key with its value. It is a class, because V8 allocates a literal's objects in its old generation
 * once a batch of them has survived a collection, and they then keep their buffers alive too.
 */
export class BytePair {
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;

  constructor(key: Uint8Array, value: Uint8Array | undefined) {
    this.key = key;
    this.value = value;
  }
}
