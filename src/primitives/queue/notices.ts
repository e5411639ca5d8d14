/**
 * A notice is a copy of a failed or cancelled item, for the hooks of `work()`. It is an item of a
 * hidden queue, so it is claimed and retried like any other, and outlives the original. The stored
 * layout must stay compatible.
 */
import type { ByteString } from '../byte-string.ts';
import { decodeRecord, encodeRecord } from '../records/record-codec.ts';
import { timerKinds } from '../records/timers.ts';
import { type Items, stepsOf } from '../workflow/journal.ts';
import { abridged } from '../workflow/step-record.ts';
import { incarnationOf } from './incarnation.ts';
import { storedError, storedInstance } from './item-texts.ts';
import type { NewItem, RecordItem } from './queue-state.ts';
import { holdNotice } from './stopping.ts';

export const hookStates = ['failed', 'cancelled'] as const;
export type HookState = (typeof hookStates)[number];

/** The record that a queue has a hook. It exists once any worker has registered that hook. */
export interface Subscription {
  /**
   * The range of index entries of items that finished before the subscription and still need a hook
   * call.
   */
  backlog?: { after: string; readonly until: string } | undefined;
  timerMs?: number | undefined;
}

/**
 * A pending hook call that no worker takes expires, because the program may have dropped the hook.
 */
export const noticeKeptMs = 7 * 86_400_000;

/**
 * The suffixes of the hidden queues. No escaped queue name ends like this, so they cannot collide.
 */
const suffixes: Readonly<Record<HookState, string>> = { failed: '%!f', cancelled: '%!c' };

export const noticeQueueOf = (queue: ByteString, state: HookState): ByteString =>
  queue + suffixes[state];

/** The queue that a hidden hook queue belongs to. For any other queue, returns that queue. */
export function ownerOf(queue: ByteString): ByteString {
  const isHidden = queue.endsWith(suffixes.failed) || queue.endsWith(suffixes.cancelled);
  return isHidden ? queue.slice(0, -suffixes.failed.length) : queue;
}

export const subscriptionKey = (noticeQueue: ByteString): ByteString => `#hook/${noticeQueue}`;

interface NoticeQueue extends Items {
  insert(item: NewItem, body: Uint8Array, delayMs: number): unknown;
}

/** Queues a hook call for a finished item. The hook must have been registered for the queue. */
export function addNotice(
  notices: NoticeQueue,
  item: RecordItem,
  body: Uint8Array | undefined,
): void {
  const { view, name } = notices;
  const { records, timers, nowMs } = view;
  const owner = notices.sibling(ownerOf(name));
  const steps = item.hasSteps ? abridged(stepsOf(owner, item)) : undefined;
  const copy = {
    ...item,
    error: storedError(item.error),
    stack: storedError(item.stack),
    by: item.by && storedInstance(item.by),
    trace: undefined,
    failure: undefined,
    parents: undefined,
    steps: steps?.map((step) => sorted({ ...step, by: step.by && storedInstance(step.by) })),
  };
  // Cancelling items must free space in a full store, also if no worker takes the hook's calls.
  const isTrimmed = item.state === 'cancelled' && view.isFull && view.has('trimmed-hook-calls');
  const notice = isTrimmed ? encodeTrimmed(sorted(copy)) : encodeRecord(sorted(copy), body);
  view.charge(notice.length);
  // Include the item's id, unless it is very long, because the notice's id appears in logs.
  const id = `${records.increment('#tokens')}:${item.id.length > 1_000 ? '' : item.id}`;
  const own = view.has('incarnations') ? incarnationOf(item.id, item) : undefined;
  const incarnation = own && `${own}-${item.retries ?? 0}`;
  const version = view.has('versioned-hooks') ? item.version : undefined;
  notices.insert(
    { id, trace: item.trace, incarnation, version },
    notice,
    holdNotice(owner, item, id),
  );
  const subscription = records.edit<Subscription>(subscriptionKey(name));
  timers.arm(subscription, nowMs + noticeKeptMs, timerKinds.notices, name);
}

/** Step results up to this length, such as the id of a charge, stay in a trimmed notice. */
const trimmedResultLengthMax = 1_024;

/** The same notice without the item's payload and large step results. */
export function trimmed(notice: Uint8Array): Uint8Array {
  return encodeTrimmed(Object(decodeRecord(notice).value));
}

function encodeTrimmed(copy: { readonly steps?: unknown }): Uint8Array {
  const trim = (step: { readonly result?: string } | null) =>
    (step?.result?.length ?? 0) > trimmedResultLengthMax ? { ...step, result: undefined } : step;
  const steps = Array.isArray(copy.steps) ? copy.steps.map(trim) : undefined;
  return encodeRecord({ ...copy, steps });
}

/**
 * Sorts fields by name, so that all replicas encode the same bytes. A record's own field order
 * depends on whether the replica has read it back from disk.
 */
function sorted(fields: object): object {
  return Object.fromEntries(Object.entries(fields).sort(([a], [b]) => (a < b ? -1 : 1)));
}
