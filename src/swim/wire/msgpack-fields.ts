/** Reads a Go struct, which msgpack encodes as a map with its fields in any order. */
import type { MsgpackReader } from './msgpack-reader.ts';

export type FieldReaders = Readonly<Record<string, (reader: MsgpackReader) => unknown>>;
export type Fields<Readers extends FieldReaders> = {
  [Name in keyof Readers]?: ReturnType<Readers[Name]>;
};

/** Keeps absent fields from being found in `Object.prototype`. A null prototype would be slower. */
const noFields: object = Object.create(null);

/** Decodes the fields that have a reader, and skips the rest for forward compatibility. */
export function readFields<Readers extends FieldReaders>(
  reader: MsgpackReader,
  readers: Readers,
  { count, nameBytesMax } = { count: reader.map(), nameBytesMax: 512 },
): Fields<Readers> {
  const fields: Record<string, unknown> = Object.create(noFields);
  for (let left = count; left > 0; left--) {
    const name = reader.string(nameBytesMax);
    if (Object.hasOwn(readers, name)) fields[name] = readers[name]!(reader);
    else reader.skip();
  }
  return fields as Fields<Readers>;
}

export const flag = (reader: MsgpackReader) => reader.boolean();
export const float = (reader: MsgpackReader) => reader.float();
export const raw = (reader: MsgpackReader) => reader.raw();
export const uint = (reader: MsgpackReader) => reader.uint();
export const uint8 = (reader: MsgpackReader) => reader.uint(0xff);
export const uint16 = (reader: MsgpackReader) => reader.uint(0xffff);
export const uint32 = (reader: MsgpackReader) => reader.uint(0xffff_ffff);
export const textUpTo = (bytesMax: number) => (reader: MsgpackReader) => reader.string(bytesMax);
