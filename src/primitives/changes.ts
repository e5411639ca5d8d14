/** Puts, deletes and queue pushes that commit together: a write, a transaction or a handler's `writes`. */
import { clearExpiry } from './key-expiry.ts';
import { checkPush, push, pushShape } from './queue/push.ts';
import { rejectRecordKey } from './record-keys.ts';
import * as is from './shape.ts';
import { requireBlobs, type View } from './view.ts';

/** The command's blobs are the values of `puts`, followed by the bodies of `pushes`. */
export const changesShape = is.object({
  puts: is.optional(is.list(is.key)),
  deletes: is.optional(is.list(is.key)),
  pushes: is.optional(is.list(pushShape)),
  /** The lifetime of the first put. */
  ttlMs: is.optional(is.duration),
  keepMs: is.optional(is.duration),
});
export type Changes = is.Infer<typeof changesShape>;

/** Applies all changes or, if it throws, none. */
export function applyChanges(
  view: View,
  changes: Changes | undefined,
  blobs: readonly Uint8Array[],
  completion: boolean,
): void {
  if (changes === undefined) return;
  const { puts = [], deletes = [], pushes = [], ttlMs, keepMs } = changes;
  requireBlobs(blobs, puts.length + pushes.length);
  for (const key of puts) checkKey(view, key);
  for (const key of deletes) checkKey(view, key);
  for (const item of pushes) checkPush(view, item);
  if (puts.length + pushes.length > 0) view.requireSpace(completion);

  for (let at = 0; at < puts.length; at++) {
    view.put(puts[at]!, blobs[at]!, at === 0 ? { ttlMs, keepMs } : undefined);
  }
  for (const key of deletes) {
    view.delete(key);
    if (view.native) clearExpiry(view, key);
  }
  for (let at = 0; at < pushes.length; at++) push(view, pushes[at]!, blobs[puts.length + at]!);
}

function checkKey(view: View, key: string): void {
  view.authorize('write', key);
  if (view.native) rejectRecordKey(key);
}
