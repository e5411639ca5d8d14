/** Describes a permission's key range. */
import { bytesOf, lineOf } from '../state/bytes.ts';
import { type EtcdRange, prefixOf } from '../state/key-ranges.ts';
import { words } from '../words/words.ts';

/** A range of keys, in words. */
export function rangeText({ key, end }: EtcdRange): string {
  const text = words.value;
  const first = lineOf(bytesOf(key));
  if (end === '') return first;
  const isOpen = end === 'AA==';
  if (isOpen) return key === 'AA==' || key === '' ? text.allKeys : text.keysFrom(first);
  return prefixOf({ key, end }) === undefined ? `${first} … ${lineOf(bytesOf(end))}` : `${first}*`;
}
