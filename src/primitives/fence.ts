/** Fencing: a write can require that a lock or a queue claim is still held. */
import { QuorateError } from '../base/errors.ts';
import { toText } from './byte-string.ts';
import { removeExpired } from './key-expiry.ts';
import { RecordLayout } from './queue/record-layout.ts';
import { isRecordKey, queuePrefix } from './record-keys.ts';
import * as is from './shape.ts';
import type { NativeView, View } from './view.ts';

export const fenceShape = is.object({ key: is.key, token: is.count });
export type FenceArgs = is.Infer<typeof fenceShape>;

/** @throws QuorateError `lock-lost` */
export function checkFence(view: View, fence: FenceArgs | undefined): void {
  if (fence === undefined) return;
  const { key, token } = fence;
  view.authorize('read', key);
  removeExpired(view, [key]);
  const isHeld =
    view.native && isRecordKey(key)
      ? isClaimed(view, key, token)
      : view.matches(key, 'create', token);
  if (isHeld) return;
  throw new QuorateError(
    'lock-lost',
    `${toText(key)} is no longer held, so the write was rejected`,
    {
      details: { fencingToken: token },
    },
  );
}

/**
 * Whether a queue claim is still held. `key` is the item's key or, for a claim made before the
 * store switched to native commands, the worker key.
 */
function isClaimed(view: NativeView, key: string, token: number): boolean {
  if (!key.startsWith(queuePrefix)) return false;
  const [queue, folder, name] = key.slice(queuePrefix.length).split('/');
  const id = folder === 'worker' ? view.records.get<{ id: string }>(key)?.id : name;
  return id !== undefined && RecordLayout.of(view, queue!).claimed({ id, token }) !== undefined;
}
