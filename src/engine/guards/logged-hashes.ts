/**
 * The agreed hashes of a typed machine's state, as the body of a `hash-check` entry. Needs release 0.7.
 *
 *     index of the check · count · for each field: name · hash · whether it has its initial value
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import type { FieldHash } from '../group/machine.ts';

export interface LoggedHashes {
  /** The check entry at which the state had these hashes. It may be the entry that carries them. */
  readonly index: number;
  readonly fields: readonly FieldHash[];
}

export function encodeHashes({ index, fields }: LoggedHashes): Uint8Array {
  const writer = new ByteWriter(64).number(index).number(fields.length);
  for (const { name, hash, isInitial } of fields) writer.text(name).number(hash).flag(isInitial);
  return writer.finish();
}

/** @throws QuorateError `malformed-message` */
export function decodeHashes(body: Uint8Array): LoggedHashes {
  const reader = new ByteReader(body);
  const index = reader.number();
  const fields = reader.list(3, () => ({
    name: reader.text(),
    hash: reader.number(),
    isInitial: reader.flag(),
  }));
  reader.end();
  return { index, fields };
}

/**
 * Names a field that has another value than the agreed one. Only what commands have written counts, so
 * a program may add fields, and may drop or change those that still have their initial value.
 */
export function differingField(
  agreed: readonly FieldHash[],
  own: readonly FieldHash[],
): string | undefined {
  const byName = new Map(own.map((field) => [field.name, field]));
  return agreed.find(({ name, hash, isInitial }) => {
    const field = byName.get(name);
    const isUnwritten = isInitial && (field?.isInitial ?? true);
    return !isUnwritten && field?.hash !== hash;
  })?.name;
}
