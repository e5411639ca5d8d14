/**
 * Finds the writes of shared caches by a batch's content, and not by its effects: a repeated or retried
 * delete changes nothing, but its response makes the same promise.
 */
import { withoutAdditions } from '../../../base/prototypes.ts';
import type { ByteString } from '../../../primitives/byte-string.ts';
import { setCacheKey } from '../../../primitives/cache-keys.ts';
import { slotKey, slotOf } from '../../../primitives/cache-rows.ts';
import { writeCache } from '../../../primitives/cache-rules.ts';
import { freeCounters, setCounter } from '../../../primitives/counter.ts';
import { putKey, write } from '../../../primitives/keys.ts';
import type { AppliedBatch } from '../../../primitives/native/batch-runner.ts';
import type { WireCall } from '../../../primitives/native/protocol.ts';
import { cacheHeadPrefix, internalMark, isCacheCounter } from '../../../primitives/record-keys.ts';
import type { KvMachine } from '../../machine.ts';

/** The heads and counters of shared caches that a call writes. It may be malformed. */
export function cacheKeysWrittenBy({ 0: name, 1: args }: WireCall): ByteString[] {
  if (name === writeCache.name)
    return writeCache.args(args) ? args[2].map((row) => slotKey(args[0], slotOf(row[0]))) : [];
  if (name === setCacheKey.name)
    return Array.isArray(args) ? [args[0], args[6]].flat(2).filter(isOfCache) : [];
  if (name === setCounter.name || name === putKey.name)
    return Array.isArray(args) && isOfCache(args[0]) ? [args[0]] : [];
  if (name !== write.name && name !== freeCounters.name) return [];
  return withoutAdditions(() => {
    const { head, changes } = Object(args);
    return [head, changes?.puts].flat().filter(isOfCache);
  });
}

function isOfCache(key: unknown): key is ByteString {
  if (typeof key !== 'string') return false;
  return isCacheCounter(key) || (key.startsWith(cacheHeadPrefix) && key.endsWith(internalMark));
}

/** Calls `listener` after each batch that writes to a shared cache. Returns an unsubscribe function. */
export function onCacheWrites(
  machine: KvMachine,
  listener: (keys: readonly ByteString[], index: number) => void,
): () => void {
  return machine.onApplied(({ command, value, index }) => {
    if (command.type !== 'store' || command.action !== 'commands' || value === undefined) return;
    const keys = (value as AppliedBatch).calls.flatMap(cacheKeysWrittenBy);
    if (keys.length > 0) listener(keys, index);
  });
}
