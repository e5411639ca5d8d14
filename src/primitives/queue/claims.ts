/**
 * Ends claims that their worker does not end: by the visibility timeout, or when the session ends.
 * Most claims last milliseconds, so timeouts and sessions are tracked per queue, and items are
 * looked up only when needed.
 */

import { assert } from '../../base/assert.ts';
import { type ByteString, sortable } from '../byte-string.ts';
import { queuePrefix } from '../record-keys.ts';
import { SortedSet } from '../records/sorted-set.ts';
import { timerKinds } from '../records/timers.ts';
import type { NativeView } from '../view.ts';
import type { ClaimRef } from './lifecycle.ts';
import { ownerOf } from './notices.ts';
import { type Claim, type QueueState, queueKey, type RecordItem, workerOf } from './queue-state.ts';
import { addCompany, endTrial } from './trials.ts';

/** Entries: `lease/queue`, for each session with running items in the queue. */
const sessions = (view: NativeView): SortedSet => new SortedSet(view.records, '#claims');

export function nextToken(view: NativeView): number {
  // Add the revision, so the token exceeds those from before the switch to native commands (which
  // were revisions) and from before a restore that bumped the revision. Both terms only grow.
  return view.revision + view.records.increment('#tokens');
}

/** Invalidates the claims that an ended session still has in a queue, without reading its items. */
export function markLost(view: NativeView, name: ByteString, lease: string): void {
  const queue = view.records.edit<QueueState | undefined>(queueKey(name));
  const worker = queue?.workers.find((each) => each.lease === lease);
  if (worker !== undefined) worker.lostToken = nextToken(view);
}

/** Whether the claim's session has ended, although its item has not been requeued yet. */
export function isLost({ workers }: Readonly<QueueState>, { lease, token }: Claim): boolean {
  for (let at = 0; at < workers.length; at++) {
    const worker = workers[at]!;
    if (worker.lostToken !== undefined && worker.lease === lease) return token <= worker.lostToken;
  }
  return false;
}

/** Whether a worker's reference is to this claim, and the claim still lasts. */
export function isCurrent(queue: Readonly<QueueState>, claim: Claim, ref: ClaimRef): boolean {
  // A claim outlasts a recovery for a moment, and must not go on if that has lost some of its output.
  const hasItsOutput = (claim.appends ?? 0) >= (ref.appends ?? 0);
  return claim.token === ref.token && hasItsOutput && !isLost(queue, claim);
}

export function addClaim(
  view: NativeView,
  name: ByteString,
  queue: QueueState,
  claim: Claim,
): void {
  const { lease, policy } = claim;
  const worker = workerOf(queue, lease);
  if (worker?.sole !== undefined) addCompany(view, worker);
  if (worker !== undefined) worker.running++;
  else {
    queue.workers.push({ lease, running: 1 });
    sessions(view).add(`${lease}/${name}`);
  }
  if (policy.version !== undefined) {
    const own = worker ?? queue.workers.at(-1)!;
    own.version = Math.max(own.version ?? 0, policy.version);
  }
  queue.untimed ??= { sinceMs: view.nowMs, timerMs: undefined };
  view.timers.arm(queue.untimed, view.nowMs + policy.visibilityMs, timerKinds.claims, name);
}

export function removeClaim(
  view: NativeView,
  name: ByteString,
  queue: QueueState,
  claim: Claim,
): void {
  const { lease } = claim;
  const at = queue.workers.findIndex((each) => each.lease === lease);
  const worker = queue.workers[at];
  assert(worker !== undefined, 'each claim belongs to a worker of its queue');
  if (claim.trial !== undefined) endTrial(view, worker, claim);
  if (--worker.running > 0) return;
  queue.workers.splice(at, 1);
  sessions(view).delete(`${lease}/${name}`);
  if (queue.workers.length > 0 || queue.untimed === undefined) return;
  view.timers.delete(queue.untimed.timerMs!, timerKinds.claims, name);
  queue.untimed = undefined;
}

/**
 * Call it when the queue's shared timeout timer fires. Returns the position in the index of running
 * items from which items do not have their own timeout timer yet.
 */
export function takeUntimed(queue: QueueState): string {
  assert(queue.untimed !== undefined, 'the shared timeout timer ends with the last claim');
  const { sinceMs } = queue.untimed;
  queue.untimed = undefined;
  return sortable(sinceMs);
}

/** Call it when a running item's timer fires. Returns how much longer its claim lasts, if at all. */
export function overtimeMs({ downtime, nowMs }: NativeView, item: RecordItem): number {
  const claim = item.claim!;
  // A visibility timeout that spans the cluster's downtime restarts.
  const restartedMs = downtime?.[1] ? downtime[1] + claim.policy.visibilityMs : 0;
  const leftMs = Math.max(restartedMs, claim.heldUntilMs ?? 0) - nowMs;
  if (leftMs > 0) return leftMs;
  if (!claim.graceMs || claim.graceEndsMs === item.timerMs) return 0;
  claim.graceEndsMs = nowMs + claim.graceMs;
  return claim.graceMs;
}

/** The queues in which a session has running items. */
export function* queuesOf(view: NativeView, lease: string): Generator<ByteString> {
  const set = sessions(view);
  const prefix = `${lease}/`;
  for (let entry = set.first(prefix); entry?.startsWith(prefix); entry = set.first(entry))
    yield entry.slice(prefix.length);
}

/**
 * The user and queue of a session's first claim. Access checks use it, so that other users cannot
 * use the session's lease while it has no running items.
 */
interface WorkerSession {
  readonly user: string;
  readonly queue: ByteString;
}

const workerKey = (lease: string): ByteString => `#worker/${lease}`;

export function noteWorker(view: NativeView, lease: string, queue: ByteString): void {
  if (!view.checksAccess || !view.has('worker-session-owners')) return;
  if (view.records.get(workerKey(lease)) === undefined)
    view.records.set<WorkerSession>(workerKey(lease), { user: view.user, queue });
}

export function forgetWorker({ records }: NativeView, lease: string): void {
  if (records.get(workerKey(lease)) !== undefined) records.delete(workerKey(lease));
}

/** The worker keys that a session would have on plain etcd. Using its lease needs access to them. */
export function sessionKeys(
  view: NativeView,
  lease: string,
  user: string | undefined,
): ByteString[] {
  const queues = [...queuesOf(view, lease)];
  const first = view.records.get<WorkerSession>(workerKey(lease));
  if (first !== undefined && first.user !== user) queues.push(first.queue);
  return queues.map((queue) => `${queuePrefix}${ownerOf(queue)}/worker/${lease}`);
}

const cancelledTokensMax = 32;

/** Retention may delete a cancelled item before its worker asks why the claim has ended. */
export function noteCancelled(queue: QueueState, { token }: Claim): void {
  queue.cancelledTokens = [...(queue.cancelledTokens ?? []), token].slice(-cancelledTokensMax);
}

/** Whether a claim that is no longer valid ended with a cancellation. */
export function wasCancelled(
  items: { readonly state: Readonly<QueueState>; find(id: ByteString): RecordItem | undefined },
  { id, token }: { readonly id: ByteString; readonly token: number },
): boolean {
  if (items.state.cancelledTokens?.includes(token)) return true;
  return (items.find(id)?.state ?? 'cancelled') === 'cancelled';
}
