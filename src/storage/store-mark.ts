/** The persisted position of the last command included in a layered store. */
import { ByteReader, ByteWriter } from '../base/binary.ts';
import { QuorateError } from '../base/errors.ts';

/** What the store holds all effects up to; the same as the engine's `KeptMark`. */
export interface StoreMark {
  readonly position: { readonly index: number; readonly term: number };
  /** What the engine keeps with it. */
  readonly state: Uint8Array;
}

/** From 2 on the store's records may have checksums, which an earlier release would take for content. */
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
