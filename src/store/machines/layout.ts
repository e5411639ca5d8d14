/**
 * The keys of a machine, under `quorate/machine/NAME/`. Releases share them, so they must stay compatible.
 *
 * | Key | Value |
 * |---|---|
 * | `entry/FIELD/KEY` | an entry, in the codecs of typed machines; a cell or plain value has the key 0 |
 * | `stamp/FIELD` | the field's kind; rewritten when the field changes, so that a scan can depend on it |
 * | `head` | the latest commit's id, and the state's approximate size; rewritten by every commit |
 * | `commit/ID` | empty; exists for each of the recent commits |
 * | `result/COMMAND/KEY` | the outcome for an idempotency key, until it expires |
 * | `ticket/ID` | the keys that a waiting process needs, and how long to wait for it |
 */
import { latin1, latin1Bytes } from '../../base/latin1.ts';
import type { Key } from '../../machine/key.ts';
import { keyBytes } from '../../machine/key-bytes.ts';
import { decodeValue } from '../../machine/value-reader.ts';
import { encodeValue } from '../../machine/value-writer.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { ownPrefix, wireName } from '../key-layout.ts';
import type { ByteRange } from '../keys/changes.ts';

export const machinesPrefix = `${ownPrefix}machine/`;

/** These are relative to the machine's prefix, like all keys in this folder. */
export const headKey = 'head';
export const folders = {
  entry: 'entry/',
  stamp: 'stamp/',
  commit: 'commit/',
  result: 'result/',
  ticket: 'ticket/',
} as const;

const keyBytesMax = 1_024;
const noPrefix = new Uint8Array(0);

/** The latest commit. */
export interface Head {
  readonly id: string;
  readonly revision: number;
  /** The revision of the first commit, which changes if the machine is deleted and written again. */
  readonly created: number;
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
  return `${folders.entry}${field}/${latin1(keyBytes(noPrefix, key, keyBytesMax))}`;
}

export function encodeHead({ id, bytes }: Pick<Head, 'id' | 'bytes'>): Uint8Array {
  return encodeValue([id, bytes]);
}

export function decodeHead(value: Uint8Array, revision: number, created: number): Head {
  const [id, bytes] = decodeValue(value) as [string, number];
  return { id, revision, created, bytes };
}

export function isSameHead(a: Head | undefined, b: Head | undefined): boolean {
  return a?.id === b?.id && a?.revision === b?.revision;
}
