/** Fencing: a write can require that a lock or a queue claim is still held. */
import { QuorateError } from '../base/errors.ts';
import { toText } from './byte-string.ts';
import { isRecordKey } from './record-keys.ts';
import * as is from './shape.ts';
import type { View } from './view.ts';

export const fenceShape = is.object({ key: is.key, token: is.count });
export type FenceArgs = is.Infer<typeof fenceShape>;

/** @throws QuorateError `lock-lost` */
export function checkFence(view: View, fence: FenceArgs | undefined): void {
  if (fence === undefined) return;
  const { key, token } = fence;
  view.authorize('read', key);
  const isHeld =
    view.native && isRecordKey(key)
      ? view.records.get<{ token?: number }>(key)?.token === token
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
