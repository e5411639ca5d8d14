/**
 * Writes in the form in which another thread commits them, so that they need no object each. An entry is:
 *
 * | bytes | content |
 * |---|---|
 * | 1 | one of `packedKinds` |
 * | 2 | the key's length |
 * | 4 | the record's length |
 * | | the key |
 * | | the record: the value and its checksum (base/record-sum.ts), or nothing for a removal |
 */
import { BytePair } from '../base/byte-pair.ts';

/** `append` is a put whose key probably sorts last. Only the LMDB store itself packs `clear`. */
export const packedKinds = { put: 0, append: 1, remove: 2, clear: 3 } as const;
export const packedHeadBytes = 7;
/** The usual size of a buffer that holds entries. */
export const packedBlockBytes = 2 ** 18;

/** Each part holds whole entries. A later entry replaces an earlier one of the same key. */
export type PackedWrites = readonly Uint8Array[];

export function writePackedHead(
  view: DataView,
  at: number,
  kind: number,
  keyBytes: number,
  recordBytes: number,
): void {
  view.setUint8(at, kind);
  view.setUint16(at + 1, keyBytes);
  view.setUint32(at + 3, recordBytes);
}

/** Where the key of the entry at `at` ends. */
export function packedKeyEnd(part: Uint8Array, at: number): number {
  return at + packedHeadBytes + ((part[at + 1]! << 8) | part[at + 2]!);
}

/** Where the entry at `at` ends. */
export function packedEnd(part: Uint8Array, at: number): number {
  const high = (part[at + 3]! << 24) | (part[at + 4]! << 16);
  return packedKeyEnd(part, at) + (high | (part[at + 5]! << 8) | part[at + 6]!);
}

/** The keys and records, as views of the parts. A removal has no record. */
export function packedRecords(parts: PackedWrites): BytePair[] {
  const records: BytePair[] = [];
  for (const part of parts) {
    for (let at = 0; at < part.length; at = packedEnd(part, at)) {
      const keyEnd = packedKeyEnd(part, at);
      const isRemoval = part[at] === packedKinds.remove;
      const record = isRemoval ? undefined : part.subarray(keyEnd, packedEnd(part, at));
      records.push(new BytePair(part.subarray(at + packedHeadBytes, keyEnd), record));
    }
  }
  return records;
}
