/** The persisted position of the last command included in a layered store. */
import { ByteReader, ByteWriter } from '../base/binary.ts';
import { QuorateError } from '../base/errors.ts';

/** The position up to which the store holds all effects. Matches the engine's `KeptMark`. */
export interface StoreMark {
  readonly position: { readonly index: number; readonly term: number };
  /** Engine state that is persisted with the position. */
  readonly state: Uint8Array;
}

/** Since version 2, records may have checksums, which earlier releases would misread as data. */
const markVersion = 2;

export function encodeMark({ position, state }: StoreMark): Uint8Array {
  return new ByteWriter(state.length + 20)
    .byte(markVersion)
    .number(position.index)
    .number(position.term)
    .bytes(state)
    .finish();
}

/** @throws QuorateError `format-too-new` */
export function decodeMark(bytes: Uint8Array): StoreMark {
  const reader = new ByteReader(bytes);
  const version = reader.byte();
  if (version > markVersion) {
    throw new QuorateError('format-too-new', `unsupported store checkpoint version ${version}`);
  }
  const position = { index: reader.number(), term: reader.number() };
  const state = reader.bytes();
  reader.end();
  return { position, state };
}
