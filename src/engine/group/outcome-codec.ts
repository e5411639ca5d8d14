/**
 * The default codec for results that are cached in sessions or sent to remote clients.
 *
 * It is a tagged tree of JSON values plus bigint, bytes and undefined. Other types are rejected
 * because they would not round-trip. Errors keep their code, message and details.
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { type ErrorCode, errorCodes, QuorateError } from '../../base/errors.ts';
import { addProperty } from '../../base/prototypes.ts';
import { isPlainObject } from '../../base/type-checks.ts';
import type { Machine, Outcome } from './machine.ts';

// Wire identifiers. Only append to this list.
const tags = {
  undefined: 0,
  null: 1,
  false: 2,
  true: 3,
  number: 4,
  bigint: 5,
  string: 6,
  bytes: 7,
  array: 8,
  object: 9,
} as const;

const depthMax = 64;
const negative = 1;

/** @throws QuorateError `answer-not-kept` if a value cannot be serialized */
export function encodeOutcome(outcome: Outcome): Uint8Array {
  const writer = new ByteWriter(64);
  if (outcome.ok) {
    writeValue(writer.byte(1), outcome.value, 0);
    return writer.finish();
  }
  const { error } = outcome;
  const coded = error instanceof QuorateError ? error : undefined;
  writer
    .byte(0)
    .text(coded?.code ?? '')
    .text(error.name)
    .text(error.message);
  writer.flag(coded?.maybeApplied ?? false);
  writeValue(writer, coded?.details, 0);
  return writer.finish();
}

/** @throws QuorateError `malformed-message` */
export function decodeOutcome(bytes: Uint8Array): Outcome {
  const reader = new ByteReader(bytes);
  if (reader.flag()) {
    const value = readValue(reader, 0);
    reader.end();
    return { ok: true, value };
  }
  const [code, name, message] = [text(reader), text(reader), text(reader)];
  const maybeApplied = reader.flag();
  const details = readValue(reader, 0) as Readonly<Record<string, unknown>> | undefined;
  reader.end();
  if (code === '') return { ok: false, error: Object.assign(new Error(message), { name }) };
  const known = Object.hasOwn(errorCodes, code) ? (code as ErrorCode) : 'peer-failed';
  const fields = { maybeApplied, ...(details === undefined ? {} : { details }) };
  return { ok: false, error: new QuorateError(known, message, fields) };
}

/** Encodes an outcome with the machine's codec, or with the default one. */
export function encodeFor(machine: Machine, outcome: Outcome): Uint8Array {
  return machine.encodeOutcome?.(outcome) ?? encodeOutcome(outcome);
}

/** See {@link encodeFor}. */
export function decodeFor(machine: Machine, bytes: Uint8Array): Outcome {
  return machine.decodeOutcome?.(bytes) ?? decodeOutcome(bytes);
}

function writeValue(writer: ByteWriter, value: unknown, depth: number): void {
  if (depth > depthMax) throw noForm('a value nested more than 64 levels deep');
  switch (typeof value) {
    case 'undefined':
      writer.byte(tags.undefined);
      return;
    case 'boolean':
      writer.byte(value ? tags.true : tags.false);
      return;
    case 'number':
      writer.byte(tags.number).raw(new Uint8Array(Float64Array.of(value).buffer));
      return;
    case 'bigint':
      return writeBigint(writer, value);
    case 'string':
      writer.byte(tags.string).text(value);
      return;
    case 'object':
      return writeObject(writer, value, depth);
    default:
      throw noForm(`a ${typeof value}`);
  }
}

function writeObject(writer: ByteWriter, value: object | null, depth: number): void {
  if (value === null) {
    writer.byte(tags.null);
  } else if (value instanceof Uint8Array) {
    writer.byte(tags.bytes).bytes(value);
  } else if (Array.isArray(value)) {
    writer.byte(tags.array).number(value.length);
    for (const item of value) writeValue(writer, item, depth + 1);
  } else {
    if (!isPlainObject(value)) throw noForm('a class instance');
    const fields = Object.entries(value);
    writer.byte(tags.object).number(fields.length);
    for (const [name, field] of fields) writeValue(writer.text(name), field, depth + 1);
  }
}

function writeBigint(writer: ByteWriter, value: bigint): void {
  const digits = (value < 0n ? -value : value).toString(16);
  writer
    .byte(tags.bigint)
    .byte(value < 0n ? negative : 0)
    .text(digits);
}

function readValue(reader: ByteReader, depth: number): unknown {
  if (depth > depthMax)
    throw new QuorateError('malformed-message', 'a value nested more than 64 levels deep');
  const tag = reader.byte();
  switch (tag) {
    case tags.undefined:
      return undefined;
    case tags.null:
      return null;
    case tags.false:
      return false;
    case tags.true:
      return true;
    case tags.number:
      return new Float64Array(reader.raw(8).slice().buffer)[0];
    case tags.bigint:
      return readBigint(reader);
    case tags.string:
      return text(reader);
    case tags.bytes:
      return reader.bytes().slice();
    case tags.array:
      return reader.list(1, () => readValue(reader, depth + 1));
    case tags.object:
      return readObject(reader, depth);
    default:
      throw new QuorateError('malformed-message', `unknown value tag ${tag} in an encoded result`);
  }
}

function readObject(reader: ByteReader, depth: number): Record<string, unknown> {
  const value: Record<string, unknown> = {};
  for (let left = reader.count(2); left > 0; left--) {
    addProperty(value, text(reader), readValue(reader, depth + 1));
  }
  return value;
}

function readBigint(reader: ByteReader): bigint {
  const sign = reader.byte();
  const digits = text(reader);
  if (!/^[0-9a-f]+$/.test(digits))
    throw new QuorateError('malformed-message', 'invalid bigint in an encoded result');
  const magnitude = BigInt(`0x${digits}`);
  return sign === negative ? -magnitude : magnitude;
}

function text(reader: ByteReader): string {
  return new TextDecoder().decode(reader.bytes());
}

function noForm(what: string): QuorateError {
  return new QuorateError('answer-not-kept', `cannot serialize a result that contains ${what}`);
}
