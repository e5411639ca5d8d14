/**
 * The life of a queue item: when an attempt counts, how long a retry waits and when an item is
 * dead-lettered. Both storage layouts follow these rules; they differ only in where items are kept.
 */
import type { ByteString } from '../byte-string.ts';
import * as is from '../shape.ts';

export const itemStates = [
  'waiting',
  'delayed',
  'running',
  'sleeping',
  'completed',
  'failed',
  'cancelled',
] as const;

/** The state of a queue item. */
export type ItemState = (typeof itemStates)[number];

export const policyShape = is.object({
  attempts: is.count,
  retryMs: is.duration,
  visibilityMs: is.duration,
});
export type RetryPolicy = is.Infer<typeof policyShape>;

export interface Item {
  readonly id: ByteString;
  /** Attempts that have started. */
  attempts: number;
  /** Attempts in a row that ended with the worker's session. */
  crashes?: number | undefined;
  error?: string | undefined;
  stack?: string | undefined;
}

/** An item that a worker now holds. */
export interface Grant {
  readonly id: ByteString;
  /** The fencing token; 0 stands for the revision of the claim. */
  readonly token: number;
  /** The key layout's worker key, which is the fence, and its name of the item. */
  readonly key?: ByteString;
  readonly place?: ByteString;
  /** Absent if the claim ended before the response was built. */
  readonly details?: GrantDetails;
}

export interface GrantDetails {
  readonly attempt: number;
  /** The index of the attached payload. */
  readonly blob: number;
  /** The rest of the visibility timeout. */
  readonly leftMs: number;
  readonly hasSteps?: boolean | undefined;
  readonly trace?: string | undefined;
}

export const claimShape = is.object({
  queue: is.name,
  lease: is.lease,
  by: is.text,
  max: is.between(1, 1_000),
  policy: policyShape,
  /** The highest {@link isolationOf} that the worker can provide now. */
  isolation: is.between(0, 2),
  /** The key layout skips items that were due before this time. */
  fromMs: is.optional(is.count),
});
export type ClaimRequest = is.Infer<typeof claimShape>;

export const claimRefShape = is.object({
  id: is.name,
  key: is.optional(is.key),
  token: is.count,
  place: is.optional(is.name),
});
export type ClaimRef = is.Infer<typeof claimRefShape>;

/** Where a queue keeps its items. Items that it returns may be modified before they are passed back. */
export interface QueueLayout<Stored extends Item = Item> {
  /** The item that should start next, if any may start now. */
  next(request: ClaimRequest): Stored | undefined;
  sizeOf(item: Stored): number;
  start(item: Stored, request: ClaimRequest): Grant;
  /** The item, if the claim is still valid. */
  claimed(claim: ClaimRef): Stored | undefined;
  requeue(item: Stored, delayMs: number): void;
  /** @param result JSON */
  complete(item: Stored, result: string | undefined): void;
  fail(item: Stored): void;
  failed(id: ByteString): Stored | undefined;
  remove(item: Stored): void;
}

export interface Failure {
  readonly error?: string | undefined;
  readonly stack?: string | undefined;
  /** Skips the remaining attempts. */
  readonly permanent?: boolean | undefined;
  /** The share of the backoff to skip, drawn by the worker because rules have no randomness. */
  readonly jitter?: number | undefined;
}

const backoffMsMax = 3_600_000;

/**
 * An item that was running during a crash may have caused it. It retries alone in its worker (1), and
 * after a second crash also apart from such items of other queues (2).
 */
export function isolationOf({ crashes = 0 }: Item): number {
  return Math.min(crashes, 2);
}

/** The handler threw or timed out. Returns whether the item was dead-lettered. */
export function failAttempt(
  layout: QueueLayout,
  item: Item,
  policy: RetryPolicy,
  { error, stack, permanent = false, jitter = 0 }: Failure,
): boolean {
  item.error = error;
  item.stack = stack;
  item.crashes = undefined;
  if (permanent || item.attempts >= policy.attempts) {
    layout.fail(item);
    return true;
  }
  const backoffMs = Math.min(policy.retryMs * (1 << Math.min(item.attempts - 1, 30)), backoffMsMax);
  layout.requeue(item, Math.ceil(backoffMs * (1 - Math.min(Math.max(jitter, 0), 1))));
  return false;
}

/** The worker's session ended. The next claim retries the item or dead-letters it. */
export function noteCrash(item: Item): void {
  item.crashes = (item.crashes ?? 0) + 1;
  item.error = 'the worker process died or lost its session while running this item';
  item.stack = undefined;
}

/** A shutdown, a postponement or a suspension uses no attempt. */
export function refundAttempt(item: Item): void {
  item.attempts--;
}

export function timeoutMessage({ visibilityMs }: RetryPolicy): string {
  return `the handler did not finish within the visibility timeout of ${visibilityMs} ms: raise visibilityMs or call run.progress()`;
}
