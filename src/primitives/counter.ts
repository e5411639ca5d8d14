/** The store operations on counters. A counter is a record that holds a safe integer. */
import { QuorateError } from '../base/errors.ts';
import { toText } from './byte-string.ts';
import { hasRows, isKeySlot, setSlot } from './cache-keys.ts';
import { cacheHeadPrefix, counterPrefix, isCacheCounter } from './record-keys.ts';
import * as is from './shape.ts';
import { requireBlobs, rule, type View } from './view.ts';

const counterKey = is.keyUnder(counterPrefix);

export const getCounter = rule({
  name: 'counter-get',
  since: 'always',
  query: true,
  args: counterKey,
  run(view, key): number {
    const value = readCounter(view, key);
    const isOfKey = view.native && isCacheCounter(key) && isKeySlot(key);
    return isOfKey && hasRows(view.records, key) ? 0 : value;
  },
});

export const addToCounter = rule({
  name: 'counter-add',
  since: 'always',
  args: is.tuple(counterKey, is.integer),
  run(view, [key, by]): number {
    const sum = readCounter(view, key) + by;
    if (Number.isSafeInteger(sum)) return store(view, key, sum);
    throw new QuorateError(
      'out-of-range',
      `adding ${by} to "${toText(key)}" would exceed ±(2^53 − 1)`,
    );
  },
});

export const setCounter = rule({
  name: 'counter-set',
  since: 'always',
  args: is.tuple(counterKey, is.integer),
  run(view, [key, value]): number {
    if (!view.native || !isKeySlot(key) || !view.has('cache-keys')) return store(view, key, value);
    view.authorize('write', key);
    setSlot(view, key, value);
    return value;
  },
});

export const freedPerCall = 500;

/**
 * Deletes counters of a shared cache, and rewrites its head, which invalidates all its values. A tag's
 * counter could otherwise return to the value that it had before an invalidation.
 */
export const freeCounters = rule({
  name: 'cache-free',
  since: 'freed-counters',
  args: is.object({
    head: is.keyUnder(cacheHeadPrefix),
    counters: (value: unknown): value is readonly string[] =>
      is.list(counterKey)(value) && value.length <= freedPerCall && value.every(isCacheCounter),
  }),
  run(view, { head, counters }, blobs): null {
    for (const key of [head, ...counters]) view.authorize('write', key);
    requireBlobs(blobs, 1);
    view.requireSpace(true);
    view.put(head, blobs[0]!);
    for (const key of counters) view.setRecord(key, undefined);
    return null;
  },
});

export function readCounter(view: View, key: string): number {
  view.authorize('read', key);
  const value = Number(view.record(key) ?? 0);
  if (Number.isSafeInteger(value)) return value;
  const text = `the value of "${toText(key)}" is not an integer: reset the counter with set()`;
  throw new QuorateError('invalid-input', text, { details: { key: toText(key) } });
}

function store(view: View, key: string, value: number): number {
  view.authorize('write', key);
  view.requireSpace();
  view.setRecord(key, value);
  return value;
}
