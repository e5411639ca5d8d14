/**
 * The keys of a machine, under `quorate/machine/NAME/`. Releases share them, so they must stay compatible.
 *
 * | Key | Value |
 * |---|---|
 * | `control/head` | the latest commit's id, the generation, and the state's size; rewritten by every commit |
 * | `control/commit/ID` | exists for each of the recent commits; empty, or from 0.8 the `CallRecord` that its outcomes share |
 * | `control/ticket/ID` | the keys that a waiting process needs, how long to wait for it, and any earlier place that it keeps |
 * | `data/GENERATION/entry/FIELD/KEY` | an entry, in the codecs of typed machines; a cell or plain value has the key 0 |
 * | `data/GENERATION/stamp/FIELD` | the field's marker, which holds its kind; rewritten when the field changes, so that a scan can depend on it |
 * | `data/GENERATION/shape/fields` | the {@link Shape}: the fields and properties that definitions have declared |
 * | `data/GENERATION/result/COMMAND/KEY` | the outcome for an idempotency key, until it expires |
 * | `data/GENERATION/call/result/COMMAND/KEY` | the `CallRecord` of that outcome, if work has held it or it has its own lifetime |
 * | `data/GENERATION/call/ID` | the `CallRecord` that the other outcomes of a commit share |
 *
 * The first commit picks a random generation. Data of any other one is left from a deletion.
 */
import { latin1Bytes } from '../../base/latin1.ts';
import type { Key } from '../../machine/key.ts';
import { keyText } from '../../machine/key-bytes.ts';
import { decodeValue } from '../../machine/value-reader.ts';
import { encodeValue } from '../../machine/value-writer.ts';
import type { Random } from '../../ports/random.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { ownPrefix, wireName } from '../backends/key-layout.ts';
import type { ByteRange } from '../writes/ranges.ts';

export const machinesPrefix = `${ownPrefix}machine/`;

/** These are relative to the machine's prefix. */
export const controlFolder = 'control/';
export const dataFolder = 'data/';
export const headKey = `${controlFolder}head`;
export const commitFolder = `${controlFolder}commit/`;
export const ticketFolder = `${controlFolder}ticket/`;

/** These are relative to a generation's prefix, like the keys that batches and tickets name. */
export const folders = {
  entry: 'entry/',
  marker: 'stamp/',
  result: 'result/',
  call: 'call/',
  shape: 'shape/',
} as const;
export const shapeKey = `${folders.shape}fields`;

/** By field name. */
export type Shape = ReadonlyMap<string, FieldShape>;

export interface FieldShape {
  /** The fields that its first definition dropped without retiring them. It may be one of them, renamed. */
  readonly replaces: readonly string[];
  /** The properties of its initial values, by path. */
  readonly properties: ReadonlyMap<string, PropertyState>;
}

/** Declared with its field; declared later; or declared later, and then left out by a command that knew it. */
export type PropertyState = 'first' | 'added' | 'deleted';

export const generationLength = 8;
const keyBytesMax = 1_024;

/** The latest commit. */
export interface Head {
  readonly id: string;
  readonly revision: number;
  readonly generation: string;
  /** The size of the entries, as the commit's writer knew it. */
  readonly bytes: number;
}

/** @throws QuorateError `invalid-name` */
export function prefixOf(name: string): ByteString {
  return `${machinesPrefix}${wireName(name)}/`;
}

/** The range of the keys that start with a prefix that ends in `/`. */
export function rangeOf(prefix: ByteString): ByteRange {
  return { key: latin1Bytes(prefix), rangeEnd: latin1Bytes(`${prefix.slice(0, -1)}0`) };
}

/** @throws QuorateError `unsupported-value`, `value-too-large` */
export function entryKey(field: ByteString, key: Key): ByteString {
  return `${folders.entry}${field}/${keyText(key, keyBytesMax)}`;
}

export function newGeneration(random: Random): string {
  return Array.from({ length: generationLength }, () => random.below(36).toString(36)).join('');
}

export function generationPrefix(prefix: ByteString, generation: string): ByteString {
  return `${prefix}${dataFolder}${generation}/`;
}

export function encodeHead({ id, generation, bytes }: Omit<Head, 'revision'>): Uint8Array {
  return encodeValue([id, generation, bytes]);
}

export function decodeHead(value: Uint8Array, revision: number): Head {
  const [id, generation, bytes] = decodeValue(value) as [string, string, number];
  return { id, revision, generation, bytes };
}

export function isSameHead(a: Head | undefined, b: Head | undefined): boolean {
  return a?.id === b?.id && a?.revision === b?.revision;
}

/**
 * A write's condition that the machine's history includes this head, or that it is empty without one.
 * Later commits leave it true. A deletion, or a restore to before the head, does not.
 */
export function historyCondition(
  prefix: ByteString,
  head: Head | undefined,
): { readonly key: ByteString; readonly revision: number } {
  const key = head === undefined ? headKey : commitFolder + head.id;
  return { key: prefix + key, revision: head?.revision ?? 0 };
}
