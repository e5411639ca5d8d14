/**
 * Validates and applies changes that commit together: the puts, deletes, pushes, messages and
 * events of a write, a transaction or a handler's `writes`.
 */

import type { RuleBehaviour } from '../base/behaviours.ts';
import { clearExpiry, removeExpired } from './key-expiry.ts';
import { admitPushes } from './queue/admission.ts';
import { authorizeQueue } from './queue/open-queue.ts';
import { checkPush, featureOfPush, featureOfTraits, push, pushShape } from './queue/push.ts';
import { eventCopyPrefix, rejectRecordKey } from './record-keys.ts';
import * as is from './shape.ts';
import { appendMessage, authorizeTopic, messageShape } from './topic.ts';
import { native, requireBlobs, type View } from './view.ts';
import { checkEvents, deliverEvents, eventShape } from './workflow/events.ts';
import { splitEvents } from './workflow/send-or-start.ts';

/** The command's blobs are the values of `puts`, followed by the bodies of `pushes` and `messages`. */
export const changesShape = is.object({
  puts: is.optional(is.list(is.key)),
  deletes: is.optional(is.list(is.key)),
  pushes: is.optional(is.list(pushShape)),
  /** The lifetime of the first put. */
  ttlMs: is.optional(is.duration),
  keepMs: is.optional(is.duration),
  /** The TTLs of other puts, by key. */
  ttls: is.optional(is.list(is.tuple(is.key, is.duration))),
  messages: is.optional(is.list(messageShape)),
  events: is.optional(is.list(eventShape)),
});
export type Changes = is.Infer<typeof changesShape>;

/** The cluster feature that these changes require, for the `needs` of a store operation. */
export function featureOfChanges(changes: Changes | undefined): RuleBehaviour | undefined {
  const ofTraits = featureOfTraits(changes?.pushes);
  if (ofTraits !== undefined) return ofTraits;
  if ((changes?.ttls ?? changes?.messages ?? changes?.events) !== undefined) return 'full-writes';
  return changes?.pushes?.some(featureOfPush) ? 'push-options' : undefined;
}

/** Applies all changes or, if it throws, none. */
export function applyChanges(
  view: View,
  changes: Changes | undefined,
  blobs: readonly Uint8Array[],
  completion: boolean,
): void {
  if (changes === undefined) return;
  const {
    puts = [],
    deletes = [],
    pushes = [],
    messages = [],
    events = [],
    ttlMs,
    keepMs,
  } = changes;
  const blobCount = puts.length + pushes.length + messages.length;
  requireBlobs(blobs, blobCount);
  for (const key of puts) checkKey(view, key);
  for (const key of deletes) checkKey(view, key);
  for (const item of pushes) checkPush(view, item);
  for (const { topic } of messages) authorizeTopic(view, 'write', topic);
  if (messages.length > 0) native(view, 'topics');
  if (events.length > 0) checkEvents(view, events);
  const split =
    events.length > 0 ? splitEvents(view, pushes, blobs.slice(puts.length), events) : undefined;
  const sends = split ? new Set(split.sends.values()) : [];
  for (const send of sends) send.check();
  admitPushes(view, pushes, completion, (at) => split?.sends.get(at)?.events.length === 0);
  if (blobCount + events.length > 0) view.requireSpace(completion);

  removeExpired(view, puts);
  const ttls = changes.ttls && new Map(changes.ttls);
  for (let at = 0; at < puts.length; at++) {
    // The sender did not know yet that the store keeps the event itself.
    if (split?.sends.size && puts[at]!.startsWith(eventCopyPrefix)) continue;
    const ownMs = ttls?.get(puts[at]!);
    const first = at === 0 ? { ttlMs, keepMs } : undefined;
    view.put(puts[at]!, blobs[at]!, ownMs === undefined ? first : { ttlMs: ownMs });
  }
  for (const key of deletes) {
    view.delete(key);
    if (view.native) clearExpiry(view, key);
  }
  for (let at = 0; at < pushes.length; at++) {
    const send = split?.sends.get(at);
    if (send === undefined) push(view, pushes[at]!, blobs[puts.length + at]!);
    else send.start('replace');
  }
  for (let at = 0; at < messages.length; at++)
    appendMessage(native(view, 'topics'), messages[at]!, blobs[puts.length + pushes.length + at]!);
  for (const send of sends) send.send(view.has('yielding-events') ? 'yielding' : 'kept');
  if (split !== undefined) deliverEvents(view, split.plain, 'plain');
}

/** Only the access checks of {@link applyChanges}. */
export function authorizeChanges(
  view: View,
  { puts = [], deletes = [], pushes = [], messages = [], events = [] }: Changes,
): void {
  for (const key of puts) view.authorize('write', key);
  for (const key of deletes) view.authorize('write', key);
  for (const item of pushes) checkPush(view, item);
  for (const { topic } of messages) authorizeTopic(view, 'write', topic);
  for (const { queue } of events) authorizeQueue(view, 'write', queue);
}

function checkKey(view: View, key: string): void {
  view.authorize('write', key);
  if (view.native) rejectRecordKey(key);
}
