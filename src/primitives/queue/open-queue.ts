/** Checks the caller's access to a queue and picks its storage layout. */
import { type ByteString, endOf } from '../byte-string.ts';
import { queuePrefix } from '../record-keys.ts';
import { native, type View } from '../view.ts';
import { KeyLayout } from './key-layout.ts';
import type { QueueLayout } from './lifecycle.ts';
import { ownerOf } from './notices.ts';
import { RecordLayout } from './record-layout.ts';

/** Changing a queue reveals its content, so `write` needs both permissions. */
export function authorizeQueue(view: View, access: 'read' | 'write', queue: ByteString): void {
  if (!view.checksAccess) return;
  const prefix = `${queuePrefix}${view.has('hooks') ? ownerOf(queue) : queue}/`;
  const end = endOf(prefix);
  view.authorize('read', prefix, end);
  if (access === 'write') view.authorize('write', prefix, end);
}

export function openQueue(view: View, queue: ByteString): QueueLayout {
  authorizeQueue(view, 'write', queue);
  return view.native ? RecordLayout.of(view, queue) : new KeyLayout(view, queue);
}

/** @throws QuorateError `native-store-required`, naming the feature */
export function openNativeQueue(
  view: View,
  access: 'read' | 'write',
  queue: ByteString,
  feature: string,
): RecordLayout {
  authorizeQueue(view, access, queue);
  return RecordLayout.of(native(view, feature), queue);
}
