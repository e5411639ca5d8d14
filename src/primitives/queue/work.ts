/** The rules that workers use: claim items, report progress and end an attempt. */
import { QuorateError } from '../../base/errors.ts';
import { type ByteString, toText } from '../byte-string.ts';
import { applyChanges, changesShape } from '../changes.ts';
import * as is from '../shape.ts';
import { type NativeView, rule } from '../view.ts';
import { queuesOf } from './claims.ts';
import { KeyLayout } from './key-layout.ts';
import {
  type ClaimRef,
  claimRefShape,
  claimShape,
  failAttempt,
  type Grant,
  isolationOf,
  noteCrash,
  policyShape,
  refundAttempt,
  timeoutMessage,
} from './lifecycle.ts';
import { openNativeQueue, openQueue } from './open-queue.ts';
import type { RecordItem } from './queue-state.ts';
import { RecordLayout, timeoutOf } from './record-layout.ts';

export interface Claimed {
  grants: Grant[];
  /** Items that had no attempt left, for the worker to log. */
  readonly failed: { readonly id: ByteString; readonly error: string | undefined }[];
  /** The isolation that the granted item needs or, without grants, that the next item needs. */
  isolation: number;
  /** Nothing else may start now. */
  drained: boolean;
  /** Key layout: when the first item, and the next unclaimed item, are due. */
  firstDueMs?: number | undefined;
  nextDueMs?: number | undefined;
  /** Record layout: the number of cancellations so far. */
  cancelled?: number;
}

/** A claim takes one item of any size, or several up to this size. */
const claimBytesMax = 512 * 1024;

export const claimItems = rule({
  name: 'claim',
  args: claimShape,
  run(view, request): Claimed {
    const layout = openQueue(view, request.queue);
    view.requireLease(request.lease);
    const claimed: Claimed = { grants: [], failed: [], isolation: 0, drained: false };
    for (let taken = 0, bytes = 0; taken < request.max; taken++) {
      const item = layout.next(request);
      claimed.drained = item === undefined;
      if (item === undefined) break;
      bytes += layout.sizeOf(item);
      if (taken > 0 && bytes > claimBytesMax) break;
      if (item.attempts >= request.policy.attempts) {
        if (item.error === undefined) noteCrash(item);
        layout.fail(item);
        claimed.failed.push({ id: item.id, error: item.error });
        continue;
      }
      const isolation = isolationOf(item);
      if (isolation > 0 && claimed.grants.length > 0) break;
      claimed.isolation = isolation;
      if (isolation > request.isolation) break;
      item.attempts++;
      claimed.grants.push(layout.start(item, request));
      if (isolation > 0) break;
    }
    if (layout instanceof KeyLayout) {
      claimed.firstDueMs = layout.firstDueMs;
      claimed.nextDueMs = layout.nextDueMs;
    }
    return claimed;
  },
  /** Payloads come from state, so the cached result of a claim stays small. */
  respond(view, { queue }, claimed): Claimed {
    const layout = RecordLayout.of(view, queue);
    const grants = claimed.grants.map(({ id, token }): Grant => {
      const item = layout.claimed({ id, token });
      if (item === undefined) return { id, token };
      const { attempts: attempt, hasSteps, trace } = item;
      const blob = view.attach(layout.bodyOf(item)!);
      const leftMs = timeoutOf(item) - view.nowMs;
      return { id, token, details: { attempt, blob, leftMs, hasSteps, trace } };
    });
    return { ...claimed, grants, cancelled: layout.state.totals.cancelled };
  },
});

/** Completes an item and commits the handler's writes. Returns false if the claim has ended. */
export const completeItem = rule({
  name: 'complete',
  args: is.object({
    queue: is.name,
    claim: claimRefShape,
    result: is.optional(is.text),
    changes: is.optional(changesShape),
  }),
  run(view, { queue, claim, result, changes }, blobs): boolean {
    const layout = openQueue(view, queue);
    const item = layout.claimed(claim);
    if (item === undefined) return false;
    applyChanges(view, changes, blobs, true);
    layout.complete(item, result);
    return true;
  },
});

/** Ends an attempt that failed. Returns whether the item was dead-lettered. */
export const failItem = rule({
  name: 'fail',
  args: is.object({
    queue: is.name,
    claim: claimRefShape,
    policy: policyShape,
    error: is.text,
    stack: is.optional(is.text),
    permanent: is.optional(is.flag),
    jitter: is.optional(is.finite),
  }),
  run(view, failure): boolean {
    const layout = openQueue(view, failure.queue);
    const item = layout.claimed(failure.claim);
    return item !== undefined && failAttempt(layout, item, failure.policy, failure);
  },
});

/** Returns an item to the queue without using an attempt. */
export const releaseItem = rule({
  name: 'release',
  args: is.object({ queue: is.name, claim: claimRefShape, delayMs: is.duration }),
  run(view, { queue, claim, delayMs }): null {
    const layout = openQueue(view, queue);
    const item = layout.claimed(claim);
    if (item === undefined) return null;
    refundAttempt(item);
    if (delayMs > 0) item.crashes = undefined;
    layout.requeue(item, delayMs);
    return null;
  },
});

export const reportProgress = rule({
  name: 'progress',
  args: is.object({ queue: is.name, claim: claimRefShape, progress: is.optional(is.text) }),
  run(view, { queue, claim, progress }): null {
    const layout = openNativeQueue(view, 'write', queue, 'run.progress()');
    const item = requireClaim(layout, claim);
    item.progress = progress ?? item.progress;
    layout.renew(item);
    return null;
  },
});

/** Idle workers wait on this. Only one is woken at a time, so they do not race for an item. */
export const whenReady = rule({
  name: 'queue-ready',
  query: true,
  args: is.name,
  channel: (queue) => `ready/${queue}`,
  wakesOne: true,
  run: (view, queue): true | null =>
    openNativeQueue(view, 'read', queue, 'long polls').next() === undefined ? null : true,
});

/** @throws QuorateError `lock-lost` */
export function requireClaim(layout: RecordLayout, claim: ClaimRef): RecordItem {
  const item = layout.claimed(claim);
  if (item !== undefined) return item;
  throw new QuorateError(
    'lock-lost',
    `this worker no longer holds item "${toText(claim.id)}": it was cancelled, timed out or lost with the session`,
    { details: { cancelled: (layout.find(claim.id)?.state ?? 'cancelled') === 'cancelled' } },
  );
}

/** A delay, a sleep or a visibility timeout has ended. */
export function onItemTimer(view: NativeView, subject: ByteString): void {
  const [queue, id] = subject.split('/');
  const layout = RecordLayout.of(view, queue!);
  const item = layout.get('waiting', id!)!;
  if (item.claim === undefined) return layout.move(item, 'waiting');
  const { policy } = item.claim;
  failAttempt(layout, item, policy, { error: timeoutMessage(policy) });
}

/** Returns the items of an expired or revoked session to their queues. */
export function onSessionEnd(view: NativeView, lease: string): void {
  for (const queue of queuesOf(view, lease)) {
    const layout = RecordLayout.of(view, queue);
    for (const item of layout.running()) {
      if (item.claim!.lease !== lease) continue;
      noteCrash(item);
      layout.requeue(item, 0);
    }
  }
}
