/**
 * What ends a claim that its worker does not end: the visibility timeout, and the end of its session.
 * Most claims last milliseconds, so both are tracked per queue, and items are looked up only when needed.
 */
import { type ByteString, sortable } from '../byte-string.ts';
import { SortedSet } from '../records/sorted-set.ts';
import { timerKinds } from '../records/timers.ts';
import type { NativeView } from '../view.ts';
import type { Claim, QueueState } from './queue-state.ts';

/** Entries: `lease/queue`, for each session with running items in the queue. */
const sessions = (view: NativeView): SortedSet => new SortedSet(view.records, '#claims');

export function addClaim(
  view: NativeView,
  name: ByteString,
  queue: QueueState,
  claim: Claim,
): void {
  const { lease, policy } = claim;
  const worker = queue.workers.find((each) => each.lease === lease);
  if (worker !== undefined) worker.running++;
  else {
    queue.workers.push({ lease, running: 1 });
    sessions(view).add(`${lease}/${name}`);
  }
  queue.untimed ??= { sinceMs: view.nowMs, timerMs: undefined };
  view.timers.arm(queue.untimed, view.nowMs + policy.visibilityMs, timerKinds.claims, name);
}

export function removeClaim(
  view: NativeView,
  name: ByteString,
  queue: QueueState,
  { lease }: Claim,
): void {
  const at = queue.workers.findIndex((each) => each.lease === lease);
  if (--queue.workers[at]!.running > 0) return;
  queue.workers.splice(at, 1);
  sessions(view).delete(`${lease}/${name}`);
  if (queue.workers.length > 0 || queue.untimed === undefined) return;
  view.timers.delete(queue.untimed.timerMs!, timerKinds.claims, name);
  queue.untimed = undefined;
}

/** Call it when the queue's claims timer fires. Returns where the untimed items start in their index. */
export function takeUntimed(queue: QueueState): string {
  const { sinceMs } = queue.untimed!;
  queue.untimed = undefined;
  return sortable(sinceMs);
}

/** The queues in which a session has running items. */
export function* queuesOf(view: NativeView, lease: string): Generator<ByteString> {
  const set = sessions(view);
  const prefix = `${lease}/`;
  for (let entry = set.first(prefix); entry?.startsWith(prefix); entry = set.first(entry))
    yield entry.slice(prefix.length);
}
