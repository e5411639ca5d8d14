/**
 * The store's key layout. The first byte of a key identifies its contents:
 *
 * | first byte | then | holds |
 * |---|---|---|
 * | 0x01 | – | global metadata |
 * | 0x10 | a user's key | what the key is now: see `key-index.ts` |
 * | 0x11 | layer, rest of a long key | the same, see `key-index.ts` |
 * | 0x20 | lease | a lease |
 * | 0x21 | lease, place of a key in the index | a key that is attached to it |
 * | 0x30 | a user's key | how many keys there are from it on: see `key-counts.ts` |
 * | 0x40 | a record's key | state of `quorate/store` without history: see `record-table.ts` |
 * | 0xe0 | | access rules |
 * | 0xf0 | revision | what a key became at that revision: see `record.ts` |
 *
 * Revisions sort last, so new records, the bulk of the data, append at the end of the B+tree.
 */

export const metadataPrefix = 0x01;
export const indexPrefix = 0x10;
export const longIndexPrefix = 0x11;
export const leasePrefix = 0x20;
export const attachmentPrefix = 0x21;
export const countPrefix = 0x30;
export const recordPrefix = 0x40;
export const revisionPrefix = 0xf0;

/** A change within a transaction: `main` counts transactions, `sub` the changes in each from 0. */
export interface Revision {
  readonly main: number;
  readonly sub: number;
}

const revisionKeyBytes = 12;

/** The key of a revision; main 0 … 2^53 − 1, sub 0 … 2^32 − 1. */
export function revisionKey(main: number, sub: number): Uint8Array {
  const key = new Uint8Array(revisionKeyBytes);
  key[0] = revisionPrefix;
  const high = Math.floor(main / 2 ** 32);
  key[1] = high >>> 16;
  key[2] = high >>> 8;
  key[3] = high;
  key[4] = main >>> 24;
  key[5] = main >>> 16;
  key[6] = main >>> 8;
  key[7] = main;
  key[8] = sub >>> 24;
  key[9] = sub >>> 16;
  key[10] = sub >>> 8;
  key[11] = sub;
  return key;
}

/** Decodes a store key made by {@link revisionKey}. */
export function revisionOf(key: Uint8Array): Revision {
  const high = (key[1]! << 16) | (key[2]! << 8) | key[3]!;
  const low = ((key[4]! << 24) | (key[5]! << 16) | (key[6]! << 8) | key[7]!) >>> 0;
  const sub = ((key[8]! << 24) | (key[9]! << 16) | (key[10]! << 8) | key[11]!) >>> 0;
  return { main: high * 2 ** 32 + low, sub };
}

/** The exclusive upper bound of all revision keys. */
export const revisionsEnd: Uint8Array = Uint8Array.of(revisionPrefix + 1);

/** A key of the store that begins with `prefix`. */
export function prefixed(prefix: number, rest: Uint8Array): Uint8Array {
  const key = new Uint8Array(1 + rest.length);
  key[0] = prefix;
  key.set(rest, 1);
  return key;
}

/** Shared by all ids, because creating a view costs more than the rest of a lease lookup. */
const idBytes = new Uint8Array(8);
const idView = new DataView(idBytes.buffer);

/** Encodes a lease id as 8 bytes. Ids are signed, and negative ones sort last. */
export function leaseBytes(id: bigint): Uint8Array {
  idView.setBigInt64(0, id);
  return idBytes.slice();
}

/** Decodes a lease id from 8 bytes. */
export function leaseId(bytes: Uint8Array, at = 0): bigint {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length).getBigInt64(at);
}

/** Where the half-open range of a request ends: see {@link file://./request.ts}. */
export type KeyRangeEnd = Uint8Array | 'one key' | 'no end';

export function rangeEndOf(rangeEnd: Uint8Array): KeyRangeEnd {
  if (rangeEnd.length === 0) return 'one key';
  return rangeEnd.length === 1 && rangeEnd[0] === 0 ? 'no end' : rangeEnd;
}
