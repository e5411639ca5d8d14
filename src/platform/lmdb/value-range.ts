/**
 * `lmdb` keeps a list node for each write, which refers to the value. After a bulk load V8 allocates
 * those nodes in its old generation, so a view per value would survive until a full collection.
 *
 * Values in an arena or a packed block therefore share one view. `lmdb` reads its `start` and `end` before `put`
 * returns, which is also how its default encoder reuses a buffer.
 */

import { arenaBytes } from '../../base/byte-arena.ts';
import { packedBlockBytes } from '../../ports/packed-writes.ts';

class Range extends Uint8Array<ArrayBufferLike> {
  start = 0;
  end = 0;
}

let shared: Range | undefined;

/** Describes a value to `lmdb`. The result is valid until the next call. */
export function asRange(value: Uint8Array): Uint8Array {
  const { buffer, byteOffset, length } = value;
  if (shared?.buffer !== buffer) {
    const isReused = buffer.byteLength === arenaBytes || buffer.byteLength === packedBlockBytes;
    if (!isReused) return value;
    shared = new Range(buffer);
  }
  shared.start = byteOffset;
  shared.end = byteOffset + length;
  return shared;
}
