/**
 * Records in the ordered store, next to the revisioned keys. The stored layout must stay
 * compatible.
 *
 * A row's key is a prefix byte and the record's key. A key too long for the store is truncated and
 * gets a checksum of the rest; that row holds a list of (rest, value) pairs, so collisions are
 * harmless.
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { crc32c } from '../../base/crc32c.ts';
import { latin1 } from '../../base/latin1.ts';
import { recordPrefix } from '../../mvcc/layout.ts';
import type { StoreView } from '../../ports/store.ts';
import type { LayeredStore } from '../../storage/layered-store.ts';
import { type ByteString, sortable, toBytes } from '../byte-string.ts';

const shortKeyBytesMax = 1_800;
/** Holds the latest row key. The store copies it. */
const scratch = new Uint8Array(1 + shortKeyBytesMax);

export function readRow(storage: StoreView, key: ByteString): Uint8Array | undefined {
  const row = storage.get(rowKey(key));
  return key.length <= shortKeyBytesMax ? row : pairsOf(row).get(key.slice(shortKeyBytesMax));
}

/** @param value undefined deletes the record. It is copied unless it exceeds `packedBytesMax`. */
export function writeRow(
  storage: LayeredStore,
  key: ByteString,
  value: Uint8Array | undefined,
): void {
  const place = rowKey(key);
  const row =
    key.length <= shortKeyBytesMax
      ? value
      : withPair(storage.get(place), key.slice(shortKeyBytesMax), value);
  if (row === undefined) storage.removeCopy(place);
  else storage.putCopy(place, row);
}

/** The records from `from` up to but excluding `to`, ordered by the first 1,800 bytes of their keys. */
export function* scanRows(
  storage: StoreView,
  from: ByteString,
  to: ByteString,
  reverse: boolean,
): Generator<readonly [ByteString, Uint8Array]> {
  const end = to.length > shortKeyBytesMax ? `${to.slice(0, shortKeyBytesMax)}\xff` : to;
  const range = { from: prefixed(from.slice(0, shortKeyBytesMax)), to: prefixed(end), reverse };
  for (const row of storage.range(range)) {
    const stored = latin1(row.key, 1);
    const pairs =
      stored.length > shortKeyBytesMax ? pairsOf(row.value) : [['', row.value] as const];
    for (const [rest, value] of pairs) {
      const key = stored.slice(0, shortKeyBytesMax) + rest;
      if (key >= from && key < to) yield [key, value];
    }
  }
}

function prefixed(key: ByteString, bytes: Uint8Array = new Uint8Array(1 + key.length)): Uint8Array {
  for (let at = 0; at < key.length; at++) bytes[1 + at] = key.charCodeAt(at);
  bytes[0] = recordPrefix;
  return bytes;
}

/** Valid until the next call. */
function rowKey(key: ByteString): Uint8Array {
  if (key.length <= shortKeyBytesMax) return prefixed(key, scratch.subarray(0, 1 + key.length));
  const rest = toBytes(key.slice(shortKeyBytesMax));
  return prefixed(key.slice(0, shortKeyBytesMax) + sortable(crc32c(rest, 0, rest.length) >>> 0));
}

function pairsOf(row: Uint8Array = new Uint8Array(0)): Map<ByteString, Uint8Array> {
  const pairs = new Map<ByteString, Uint8Array>();
  const reader = new ByteReader(row);
  while (reader.remaining > 0) pairs.set(latin1(reader.bytes()), reader.bytes());
  return pairs;
}

function withPair(
  row: Uint8Array | undefined,
  rest: ByteString,
  value: Uint8Array | undefined,
): Uint8Array | undefined {
  const pairs = pairsOf(row);
  if (value === undefined) pairs.delete(rest);
  else pairs.set(rest, value);
  if (pairs.size === 0) return undefined;
  const writer = new ByteWriter();
  for (const key of [...pairs.keys()].sort()) writer.bytes(toBytes(key)).bytes(pairs.get(key)!);
  return writer.finish();
}
