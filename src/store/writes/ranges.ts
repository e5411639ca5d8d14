/** Translates a keyspace's keys and ranges to prefixed store keys. */

import { compareBytes, prefixEnd } from '../../base/compare-bytes.ts';
import { QuorateError } from '../../base/errors.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import type { NamesOf } from '../../base/known-options.ts';
import { latin1 } from '../../base/latin1.ts';
import { quotable } from '../../base/quoting.ts';
import { type ByteString, toText } from '../../primitives/byte-string.ts';
import { eventCopyPrefix, isRecordKey, lockPrefix } from '../../primitives/record-keys.ts';
import { type Key, keyBytes, keyText, ownPrefix } from '../backends/key-layout.ts';

/** A range of keys, as in requests. */
export interface ByteRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

/** Selects keys of a keyspace. An empty object selects all keys. */
export interface KeyRange {
  /** Selects only this key. Default: none. */
  readonly key?: Key;
  /** Selects the keys that start with this prefix. Default: none. */
  readonly prefix?: Key;
  /** The inclusive start of the range. Default: the first key. */
  readonly from?: Key;
  /** The exclusive end of the range. Default: no upper bound. */
  readonly to?: Key;
}

export const keyRangeNames: NamesOf<KeyRange> = { key: true, prefix: true, from: true, to: true };

/** The location of a keyspace. */
export interface Place {
  readonly prefix: Uint8Array;
  /** Whether the keyspace may contain the store's internal keys. */
  readonly own: boolean;
}

/** The store's internal keys. */
export const ownKeys: { readonly prefix: Uint8Array; holds(key: Uint8Array): boolean } = {
  prefix: keyBytes(ownPrefix),
  holds(key: Uint8Array): boolean {
    const { prefix } = ownKeys;
    return (
      key.length >= prefix.length && compareBytes(key.subarray(0, prefix.length), prefix) === 0
    );
  },
};

/** A single zero byte as the end of a range means no upper bound. */
const noEnd = Uint8Array.of(0);

const copiesEnd = prefixEnd(keyBytes(eventCopyPrefix))!;
const endsWithinCopies = ({ rangeEnd }: ByteRange): boolean =>
  compareBytes(rangeEnd, noEnd) !== 0 && compareBytes(rangeEnd, copiesEnd) <= 0;

const printableAscii = /^[ -~]+$/;

export class Ranges {
  readonly #place: Place;
  readonly #wirePrefix: ByteString;

  constructor(place: Place) {
    this.#place = place;
    this.#wirePrefix = latin1(place.prefix);
  }

  /** @throws QuorateError `key-not-provided` */
  key(key: Key): Uint8Array {
    const fullKey = joinBytes([this.#place.prefix, keyBytes(key)]);
    if (fullKey.length === 0) throw new QuorateError('key-not-provided', 'a key must not be empty');
    return fullKey;
  }

  /** A key as commands carry it. @throws QuorateError `key-not-provided`, `invalid-name` */
  wireKey(key: Key): ByteString {
    return typeof key === 'string' && printableAscii.test(key)
      ? this.#wirePrefix + key
      : latin1(this.key(key));
  }

  /** Like `wireKey`, for a write. @throws QuorateError also `reserved-key` */
  written(key: Key): ByteString {
    const fullKey = this.wireKey(key);
    if (this.#place.own || !fullKey.startsWith(ownPrefix)) return fullKey;
    // Whoever sends an event again deletes its copy.
    if (fullKey.startsWith(eventCopyPrefix)) return fullKey;
    throw new QuorateError(
      'reserved-key',
      `cannot write "${quotable(toText(fullKey))}": keys under ${ownPrefix} are reserved for the store`,
    );
  }

  /** The key without the keyspace's prefix. */
  name(key: Uint8Array): string {
    return keyText(key.subarray(this.#place.prefix.length));
  }

  inner(prefix: Key): Place {
    return { ...this.#place, prefix: joinBytes([this.#place.prefix, keyBytes(prefix)]) };
  }

  /** @throws QuorateError `invalid-config` if the fields contradict each other */
  range({ key, prefix, from, to }: KeyRange): ByteRange {
    const kinds = [key, prefix, from ?? to].filter((given) => given !== undefined);
    if (kinds.length > 1) {
      throw new QuorateError('invalid-config', 'specify only one of key, prefix, or from/to');
    }
    if (key !== undefined) {
      const first = this.key(key);
      return { key: first, rangeEnd: joinBytes([first, noEnd]) };
    }
    const all = joinBytes([this.#place.prefix, keyBytes(prefix ?? '')]);
    const first = from === undefined ? all : this.key(from);
    const last = to === undefined ? (prefixEnd(all) ?? noEnd) : this.key(to);
    // The lowest key is a single zero byte, because keys cannot be empty.
    return { key: first.length === 0 ? noEnd : first, rangeEnd: last };
  }

  /** Internal keys are hidden unless the keyspace or the range starts within their prefix. */
  isShown(key: Uint8Array, range: ByteRange): boolean {
    return this.#place.own || !ownKeys.holds(key) || ownKeys.holds(range.key);
  }

  /** The writable parts of a range: everything except the store's internal keys, unless it names only copies of events. */
  writtenParts(range: KeyRange): readonly ByteRange[] {
    const all = this.range(range);
    const hasOnlyCopies = latin1(all.key).startsWith(eventCopyPrefix) && endsWithinCopies(all);
    if (this.#place.own || hasOnlyCopies) return [all];
    const { prefix } = ownKeys;
    const behind = prefixEnd(prefix)!;
    const isEndless = compareBytes(all.rangeEnd, noEnd) === 0;
    const before = isEndless || compareBytes(all.rangeEnd, prefix) > 0 ? prefix : all.rangeEnd;
    const after = compareBytes(all.key, behind) < 0 ? behind : all.key;
    return [
      { key: all.key, rangeEnd: before },
      { key: after, rangeEnd: all.rangeEnd },
    ].filter(({ key, rangeEnd }) => rangeEnd === noEnd || compareBytes(key, rangeEnd) < 0);
  }
}

/**
 * Whether the key must be read with etcd's Range call. A plain `get` misses counters, rate limits,
 * queue items and recently acquired locks, which a native store keeps outside its keys.
 */
export function needsRange(key: ByteString): boolean {
  return isRecordKey(key) || key.startsWith(lockPrefix);
}
