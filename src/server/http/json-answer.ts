/**
 * Streams messages as JSON, so a response with hundreds of thousands of keys is never held as one
 * string or object tree.
 *
 * The output matches etcd's gateway: .proto field names, zero values omitted, 64-bit integers as
 * strings, bytes as base64 and enums by name. A test compares it with the protobuf library's.
 */
import {
  type DescField,
  type DescMessage,
  type MessageShape,
  ScalarType,
} from '@bufbuild/protobuf';
import { assert } from '../../base/assert.ts';
import { pairsIn } from '../../etcd/convert/encode.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { JsonBytes } from './json-bytes.ts';

/** The approximate size of each output chunk. */
const chunkBytes = 65_536;

type Fields = Readonly<Record<string, unknown>>;
type Write = (out: JsonBytes, value: unknown) => void;

/** A message field, precompiled for repeated serialization. */
interface Part {
  readonly label: string;
  /** Returns undefined if the field is omitted. */
  readonly valueIn: (message: Fields) => unknown;
  readonly isList: boolean;
  /** The field's message type, if that can itself contain lists. */
  readonly long: DescMessage | undefined;
  readonly write: Write;
}

/** Yields a message's JSON in chunks, between a prefix and a suffix. */
export function* jsonOf<Message extends DescMessage>(
  schema: Message,
  message: MessageShape<Message>,
  { before = '', behind = '' } = {},
): Generator<Uint8Array, void> {
  const out = new JsonBytes();
  out.ascii(before);
  yield* inChunks(out, schema, message as typeof message & Fields);
  out.ascii(behind);
  yield out.take();
}

function* inChunks(
  out: JsonBytes,
  schema: DescMessage,
  message: Fields,
): Generator<Uint8Array, void> {
  let mark = '{';
  for (const part of partsOf(schema)) {
    const value = part.valueIn(message);
    if (value === undefined) continue;
    if (!part.isList) {
      out.ascii(mark + part.label);
      if (part.long === undefined) part.write(out, value);
      else yield* inChunks(out, part.long, value as Fields);
      mark = ',';
      continue;
    }
    let begin = `${mark + part.label}[`;
    for (const element of value as Iterable<unknown>) {
      out.ascii(begin);
      if (part.long === undefined) part.write(out, element);
      else yield* inChunks(out, part.long, element as Fields);
      begin = ',';
      if (out.length >= chunkBytes) yield out.take();
    }
    if (begin !== ',') continue;
    out.ascii(']');
    mark = ',';
  }
  out.ascii(mark === '{' ? '{}' : '}');
}

/** Writes a message that has no lists in one step. */
function writeShort(out: JsonBytes, parts: readonly Part[], message: Fields): void {
  let mark = '{';
  for (const { valueIn, label, write } of parts) {
    const value = valueIn(message);
    if (value === undefined) continue;
    out.ascii(mark + label);
    write(out, value);
    mark = ',';
  }
  out.ascii(mark === '{' ? '{}' : '}');
}

const known = new Map<DescMessage, readonly Part[]>();

function partsOf(schema: DescMessage): readonly Part[] {
  return known.getOrInsertComputed(schema, () => schema.fields.map(partOf));
}

function partOf(field: DescField): Part {
  const isList = field.fieldKind === 'list';
  const { message } = field;
  return {
    label: `"${field.name}":`,
    valueIn: reader(field),
    isList,
    long: message !== undefined && hasLists(message) ? message : undefined,
    write: writer(field),
  };
}

/** Whether a message contains a list at any depth. `outer` detects recursive types. */
function hasLists(schema: DescMessage, outer: readonly DescMessage[] = []): boolean {
  return schema.fields.some(({ fieldKind, message }) => {
    if (fieldKind === 'list') return true;
    if (message === undefined || outer.includes(message)) return false;
    return hasLists(message, [...outer, schema]);
  });
}

function reader(field: DescField): Part['valueIn'] {
  const { localName, oneof } = field;
  if (oneof !== undefined) {
    return (message) => {
      const chosen = message[oneof.localName] as {
        readonly case?: string;
        readonly value?: unknown;
      };
      return chosen.case === localName ? chosen.value : undefined;
    };
  }
  // A large range response holds its key-value pairs encoded, so decode them one at a time.
  if (field === pb.RangeResponseSchema.field.kvs) {
    return (message) => pairsIn(message) ?? message[localName];
  }
  if (field.fieldKind === 'list') return (message) => message[localName];
  return (message) => {
    const value = message[localName];
    return isZero(value) ? undefined : value;
  };
}

function isZero(value: unknown): boolean {
  if (value instanceof Uint8Array) return value.length === 0;
  return value === 0n || value === 0 || value === '' || value === false;
}

function writer(field: DescField): Write {
  const { message, enum: enumeration, scalar } = field;
  if (message !== undefined) {
    let parts: readonly Part[] | undefined;
    return (out, value) => {
      parts ??= partsOf(message);
      writeShort(out, parts, value as Fields);
    };
  }
  if (enumeration !== undefined) {
    const names = new Map(enumeration.values.map(({ number, name }) => [number, `"${name}"`]));
    return (out, value) => out.ascii(names.get(value as number) ?? String(value));
  }
  switch (scalar) {
    case ScalarType.BYTES:
      return (out, value) => out.base64(value as Uint8Array);
    case ScalarType.STRING:
      return (out, value) => out.text(JSON.stringify(value));
    case ScalarType.INT64:
    case ScalarType.UINT64:
      return (out, value) => out.ascii(`"${value}"`);
    default:
      assert(
        scalar === ScalarType.BOOL || scalar === ScalarType.INT32 || scalar === ScalarType.UINT32,
        () => `the JSON encoder does not support the type of field ${field.name}`,
      );
      return (out, value) => out.ascii(String(value));
  }
}
