/** Many keys as one buffer. Cloning an object and two arrays for each costs several times more. */
import { ByteReader, ByteWriter } from '../../../base/binary.ts';
import type { KeyValue } from '../../../mvcc/request.ts';
import { movable } from './cloning.ts';

/** Enough for the lengths, revisions and lease of a key. */
const headerBytesMax = 64;

export function encodeKeyValues(kvs: readonly KeyValue[]): Uint8Array {
  let capacity = 0;
  for (const { key, value } of kvs) capacity += headerBytesMax + key.length + value.length;
  const writer = new ByteWriter(capacity);
  for (const { key, value, createRevision, modRevision, version, lease } of kvs) {
    writer.bytes(key).bytes(value).number(createRevision).number(modRevision).number(version);
    writer.flag(lease !== 0n);
    if (lease !== 0n) writer.text(`${lease}`);
  }
  return movable(writer.finish().slice());
}

/** Keys and values are views of `bytes`. */
export function decodeKeyValues(bytes: Uint8Array): KeyValue[] {
  const reader = new ByteReader(bytes);
  const kvs: KeyValue[] = [];
  while (reader.remaining > 0)
    kvs.push({
      key: reader.bytes(),
      value: reader.bytes(),
      createRevision: reader.number(),
      modRevision: reader.number(),
      version: reader.number(),
      lease: reader.flag() ? BigInt(reader.text()) : 0n,
    });
  return kvs;
}
