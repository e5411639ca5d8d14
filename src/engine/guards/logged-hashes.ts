/**
 * The agreed hashes of a typed machine's state, as the body of a `hash-check` entry.
 *
 *     index of the check · count · for each field: name · hash · whether it has its initial value · whether it is on disk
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
  for (const { name, hash, isInitial, isOnDisk } of fields)
    writer.text(name).number(hash).flag(isInitial).flag(isOnDisk);
  return writer.finish();
}

/** @throws QuorateError `malformed-message` */
export function decodeHashes(body: Uint8Array): LoggedHashes {
  const reader = new ByteReader(body);
  const index = reader.number();
  const fields = reader.list(4, () => ({
    name: reader.text(),
    hash: reader.number(),
    isInitial: reader.flag(),
    isOnDisk: reader.flag(),
  }));
  reader.end();
  return { index, fields };
}

/** False if the program has moved its collections between memory and disk, which takes no version. */
export function areComparable(agreed: readonly FieldHash[], own: readonly FieldHash[]): boolean {
  const onDisk = new Map(own.map(({ name, isOnDisk }) => [name, isOnDisk]));
  return agreed.every(({ name, isOnDisk }) => (onDisk.get(name) ?? isOnDisk) === isOnDisk);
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
