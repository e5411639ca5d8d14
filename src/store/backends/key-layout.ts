/**
 * The layout of the store's internal keys. It must stay compatible: different releases share these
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
 * | `quorate/limit/NAME%!PERMS:KEY` | the same for the points that a limiter's processes have reported |
 * | `quorate/cache/NAME` | the cache's latest invalidation |
 * | `quorate/cache/NAME%!`, `quorate/counter/NAME%!…` | a shared cache; see `shared-cache/layout.ts` |
 * | `quorate/machine/NAME/…` | a machine's state; see `machines/layout.ts` |
 * | `quorate/schedule/NAME` | the job's progress; `quorate/schedule-lead/NAME/…` as for locks |
 * | `quorate/schedule-run/NAME/TIME` | the result of the run for that time; the last 100 |
 * | `quorate/schedule-request/NAME` | empty; exists while a manual run waits to start |
 * | `quorate/stored-schedule/NAME/…` | a queue's schedules; see `stored-schedules/table.ts` |
 * | `quorate/queue/NAME/waiting/DUE-ID` | a line of JSON about the item, then the item |
 * | `quorate/queue/NAME/failed/DUE-ID` | the same for dead-lettered items |
 * | `quorate/queue/NAME/worker/…` | the id of the item that a worker has claimed |
 * | `quorate/outbox/NAME/receipt/…` | the rows that one write has pushed; `…/lead/…` as for locks |
 * | `quorate/unhandled/NAME/HASH…` | the copy of an event; see `workflows/event-copies.ts` |
 * | `quorate/next/`, `quorate/next/…` | the revalidations of Next.js, and their dates; see `adapters/next/revalidation.ts` |
 * | `quorate/socket.io/TOPIC/SERVER/…` | as for locks; exists while that server is alive |
 * | `quorate/turn/counter/NAME/LEASE`, `…/limit/…` | a starved writer's yield request |
 * | `quorate/receipt/LEASE/N` | the last write of a process, so that none takes effect twice |
 *
 * NAME is the application's name with `%`, `/` and control characters escaped as `%XX`, so the keys
 * of different names never overlap.
 */

import { QuorateError } from '../../base/errors.ts';
import type { Crypto } from '../../ports/crypto.ts';
import { type ByteString, fromText, toText } from '../../primitives/byte-string.ts';
import { unescaped } from '../../primitives/record-keys.ts';

/** The prefix of all the store's internal keys. */
export const ownPrefix = 'quorate/';

const nameBytesMax = 1_024;
/** Printable ASCII without `%` and `/`, which needs no escaping. */
const plainName = /^[ -$&-.0-~]{1,1024}$/;
const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const strictDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** A key or key prefix. Strings are encoded as UTF-8. */
export type Key = string | Uint8Array;

/** The kinds of named objects. */
export type NamedKind =
  | 'lock'
  | 'lead'
  | 'once'
  | 'setting'
  | 'schedule'
  | 'schedule-lead'
  | 'schedule-request'
  | 'schedule-run'
  | 'stored-schedule'
  | 'cache'
  | 'counter'
  | 'limit'
  | 'outbox'
  | 'queue'
  | 'socket.io';

/**
 * The key of a named object. Followed by `/`, it is the prefix of the object's keys.
 * @throws QuorateError `invalid-name`
 */
export function namedKey(kind: NamedKind, name: string): string {
  return `${ownPrefix}${kind}/${escaped(name)}`;
}

/** Escapes a name for use in a key. @throws QuorateError `invalid-name` */
export function escaped(name: string): string {
  if (typeof name === 'string' && plainName.test(name)) return name;
  const refuse = (why: string): never => {
    throw new QuorateError('invalid-name', `a name ${why}`, { details: { name } });
  };
  if (typeof name !== 'string') refuse('must be a string');
  if (name === '') refuse('must not be empty');
  if (!name.isWellFormed()) refuse('contains a lone surrogate');
  if (encoder.encode(name).length > nameBytesMax) refuse(`has more than ${nameBytesMax} bytes`);
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these are what must not stay
  return name.replace(/[%/\u0000-\u001f\u007f]/g, (character) => {
    return `%${character.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`;
  });
}

/** The name itself if it is valid, or else a digest of it. */
export function fittedName(name: string, crypto: Pick<Crypto, 'sha256'>): string {
  const isShort = name.length * 3 <= nameBytesMax || encoder.encode(name).length <= nameBytesMax;
  if (isShort && name.isWellFormed()) return name;
  return `sha256:${crypto.sha256(encoder.encode(name)).toHex()}`;
}

/** A name as commands carry it. @throws QuorateError `invalid-name` */
export function wireName(name: string): ByteString {
  return typeof name === 'string' && plainName.test(name) ? name : fromText(escaped(name));
}

export function nameOfWire(name: ByteString): string {
  return name.includes('%') ? unescaped(toText(name)) : toText(name);
}

/**
 * Encodes a key.
 * @throws QuorateError `invalid-name` for a lone surrogate, or a key that is not a string or bytes
 */
export function keyBytes(key: Key): Uint8Array {
  if (key instanceof Uint8Array) return key;
  if (typeof key !== 'string') {
    throw new QuorateError(
      'invalid-name',
      `a key must be a string or Uint8Array, not ${typeof key}`,
    );
  }
  if (key.isWellFormed()) return encoder.encode(key);
  throw new QuorateError('invalid-name', 'a key must not contain a lone surrogate', {
    details: { key },
  });
}

/** Decodes a key. Invalid UTF-8 becomes replacement characters. */
export function keyText(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

/** Decodes UTF-8, and throws a TypeError if it is invalid. */
export function strictText(bytes: Uint8Array): string {
  return strictDecoder.decode(bytes);
}
