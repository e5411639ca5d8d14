/**
 * The layout of the store's internal keys. This is a data format: different releases share these
 * keys, and operators inspect them with etcd's tools.
 *
 * | Key | Value |
 * |---|---|
 * | `quorate/lock/NAME/…` | one key per holder or waiter; the oldest holds it |
 * | `quorate/lead/NAME/…` | the same for leadership |
 * | `quorate/once/NAME` | when the work was done, by whom, and what it returned; `…/…` as for locks |
 * | `quorate/setting/NAME` | the value, as its format writes it |
 * | `quorate/counter/NAME` | the number, in digits |
 * | `quorate/limit/NAME` | the points that are used, and when the window ends |
 * | `quorate/schedule/NAME` | the job's progress; `quorate/schedule-lead/NAME/…` as for locks |
 * | `quorate/schedule-run/NAME/TIME` | the result of the run for that time; the last 100 |
 * | `quorate/schedule-request/NAME` | empty; exists while a manual run waits to start |
 * | `quorate/queue/NAME/waiting/DUE-ID` | a line of JSON about the item, then the item |
 * | `quorate/queue/NAME/failed/DUE-ID` | the same for dead-lettered items |
 * | `quorate/queue/NAME/worker/…` | the id of the item that a worker has claimed |
 * | `quorate/turn/counter/NAME/LEASE`, `…/limit/…` | a starved writer's yield request |
 * | `quorate/receipt/LEASE/N` | the last write of a process, so that none takes effect twice |
 *
 * NAME is the application's name with `%`, `/` and control characters escaped as `%XX`, so the keys
 * of different names never overlap.
 */

import { QuorateError } from '../base/errors.ts';
import { type ByteString, fromText, toText } from '../primitives/byte-string.ts';

/** All keys that are the store's own begin with this. */
export const ownPrefix = 'quorate/';

const nameBytesMax = 1_024;
/** Printable ASCII without `%` and `/`, which needs no escaping. */
const plainName = /^[ -$&-.0-~]{1,1024}$/;
const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const strictDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** A key or key prefix. Strings are encoded as UTF-8. */
export type Key = string | Uint8Array;

/** The kinds of things that have names. */
export type NamedKind =
  | 'lock'
  | 'lead'
  | 'once'
  | 'setting'
  | 'schedule'
  | 'schedule-lead'
  | 'schedule-request'
  | 'schedule-run'
  | 'counter'
  | 'limit'
  | 'queue';

/**
 * The key of a thing, or with a `/` behind it the beginning of its keys.
 * @throws QuorateError `invalid-name`
 */
export function namedKey(kind: NamedKind, name: string): string {
  return `${ownPrefix}${kind}/${escaped(name)}`;
}

/** A name as a part of a key. @throws QuorateError `invalid-name` */
export function escaped(name: string): string {
  if (typeof name === 'string' && plainName.test(name)) return name;
  const refuse = (why: string): never => {
    throw new QuorateError('invalid-name', `a name ${why}`, { details: { name } });
  };
  if (typeof name !== 'string') refuse('must be a string');
  if (name === '') refuse('must not be empty');
  if (!isWellFormed(name)) refuse('contains a lone surrogate');
  if (encoder.encode(name).length > nameBytesMax) refuse(`has more than ${nameBytesMax} bytes`);
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these are what must not stay
  return name.replace(/[%/\u0000-\u001f\u007f]/g, (character) => {
    return `%${character.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`;
  });
}

/** A name as commands carry it. @throws QuorateError `invalid-name` */
export function wireName(name: string): ByteString {
  return typeof name === 'string' && plainName.test(name) ? name : fromText(escaped(name));
}

export function nameOfWire(name: ByteString): string {
  return name.includes('%') ? unescaped(toText(name)) : toText(name);
}

/** The name that was {@link escaped}. */
export function unescaped(part: string): string {
  return part.replace(/%([0-9A-F]{2})/g, (_, digits: string) => {
    return String.fromCharCode(Number.parseInt(digits, 16));
  });
}

/**
 * The bytes of a key; text with half a character has none, nor has what is no text.
 * @throws QuorateError `invalid-name`
 */
export function keyBytes(key: Key): Uint8Array {
  if (key instanceof Uint8Array) return key;
  if (typeof key !== 'string') {
    throw new QuorateError(
      'invalid-name',
      `a key must be a string or Uint8Array, not ${typeof key}`,
    );
  }
  if (isWellFormed(key)) return encoder.encode(key);
  throw new QuorateError('invalid-name', 'a key must not contain a lone surrogate', {
    details: { key },
  });
}

/** A key as text; bytes that are no UTF-8 show as replacement characters. */
export function keyText(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

/** Text from bytes. Throws a TypeError where they are no UTF-8. */
export function strictText(bytes: Uint8Array): string {
  return strictDecoder.decode(bytes);
}

/** Whether every surrogate has its other half, without which there is no UTF-8 for it. */
export function isWellFormed(text: string): boolean {
  return !/[\uD800-\uDBFF](?![\uDC00-\uDFFF])|(?<![\uD800-\uDBFF])[\uDC00-\uDFFF]/.test(text);
}
