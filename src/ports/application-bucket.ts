/** The `Bucket` that an application implements, and its adapter to the port. */

import { type CancelSignal, whenFired } from '../base/cancel-signal.ts';
import type * as port from './bucket.ts';

/** Options of every bucket request. */
export interface BucketRequestOptions extends port.BucketRequestOptions<AbortSignal> {}

/** A range of a listing. A bucket either applies both fields, which keeps a long retention cheap, or ignores both. */
export interface BucketListOptions extends port.BucketListOptions<AbortSignal> {}

/**
 * The storage behind `cluster.bucket`. Keys are relative paths of ASCII letters, digits, `-`, `_`,
 * `.` and `/`. Objects are at most 16 MiB. Reads and lists must reflect every completed write.
 *
 * Each method makes one attempt, and rejects if it fails. A write that rejects may still take
 * effect, even later. A failure must never be reported as a missing object or an empty list.
 *
 * An acknowledged write must never be undone. Do not build a bucket on PostgreSQL: its asynchronous
 * failover loses commits, and then two clusters can serve at once.
 */
export interface Bucket extends port.Bucket<AbortSignal> {}

/**
 * Sorts listings, and passes real signals, which `fetch` and SDKs require.
 * @param owned returns bytes that the application may keep, change or transfer. The default copies them,
 * because the caller sends its own again on a retry, and then reuses their memory.
 */
export function adaptBucket(given: Bucket, owned = copyOf): port.Bucket {
  let isOrdered = true;
  const list: port.Bucket['list'] = async (prefix, options) => {
    const keysMax = isOrdered ? options?.keysMax : undefined;
    const listed = [...(await send(options, (own) => given.list(prefix, { ...own, keysMax })))];
    const sorted = [...listed].sort();
    isOrdered &&= sorted.every((key, at) => key === listed[at]);
    // A full page in another order may lack the lowest keys, which would hide part of the backup.
    return !isOrdered && listed.length === keysMax ? list(prefix, options) : sorted;
  };
  return {
    get: async (key, options) => (await send(options, (own) => given.get(key, own))) ?? undefined,
    put: (key, bytes, options) => send(options, (own) => given.put(key, owned(bytes), own)),
    swap: async (key, bytes, expected, options) =>
      (await send(options, (own) => given.swap(key, owned(bytes), expected, own))) ?? undefined,
    list,
    delete: (key, options) => send(options, (own) => given.delete(key, own)),
  };
}

function copyOf(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes);
}

async function send<Value>(
  options: { readonly signal?: CancelSignal | undefined } | undefined,
  request: (options: BucketRequestOptions) => Promise<Value>,
): Promise<Value> {
  const controller = new AbortController();
  const unlisten = whenFired([options?.signal], (reason) => controller.abort(reason));
  try {
    return await request({ ...options, signal: controller.signal });
  } finally {
    unlisten();
  }
}
