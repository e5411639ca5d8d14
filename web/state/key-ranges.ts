/** The key ranges that the user can read and write, and the folder separator. */
import { computed, signal } from '@preact/signals';
import { compareBytes } from '../../src/base/compare-bytes.ts';
import type { Base64 } from '../../src/console/protocol.ts';
import { KeyIntervals, keyInterval } from '../../src/mvcc/key-intervals.ts';
import { keyBytes, type NamedKind, namedKey } from '../../src/store/backends/key-layout.ts';
import { base64OfText, bytesOf } from './bytes.ts';
import { mayAdminister, mayWrite, session } from './session.ts';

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
  const all = { key: '', end: noEnd };
  if (user === undefined || user.everything) return [all];
  const ranges = user.permissions.filter(({ type }) => type !== 'write');
  // No key is lower than a zero byte.
  if (covers(ranges, { key: noEnd, end: noEnd })) return [all];
  return [...new Map(ranges.map(({ key, end }) => [`${key} ${end}`, { key, end }])).values()];
});

const writable = computed(() =>
  (session.value?.user?.permissions ?? []).filter(({ type }) => type !== 'read'),
);

/** Whether the user may change a key or all of a range. Without one, whether they may change any key. */
export function mayChange(range?: Base64 | EtcdRange): boolean {
  if (mayAdminister.value || !mayWrite.value) return mayWrite.value;
  if (range === undefined) {
    // An edit compares the key's revision, so it also needs the permission to read.
    const reads = session.value!.user!.permissions.filter(({ type }) => type !== 'write');
    const startIn = (some: readonly EtcdRange[], others: readonly EtcdRange[]): boolean =>
      some.some(({ key }) => covers(others, { key: key || noEnd, end: '' }));
    return startIn(reads, writable.value) || startIn(writable.value, reads);
  }
  return covers(writable.value, typeof range === 'string' ? { key: range, end: '' } : range);
}

/** Whether the user may change the keys of a named object of the store, such as a queue. */
export function mayChangeNamed(kind: NamedKind, name: string, suffix = '/'): boolean {
  if (mayAdminister.value) return true;
  const key = keyBytes(namedKey(kind, name) + suffix);
  return mayChange(suffix === '' ? key.toBase64() : rangeOfPrefix(key));
}

export function covers(ranges: readonly EtcdRange[], wanted: EtcdRange): boolean {
  const intervalOf = ({ key, end }: EtcdRange) => keyInterval(bytesOf(key), bytesOf(end));
  return new KeyIntervals(ranges.flatMap((each) => intervalOf(each) ?? [])).covers(
    intervalOf(wanted)!,
  );
}

/** The keys that are in both ranges, which must overlap and not be single keys. */
export function overlapOf(a: EtcdRange, b: EtcdRange): EtcdRange {
  const isBefore = (x: Base64, y: Base64): boolean => compareBytes(bytesOf(x), bytesOf(y)) < 0;
  const endsFirst = b.end === noEnd || (a.end !== noEnd && isBefore(a.end, b.end));
  return { key: isBefore(a.key, b.key) ? b.key : a.key, end: endsFirst ? a.end : b.end };
}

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
