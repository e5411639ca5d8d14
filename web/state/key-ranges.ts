/** The key ranges that the user can read, and the folder separator. */
import { computed, signal } from '@preact/signals';
import type { Base64 } from '../../src/console/protocol.ts';
import { base64OfText, bytesOf } from './bytes.ts';
import { session } from './session.ts';

const storageKey = 'quorate-separator';

/** The folder separator in key names. Empty for a flat list. */
export const separator = signal(localStorage.getItem(storageKey) ?? '/');

export function separateBy(text: string): void {
  localStorage.setItem(storageKey, text);
  separator.value = text;
}

/** A key range, with etcd's semantics. */
export interface EtcdRange {
  readonly key: Base64;
  readonly end: Base64;
}

const noEnd = Uint8Array.of(0).toBase64();

/** The readable ranges: all keys, or those that the user's roles allow. */
export const readable = computed<readonly EtcdRange[]>(() => {
  const user = session.value?.user;
  if (user === undefined || user.everything) return [{ key: '', end: noEnd }];
  return user.permissions
    .filter(({ type }) => type !== 'write')
    .map(({ key, end }) => ({ key, end }));
});

/** The range of all keys with a prefix. */
export function rangeOfPrefix(prefix: Uint8Array): EtcdRange {
  const last = prefix.findLastIndex((byte) => byte !== 0xff);
  const end = prefix.slice(0, last + 1);
  if (last < 0) return { key: prefix.toBase64(), end: noEnd };
  end[last]!++;
  return { key: prefix.toBase64(), end: end.toBase64() };
}

/** The prefix that the range covers exactly, or undefined for a single key or any other range. */
export function prefixOf(range: EtcdRange): Uint8Array | undefined {
  const key = bytesOf(range.key);
  return rangeOfPrefix(key).end === range.end ? key : undefined;
}

export const separatorBytes = computed<Base64>(() => base64OfText(separator.value));

export function startsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  return prefix.every((byte, at) => key[at] === byte);
}
