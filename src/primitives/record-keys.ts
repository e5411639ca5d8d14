/** The documented keys that a native store keeps as records instead of revisioned keys. */
import { QuorateError } from '../base/errors.ts';
import { type ByteString, toText } from './byte-string.ts';

export const counterPrefix = 'quorate/counter/';
export const limitPrefix = 'quorate/limit/';
export const queuePrefix = 'quorate/queue/';
/** Unlike the prefixes above, locks stay ordinary keys, except in `native/fast-locks.ts`. */
export const lockPrefix = 'quorate/lock/';
/** Ordinary keys too: see `store/workflows/event-copies.ts`. */
export const eventCopyPrefix = 'quorate/unhandled/';

/** Ordinary keys too: a cache's latest invalidation. */
export const cacheHeadPrefix = 'quorate/cache/';
/** No escaped name has it, so a name with it is the store's own. Shared caches use it for counters and channels. */
export const internalMark = '%!';

/** In key order. */
export const recordPrefixes: readonly string[] = [counterPrefix, limitPrefix, queuePrefix];

export function isRecordKey(key: ByteString): boolean {
  return key.startsWith('quorate/') && recordPrefixes.some((prefix) => key.startsWith(prefix));
}

export function isCacheCounter(key: ByteString): boolean {
  return key.startsWith(counterPrefix) && key.includes(internalMark);
}

/** The prefix that a key shares with the other contenders of its lock; undefined for any other key. */
export function lockOf(key: ByteString): ByteString | undefined {
  const end = key.startsWith(lockPrefix) ? key.indexOf('/', lockPrefix.length) : -1;
  return end < 0 ? undefined : key.slice(0, end + 1);
}

/**
 * Rejects an ordinary write to a key that is kept as a record, because no read would see the write.
 * @throws QuorateError `reserved-key`
 */
export function rejectRecordKey(key: ByteString): void {
  if (!isRecordKey(key)) return;
  throw new QuorateError(
    'reserved-key',
    `cannot write "${toText(key)}": this store is finalized, so counters, rate limits and queues change only through the current quorate library. Upgrade this process`,
  );
}

/** The name that a part of a key stands for. */
export function unescaped(part: string): string {
  return part.replace(/%([0-9A-F]{2})/g, (_, digits: string) => {
    return String.fromCharCode(Number.parseInt(digits, 16));
  });
}

/** The record of the store's global metadata. */
export const formatKey = '#format';
