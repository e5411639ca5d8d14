/** The protobuf records of an etcd database, as numbered varint and bytes fields. */
import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import { QuorateError } from '../../base/errors.ts';

/** A field's value. Integers are signed 64-bit. */
export type ProtoValue = bigint | Uint8Array;

export function encodeFields(fields: readonly (readonly [number, ProtoValue])[]): Uint8Array {
  const writer = new BinaryWriter();
  for (const [number, value] of fields) {
    if (typeof value === 'bigint') {
      if (value !== 0n) writer.tag(number, WireType.Varint).uint64(BigInt.asUintN(64, value));
    } else if (value.length > 0) writer.tag(number, WireType.LengthDelimited).bytes(value);
  }
  return writer.finish();
}

/**
 * A message's fields in order; other wire types are skipped.
 * @throws QuorateError `malformed-message`
 */
export function* decodeFields(bytes: Uint8Array): Generator<readonly [number, ProtoValue]> {
  const reader = new BinaryReader(bytes);
  try {
    while (reader.pos < reader.len) {
      const [number, type] = reader.tag();
      if (type === WireType.Varint) yield [number, BigInt(reader.int64())];
      else if (type === WireType.LengthDelimited) yield [number, reader.bytes()];
      else reader.skip(type, number);
    }
  } catch (cause) {
    throw new QuorateError('malformed-message', 'a database record is truncated or corrupt', {
      cause,
    });
  }
}
